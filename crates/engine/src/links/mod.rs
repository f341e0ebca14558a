//! Decides whether a copy, which is a mirror or a stream with sources, follows its upstream. Backups, restores, audits and
//! triages all ask here.
//!
//! A command describes a [`Link`] with what it knows of servers and backups, and gets a [`Verdict`]:
//!
//! - `judge`, `restart`, `flow` and `handover` decide. They are pure.
//! - `position`, `running`, `surplus` and `forks` read the evidence from servers, and `surveyed` takes it from surveys.
//! - `wording` has the harms and the remedies.

mod flow;
mod forks;
mod handover;
mod judge;
mod position;
mod restart;
mod running;
mod search_budget;
mod surplus;
mod surveyed;
mod wording;

pub use flow::{Contact, find_stall};
pub(crate) use flow::{Reader, RestoredUpstream};
pub use forks::{Depth, ForkSearch, Readable};
pub(crate) use handover::{Extent, Handover};
pub(crate) use judge::Doubt;
pub use judge::{Comparison, Flow, Fork, Lead, Link, Position, Restart, Stall, Upstream, Verdict};
pub(crate) use position::find_next_copied;
pub use position::{Copied, find_position};
pub use restart::{Creation, Recollection};
pub(crate) use running::{RunningCopy, StayingUpstream};
pub(crate) use search_budget::{CHECK_TIMEOUT, SearchBudget};
pub(crate) use surplus::is_set_back;
pub use surplus::{
    UNCOUNTED, count_own_surplus, count_surplus, find_countable, is_set_back_by_server,
    visible_surplus,
};
pub use surveyed::SurveyedLinks;
pub(crate) use wording::{RECREATE_MIRROR, describe_copy_doubt, describe_lagging_consumer};
pub use wording::{describe_reset, describe_surplus, recreation_warning, restart_source};
