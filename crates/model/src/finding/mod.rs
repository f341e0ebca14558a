//! What a command finds.
//!
//! Each finding has a [`Topic`], and the topic fixes its [`Kind`]. So the code that finds something can't choose how
//! serious it is. The kinds alone decide the headline, the JSON and the exit code of a command.

mod allowance;
mod detail;
mod kind_enums;
mod list;
mod place;
mod severity;
pub mod stored;
mod topic;
pub mod topics;
mod value;

pub use crate::kinds;
pub use allowance::{Allowance, Allowances};
pub use detail::Detail;
pub use list::Findings;
pub use place::Place;
pub use severity::Severity;
pub use topic::{Kind, Topic};
pub use value::Finding;
