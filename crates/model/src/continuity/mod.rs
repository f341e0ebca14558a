//! Decides whether a stream has lost something between two sightings. The crates of Lifeboat share it; it is no public API.
//!
//! A [`Sighting`] is a stream at one moment, from a backup, a restore point or a server.
//!
//! - [`relate`] says whether the later sighting continues the history of the earlier one.
//! - [`explain`] says which removed messages are explained, lost or undecided, and which a consumer has missed.
//! - [`is_loss_undone`] recognizes a restore, from a third sighting.
//! - [`wanted`] lists the reads that could change these verdicts.
//! - [`LastCopied`] relates a mirror or a source to its upstream.
//! - [`find_lost_position`] relates a consumer to its saved position.
//!
//! A message counts as lost only if no ordinary work can have removed it. Missing evidence leads to a [`Doubt`].

mod copies;
mod edits;
mod history;
mod jobs;
mod limits;
mod positions;
mod probes;
mod recovery;
mod remains;
mod removals;
mod sighting;
mod span;
mod unread;
mod values;
mod verdict;

pub use copies::{CopiedContent, CopyDoubt, Fit, LastCopied, SavedUpstream, UpstreamStart};
pub use history::{find_other_history, has_expired, is_recreated, relate};
pub use limits::{EXPIRY_SKEW_NS, Fullness, is_expiry_skew};
pub use positions::{CurrentPosition, LostPosition, SavedPosition, find_lost_position};
pub use probes::{Probe, wanted};
pub use recovery::{count_gap_after, is_loss_undone};
pub use remains::{Remains, relate_remains, relate_unordered};
pub use removals::{count_new_gaps, explain};
pub use sighting::{
    Answers, CopyPosition, Counts, EarlierLimits, End, KeyChanges, Mark, Sighting, Worker,
};
pub use unread::count_surplus_deliveries;
pub use verdict::{Certainty, Deliveries, Doubt, Evidence, Ledger, Parting, Relation, Unread};
