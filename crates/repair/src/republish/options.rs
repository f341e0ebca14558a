//! What to publish.

use std::path::PathBuf;

use lifeboat_archive::internal::offline::MessageFilter;

#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct RepublishOptions {
    pub filter: MessageFilter,
    /// Keys or objects to bring back, in place of the messages of the filter.
    pub undo: Option<Undo>,
    /// The stream to publish to, if it is not that of the backup.
    pub stream: Option<String>,
    /// Whether to also publish outdated and expired messages and those with unknown headers, and to let limits evict others.
    pub is_forced: bool,
    pub is_dry_run: bool,
    /// Where to save a bucket before values are overwritten. By default, next to the backup.
    pub keep_old: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BucketKind {
    Keys,
    Objects,
}

/// Undoes what has happened to keys or objects.
#[derive(Debug, Clone)]
pub struct Undo {
    pub kind: BucketKind,
    /// Keys with the wildcards of subjects, or names of objects with those of file names.
    pub names: Vec<String>,
    /// The time to go back to, in nanoseconds since 1970. Without one, a deleted key gets its last known value.
    pub since_ns: Option<i64>,
    /// Whether to also replace the values that clients have written since.
    pub overwrites: bool,
}

impl BucketKind {
    pub fn noun(self) -> &'static str {
        match self {
            Self::Keys => "key",
            Self::Objects => "object",
        }
    }
}
