//! Lists the reads of a running stream that could change a verdict.

use super::history::{find_other_history, relate};
use super::removals::explain;
use super::sighting::Sighting;
use super::verdict::{Doubt, Parting, Relation};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Probe {
    /// The last message up to the end of the earlier sighting.
    Witness,
    /// The counts, with the number of subjects and the server's time.
    State,
    Sequences,
    Keys,
    /// The counts once more, because messages that arrived during the other reads can explain a removal.
    Recount,
    Consumers,
    FirstMessage,
    Copies,
}

/// Returns the useful probes. Their order matters: whatever can explain a removal is read after the removal was seen.
pub fn wanted(earlier: &Sighting, later: &Sighting) -> Vec<Probe> {
    if find_other_history(earlier, later).is_some() {
        return Vec::new();
    }
    let rules = &later.rules;
    let ledger = explain(earlier, later);
    let is_recreated = matches!(
        relate(earlier, later),
        Relation::Parted(Parting::Recreated) | Relation::Unknown(Doubt::CreationTime)
    );
    let has_changed = ledger.gone() > 0 || ledger.unread().is_some();
    let has_inner_gaps = later.counts.gaps() > 0 && later.counts.first_sequence <= earlier.newest();
    let compares_keys =
        rules.replaces_values() && (has_changed || (has_inner_gaps && later.live.is_none()));
    let is_suspect = !ledger.is_routine() || ledger.count(Doubt::Rollup) > 0;
    let has_copies = later
        .workers
        .iter()
        .flatten()
        .any(|worker| worker.serves_copy);
    let table = [
        (
            Probe::Witness,
            (1..=earlier.last_dated()).contains(&later.counts.first_sequence),
        ),
        (Probe::State, has_changed),
        (Probe::Sequences, has_inner_gaps || compares_keys),
        (Probe::Keys, compares_keys),
        (Probe::Recount, is_suspect),
        (
            Probe::Consumers,
            is_recreated || (is_suspect && rules.is_queue()) || ledger.unread().is_some(),
        ),
        (
            Probe::FirstMessage,
            is_suspect
                && rules.allows_rollups
                && later.counts.messages > 0
                && later.counts.first_sequence > earlier.end.sequence,
        ),
        (
            Probe::Copies,
            has_copies && ledger.lost == 0 && ledger.count(Doubt::Jobs) > 0,
        ),
    ];
    table
        .into_iter()
        .filter_map(|(probe, is_wanted)| is_wanted.then_some(probe))
        .collect()
}
