//! Plain values that scenarios, histories, checkers and reports share. No input or output, no clock.

mod deprecated;

pub use deprecated::*;
pub use lifeboat_check::model::{
    ExpectedResult, FindingKind, GUARANTEES, Guarantee, Safety, StreamSource, TestResult,
};
pub use lifeboat_drill::model::ConfigUsage;

pub(crate) use lifeboat_drill::model::{quote, quote_path};
