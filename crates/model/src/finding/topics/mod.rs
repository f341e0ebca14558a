//! Every topic of a finding, with its kind. Scripts use the names, so a released name stays.

/// Declares the topics of one group of commands. The comment of a topic is its text in the manual.
macro_rules! topics {
    ($(#[doc = $meaning:literal] $constant:ident: $kind:ident = $name:literal;)*) => {
        use crate::finding::topic::{Kind, Topic};

        $(#[doc = $meaning]
        pub const $constant: Topic = Topic { name: $name, kind: Kind::$kind, meaning: $meaning };)*

        pub(super) const GROUP: &[Topic] = &[$($constant),*];
    };
}

mod backups;
mod checks;
mod files;
mod repairs;
mod restores;
mod servers;
mod streams;

pub use backups::*;
pub use checks::*;
pub use files::*;
pub use repairs::*;
pub use restores::*;
pub use servers::*;
pub use streams::*;

use super::topic::Topic;

/// What an audit finds in streams, in the order of its report.
pub const OF_STREAMS: &[Topic] = streams::GROUP;
/// What an audit finds in servers.
pub const OF_SERVERS: &[Topic] = servers::GROUP;

/// Returns all topics.
pub fn all() -> impl Iterator<Item = Topic> {
    let groups = [
        backups::GROUP,
        restores::GROUP,
        repairs::GROUP,
        checks::GROUP,
        streams::GROUP,
        servers::GROUP,
        files::GROUP,
    ];
    groups.into_iter().flatten().copied()
}
