//! Exit codes. Scripts depend on them: their meaning never changes.

use std::process::ExitCode;

use lifeboat_model::internal::finding::Kind;

/// Why the program exits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Exit {
    /// Success: every result is as expected.
    Done = 0,
    /// An unexpected error.
    Unexpected = 1,
    /// Invalid arguments, or an invalid scenario file.
    Usage = 2,
    /// An unexpected result of a drill, a failed check, or findings of an audit.
    Failed = 10,
    /// Nothing failed, but some results are inconclusive.
    Inconclusive = 11,
    /// A backup is incomplete.
    Incomplete = 12,
    /// A backup is damaged, or was interrupted while it was written.
    Damaged = 13,
    /// Server unreachable, or nats-server binary not found.
    NotReady = 14,
    /// A precondition is not met, such as a stream that exists.
    Refused = 15,
    /// An unsupported format, such as that of a newer release.
    Unsupported = 16,
    /// Interrupted by Ctrl-C.
    Interrupted = 130,
}

/// The exit code of a command whose most serious finding has this kind.
impl From<Kind> for Exit {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::Information => Self::Done,
            Kind::Unchecked => Self::Inconclusive,
            Kind::Loss => Self::Failed,
            Kind::Incomplete => Self::Incomplete,
            Kind::Harm | Kind::Obstacle => Self::Refused,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit as u8)
    }
}
