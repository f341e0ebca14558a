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

pub(crate) use account::Account;
pub(crate) use change::{Change, Evidence};
pub(crate) use defects::{KnownDefect, find_defects};
pub(crate) use qualification::{Check, Qualification, Refusal, Unfinished};
pub(crate) use recorded::features_in_history;
pub(crate) use run::Run;
pub(crate) use stage::{Doubt, Example, StageReport, StageRuns, StageVerdict, judge_stages};
pub(crate) use topics::{List, OldProblem, Topic, WayBack};
pub(crate) use usage::Usage;
