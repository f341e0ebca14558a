//! Plain values that scenarios, histories, checkers and reports share. No input or output, no clock.

pub(crate) use lifeboat_check::model::ExpectedResult;
pub(crate) use lifeboat_check::model::{FindingKind, Safety, StreamSource, TestResult};

pub(crate) use lifeboat_drill::internal::model::{quote, quote_path};
