//! What a command finds.
//!
//! Each finding has a [`Topic`], and the topic fixes its [`Kind`]. So the code that finds something can't choose how
//! serious it is. The kinds alone decide the headline, the JSON and the exit code of a command.

mod allowance;
mod kind_enums;
mod list;
mod severity;
mod topic;
pub mod topics;

pub use crate::kinds;
pub use allowance::{Allowance, Allowances};
pub use list::{Finding, Findings};
pub use severity::Severity;
pub use topic::{Kind, Topic};
