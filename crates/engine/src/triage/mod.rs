//! Says what to do after a failure. It only reads, and needs no meta leader.
//!
//! A silent server can be lost, slow or cut off, and nothing in the cluster shows which. So only the user declares it lost,
//! and no step deletes anything while a silent server is undeclared.
//!
//! `observe` collects a `situation`, `diagnosis` and `history` judge each stream, `plan` orders the remedies, and `steps` words them.

mod commands;
mod comparison;
mod diagnosis;
mod disks;
mod draft;
mod finding;
mod forks;
mod history;
mod links;
mod observe;
mod options;
mod plan;
mod restores;
mod result;
mod run;
mod saved_copies;
mod situation;
mod steps;
mod stream;
mod surplus;

pub use options::TriageOptions;
pub use result::{
    Action, BackupChoice, Case, Condition, NodeState, Step, StreamTriage, Triage, Verdict,
};
pub use run::triage;
