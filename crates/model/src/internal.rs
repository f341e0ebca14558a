//! What the other crates of Lifeboat use. It can change in any release.

pub use super::NameFilter;
pub use super::config::{Change, RetentionPolicy, consumer_differences, stream_differences};
pub use super::consumer::{
    ConsumerPosition, SequencePair, filter_patterns, filter_subjects, inactive_threshold,
    is_durable, is_short_lived, starts_at_end,
};
pub use super::digest::Digest;
pub use super::duration::{DurationError, parse_duration};
pub use super::encoding::{decode_pem, decode_text};
pub use super::headers::{HeaderBlock, exact_header, header_value, is_deletion, publisher_id_of};
pub use super::identity::{Identity, Life, Origin, parse_time_ns};
pub use super::message::{Fingerprint, RECORD_BYTES, StoredMessage};
pub use super::name_filter::{PLACEHOLDER_PREFIX, PLACEMENT_PROBE_PREFIX};
pub use super::removal::{Eviction, Limit, RemovalRules, Retention, StoredAmount, StreamKind};
pub use super::size::{SizeUnits, parse_size};
pub use super::subject::SubjectPattern;
pub use super::subject_tree::SubjectTree;
pub use super::system_filter::SystemFilter;
pub use super::text::{count, count_or_more, did_you_mean, list_first, list_names, most_similar};
pub use super::time_text::{time_text, zero_time};
pub use super::upstreams::{
    copy_configs, group_by_upstreams, group_upstreams_first, upstream_configs, upstreams,
};

pub mod accident {
    pub use crate::accident::*;
}

pub mod config {
    pub use crate::config::*;
}

pub mod continuity {
    pub use crate::continuity::*;
}

pub mod effects {
    pub use crate::effects::*;
}

pub mod finding {
    pub use crate::finding::*;
}

pub mod release {
    pub use crate::release::*;
}

pub mod sequences_as_text {
    pub use crate::sequences_as_text::*;
}

/// A compressed set of stream sequences. Its size grows with the number of gaps, and is at most one bit per sequence.
pub type Sequences = roaring::RoaringTreemap;

/// Lets serde leave out a count of 0.
pub fn is_zero(count: &u64) -> bool {
    *count == 0
}
