//! Decides what an upgrade breaks and fixes for one team, from ordinary drills and from the answers of both versions.
//!
//! ```text
//! account, headers, histories → usage ─┐
//! differences of answers ──────────────┴→ changes ─┬→ topics → result
//! runs → stages;  refused definitions;  defects ───┘
//! ```

mod account;
mod change;
mod defects;
mod log_errors;
mod qualification;
mod recorded;
mod run;
mod stage;
mod topics;
mod usage;

pub use account::Account;
pub use change::{Change, Evidence};
pub use defects::{KnownDefect, find_defects};
pub use qualification::{Check, Qualification, Refusal, Unfinished};
pub use recorded::features_in_history;
pub use run::Run;
pub use stage::{Doubt, Example, StageReport, StageRuns, StageVerdict, judge_stages};
pub use topics::{List, OldProblem, Topic, WayBack};
pub use usage::Usage;
