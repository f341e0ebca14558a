//! Says what to do after a failure. It only reads, and needs no meta leader. A step can have a task, which the caller carries out.
//!
//! A silent server can be lost, slow or cut off, and nothing in the cluster shows which. So only the user declares it lost,
//! and no step deletes anything while a silent server is undeclared.
//!
//! `observe` collects a `situation`. `diagnosis` and `history` judge each stream, and `assessment` reduces all that to an
//! `outage`. `plan` chooses the measures, and `wording` turns them into steps. For `--apply`, `server_steps`
//! keeps those for the servers, `remedies` says what each stream needs, and `recovery` decides what comes next.

mod accidents;
mod accounts;
mod assessment;
mod commands;
mod comparison;
mod diagnosis;
mod disks;
mod doubts;
mod draft;
mod evidence;
mod finding;
mod forks;
mod fullness;
mod gaps;
mod history;
mod links;
mod measure;
mod observe;
mod options;
mod outage;
mod plan;
#[cfg(test)]
mod plan_tests;

mod problem;
#[cfg(test)]
mod recordings;
pub mod recovery;
mod remedies;
mod repairs;
mod result;
mod run;
mod server_steps;
mod servers;
mod situation;
mod steps;
mod stores;
mod stream;
mod surplus;
mod task;
mod unstarted;
mod variables;
mod wording;

pub use evidence::{BackupPlace, Evidence, LostPosition};
pub use options::TriageOptions;
pub use result::{
    Action, Answer, AnswerKind, Case, Condition, NodeState, Step, StreamTriage, Triage, Verdict,
};
pub use run::triage;
pub use task::{Invocation, MetaRequest, Task};
