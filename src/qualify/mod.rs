//! Decides whether an upgrade brings new problems, from ordinary drills with and without it.

mod account;
mod defects;
mod log_errors;
mod verdict;

pub(crate) use account::Account;
pub(crate) use defects::find_defects;
pub(crate) use verdict::{Qualification, Run, StageReport, StageRuns, StageVerdict};
