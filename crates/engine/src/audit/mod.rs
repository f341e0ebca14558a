//! Reports what an account would lose if a node failed now. Collects the state of streams, consumers, replicas
//! and backups, then checks it. Nothing on a server is changed.

mod absences;
mod backups;
mod check;
mod check_consumers;
mod check_regions;
mod check_servers;
mod check_upstreams;
mod collect;
mod collect_upstreams;
mod coverage;
mod facts;
mod finding;
mod replica_counts;
mod rules;
mod system;
#[cfg(test)]
mod tests;
mod text;
mod upstreams;

pub use absences::{Absence, AbsenceKind, find_absences};
pub use backups::{
    AccountBackups, Backup, BackupContent, Backups, RejectedBackup, find_backups, find_backups_of,
    newest_backup,
};
pub use check::check;
pub use collect::observe;
pub use coverage::{BackupCoverage, age, coverage, messages_since};
pub use facts::{Facts, StreamFacts, Unchecked};
pub use finding::{Finding, Kind, Severity};
pub use replica_counts::Agreement;
pub use rules::Rules;
pub use system::{SystemFinding, SystemKind, check_system};
pub use upstreams::{MirrorProgress, Upstream};
