//! Plain values that scenarios, histories, checkers and reports share. No input or output, no clock.

mod config_usage;
mod consumer_rules;
mod finding;
mod guarantee;
mod routing;
mod shell;
mod stream_source;
mod test_result;

pub use crate::compat::rust_api::kept_modules::model::*;
pub use config_usage::ConfigUsage;
pub use finding::{FindingKind, Safety};
pub use guarantee::{GUARANTEES, Guarantee};
pub(crate) use shell::{quote, quote_path};
pub use stream_source::StreamSource;
pub use test_result::{ExpectedResult, TestResult};

pub(crate) use consumer_rules::ConsumerRules;
pub(crate) use routing::{Routing, Transform, intersection, matches};
