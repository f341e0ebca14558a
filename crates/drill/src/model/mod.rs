//! Plain values that scenarios, histories, checkers and reports share. No input or output, no clock.

mod config_usage;
mod shell;

pub use config_usage::ConfigUsage;
pub use lifeboat_check::model::{
    ExpectedResult, FindingKind, GUARANTEES, Guarantee, Safety, StreamSource, TestResult,
};
pub use shell::{quote, quote_path};

pub(crate) use lifeboat_check::model::{
    ConsumerRules, Routing, is_bucket, is_stream_full, matches,
};
