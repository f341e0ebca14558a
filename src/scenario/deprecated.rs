//! The names of release 1b3dcf3 in this module.

use crate::scenario as current;

types! {
    GrowingScenario => ScenarioRecorder;
}

#[doc(hidden)]
#[deprecated = "use it as a `std::error::Error`"]
pub type Diagnostic = crate::spec::Diagnostic;
