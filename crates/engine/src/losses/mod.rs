//! Finds what running streams lack of their backups. Audits, triages and resumed restores of a system ask it.
//!
//! `search` and `candidates` find the backups, and `pair` compares one stream with them. `model::continuity` decides.

mod absence;
mod backups;
mod candidates;
mod comparisons;
mod confirmation;
mod dismissal;
mod omission;
mod pair;
mod predecessors;
mod reader;
mod recorded;
mod remainder;
mod running_stream;
mod search;

pub use absence::{Absence, AbsenceKind, accidents_of};
pub use backups::{AccountBackups, Backup, BackupContent, BackupFlaw, Backups, RejectedBackup};
pub use candidates::{Reading, read_earlier_gaps};
pub use comparisons::compare_all;
pub use confirmation::{Confirmation, ConfirmationFile, Extent};
pub use dismissal::{acceptance_of, is_account_dismissed, is_dismissed, is_named};
pub use omission::{Omission, REGROWN, Remedy, UNDECIDED};
pub use pair::MAX_EARLIER_READS;
pub use reader::{Reader, SystemView};
pub use recorded::{RecordedLoss, RecordedMessages};
pub use running_stream::RunningStream;
pub use search::{Search, find_backups_of, newest_backup};

pub(crate) use comparisons::{Lack, describe_lacks};
