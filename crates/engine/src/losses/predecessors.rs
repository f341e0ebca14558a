//! Finds the backups that an account can have left behind when its cluster got a new name.
//!
//! Backups of another cluster are not compared, because staging and production can share a directory and their account names.
//! But those two are saved side by side. If the backups of cluster `blue` end before those of `green` begin, `green` can be
//! `blue` after a rebuild, and the old backups can have the only copy of its messages.

use std::collections::BTreeMap;

use super::backups::{Backup, Candidate};
use lifeboat_model::internal::continuity::find_other_history;
use lifeboat_model::internal::{Identity, Origin};

/// Returns the last backup of each stream of an earlier cluster, unless a backup of the account continues it.
pub(super) fn find_uncontinued(
    candidates: &[Candidate],
    account: &Origin,
) -> BTreeMap<String, Backup> {
    let mut in_any_cluster = account.clone();
    in_any_cluster.clusters.clear();
    let (own, mut namesakes): (Vec<_>, Vec<_>) = candidates
        .iter()
        .filter(|candidate| candidate.origin.compare(&in_any_cluster) != Identity::Another)
        .partition(|candidate| candidate.origin.compare(account) != Identity::Another);
    namesakes.sort_by_key(|candidate| candidate.backup.taken_at);
    let own_start = own.iter().map(|candidate| candidate.backup.taken_at).min();
    let ends: BTreeMap<_, _> = namesakes
        .iter()
        .map(|candidate| (&candidate.origin.clusters, candidate.backup.taken_at))
        .collect();
    let last_backups: BTreeMap<_, _> = namesakes
        .into_iter()
        .filter(|candidate| own_start.is_none_or(|start| ends[&candidate.origin.clusters] <= start))
        .filter(|candidate| candidate.backup.messages > 0)
        .map(|candidate| (&candidate.stream, candidate))
        .collect();
    last_backups
        .into_values()
        .filter(|earlier| !own.iter().any(|later| continues(earlier, later)))
        .map(|earlier| (earlier.stream.clone(), earlier.backup.clone()))
        .collect()
}

fn continues(earlier: &Candidate, later: &Candidate) -> bool {
    earlier.stream == later.stream
        && find_other_history(&earlier.outline.sighting(), &later.outline.sighting()).is_none()
}
