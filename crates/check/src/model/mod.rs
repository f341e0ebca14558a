//! Plain values that scenarios, histories, checkers and reports share.

mod consumer_rules;
mod finding;
mod guarantee;
mod rejection;
mod routing;
mod stream_id;
mod stream_source;
mod test_result;

pub use finding::{FindingKind, Safety};
pub use guarantee::{GUARANTEES, Guarantee};
pub(crate) use stream_id::StreamId;
pub use stream_source::StreamSource;
pub use test_result::{ExpectedResult, TestResult};

pub(crate) use rejection::is_conflict;
pub use {
    consumer_rules::ConsumerRules,
    rejection::is_stream_full,
    routing::{Routing, Transform, intersection, matches},
    stream_source::is_bucket,
};
