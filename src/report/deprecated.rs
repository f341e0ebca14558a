//! The names of release 1b3dcf3 in this module.

use crate::report as current;
use crate::restore_test::RestoreTest;

functions! {
    rehearsal_as_junit => restore_test_as_junit(test: &RestoreTest) -> Result<String, quick_junit::SerializeError>;
    rehearsal_as_metrics => restore_test_as_metrics(test: &RestoreTest) -> Result<String, std::fmt::Error>;
    rehearsal_headline => restore_test_headline(test: &RestoreTest) -> String;
    rehearsal_markdown => restore_test_markdown(test: &RestoreTest) -> String;
    rehearsal_text => restore_test_text(test: &RestoreTest) -> String;
}
