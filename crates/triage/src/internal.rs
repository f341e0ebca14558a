//! What the other crates of Lifeboat use. It can change in any release.

pub mod audit {
    pub use crate::audit::*;
}

pub mod recovery {
    pub use crate::recovery::*;
}

pub use super::evidence::{BackupPlace, LostPosition};
pub use super::options::TriageOptions;
pub use super::result::{Action, AnswerKind, Case, Condition, Step, StreamTriage, Triage, Verdict};
pub use super::run::triage;
pub use super::task::{Invocation, MetaRequest, Task};
