//! Plain values that other modules and crates share. No input or output, no clock.

#[doc(hidden)]
pub mod config;
mod consumer;
#[doc(hidden)]
pub mod continuity;
mod digest;
#[doc(hidden)]
pub mod effects;
mod encoding;
mod identity;
mod message;
mod name_filter;
mod retention;
mod size;
mod subject;
mod system_filter;
mod text;
mod upstreams;

pub use config::{Change, RetentionPolicy, consumer_differences, stream_differences};
pub use consumer::{
    ConsumerPosition, SequencePair, filter_patterns, filter_subjects, inactive_threshold,
    is_durable, is_short_lived, starts_at_end,
};
pub use digest::Digest;
pub use encoding::decode_text;
#[doc(hidden)]
pub use identity::parse_time_ns;
pub use identity::{Identity, Life, Origin};
pub use message::{Fingerprint, StoredMessage};
pub(crate) use message::{RECORD_BYTES, header_value};
pub use name_filter::{NameFilter, PLACEHOLDER_PREFIX};
pub use retention::Retention;
pub use size::{SizeUnits, parse_size};
pub use subject::SubjectPattern;
pub use system_filter::SystemFilter;
#[doc(hidden)]
pub use text::list_names;
pub use text::{count, did_you_mean, most_similar};
pub use upstreams::{
    copy_configs, group_by_upstreams, group_upstreams_first, upstream_configs, upstreams,
};
