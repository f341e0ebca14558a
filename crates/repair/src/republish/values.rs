//! Chooses the values that keys get back. Only the last message of a key counts, so an old one must not follow a newer one unasked.

use std::collections::HashSet;

use super::entry::Entry;
use super::events::Recognizer;
use super::options::Undo;
use super::publication::{Choice, Publication, Role, ValueChange};
use super::situation::{Situation, Versions};
use super::summary::ValueCounts;
use lifeboat_archive::internal::TTL_HEADER;
use lifeboat_model::internal::finding::topics;

/// What happens to a key or an object.
#[derive(Debug, Clone, Copy)]
pub(super) enum Decision<'a> {
    Restore(&'a Entry),
    Overwrite(&'a Entry),
    Unchanged,
    WrittenSince,
    DeletedSince,
    DeletedBefore,
    WithoutValue,
    Expired,
}

pub(super) fn choose_keys(situation: &Situation<'_>) -> Choice {
    let mut choice = Choice::new(situation);
    match &situation.options.undo {
        Some(undo) => undo_keys(situation, undo, &mut choice),
        None => republish_keys(situation, &mut choice),
    }
    choice
}

/// The value is written like any other, without a mark. A repeated run finds it unchanged.
fn undo_keys(situation: &Situation<'_>, undo: &Undo, choice: &mut Choice) {
    let mut counts = ValueCounts::default();
    for versions in situation.versions().values() {
        let is_same = |wanted: &Entry, current: &Entry| wanted.id.content == current.id.content;
        let decision = decide_undo(situation, undo, versions, is_same);
        if let Some(value) = choice.count(decision, &mut counts) {
            choice.publications.push(rewrite(value, situation));
            choice.mark_last(decision);
        }
    }
    choice.summary.values = Some(counts);
    choice
        .summary
        .findings
        .add_all(topics::UNKNOWN_VALUE, describe_unmatched(situation, undo));
}

/// A key gets the saved values that are later than its current one.
fn republish_keys(situation: &Situation<'_>, choice: &mut Choice) {
    let mut recognizer = Recognizer::of(situation);
    for versions in situation.versions().values() {
        let current = versions.live.last();
        let mut restored = None;
        for entry in &versions.saved {
            match recognizer.publication_of(entry, Role::Value, situation) {
                None => choice.summary.present += 1,
                Some(_) if situation.is_expired(entry) => choice.summary.expired += 1,
                Some(_) if current.is_some_and(|current| current.id.time_ns > entry.id.time_ns) => {
                    choice.summary.outdated += 1;
                }
                Some(publication) => {
                    restored = Some(entry);
                    choice.publications.push(publication);
                }
            }
        }

        if let Some((last, current)) = versions.saved.last().zip(current)
            && situation.options.is_forced
            && restored.is_none()
            && (last.id.content, last.is_deletion()) != (current.id.content, current.is_deletion())
        {
            let is_in_history = versions.live.iter().any(|entry| entry.id == last.id);
            let summary = &mut choice.summary;
            let skipped = if is_in_history {
                &mut summary.present
            } else {
                &mut summary.outdated
            };
            *skipped = skipped.saturating_sub(1);
            choice.publications.push(rewrite(last, situation));
        }
    }
}

/// A time to live counts from the publish, so the value gets what is left of its own.
fn rewrite(value: &Entry, situation: &Situation<'_>) -> Publication {
    let mut publication = Publication::of(value, Role::Value);
    publication.headers = publication.headers.without_id();
    if let Some(seconds) = situation
        .expiry
        .remaining_seconds(&value.original(), situation.now_ns)
    {
        publication.headers = publication.headers.with(TTL_HEADER, seconds);
    }
    publication
}

pub(super) fn decide_undo<'a>(
    situation: &Situation<'_>,
    undo: &Undo,
    versions: &Versions<'a>,
    is_same: impl Fn(&Entry, &Entry) -> bool,
) -> Decision<'a> {
    let current = versions
        .live
        .last()
        .filter(|current| !current.is_deletion());
    let wanted = find_wanted(undo, versions, current.is_some());
    if wanted.is_some_and(Entry::is_deletion) && current.is_none() {
        return Decision::DeletedBefore;
    }
    match (wanted.filter(|wanted| !wanted.is_deletion()), current) {
        (None, None) => Decision::WithoutValue,
        (None, Some(_)) => Decision::WrittenSince,
        (Some(wanted), Some(current)) if is_same(wanted, current) => Decision::Unchanged,
        (Some(_), Some(_)) if !undo.overwrites => Decision::WrittenSince,
        (Some(wanted), _) if situation.is_expired(wanted) => Decision::Expired,
        (Some(wanted), Some(_)) => Decision::Overwrite(wanted),
        (Some(wanted), None) => Decision::Restore(wanted),
    }
}

/// Returns the state to go back to. The history of a running bucket can have a later one than the backup.
fn find_wanted<'a>(undo: &Undo, versions: &Versions<'a>, has_value: bool) -> Option<&'a Entry> {
    let saved = versions.saved.last().copied();
    let live = versions.live.iter().copied();
    // Of two copies the saved one wins, because only the backup is sure to have the chunks of an object.
    match undo.since_ns {
        Some(since_ns) => {
            let all = live.chain(versions.saved.iter().copied());
            let earlier = all.filter(|entry| entry.time_ns <= since_ns);
            earlier.max_by_key(|entry| entry.time_ns)
        }
        None if has_value => saved,
        None => {
            let values = live.filter(|entry| !entry.is_deletion());
            values.chain(saved).max_by_key(|entry| entry.time_ns)
        }
    }
}

impl Choice {
    /// Notes in the last publication how its key or object was counted.
    pub(super) fn mark_last(&mut self, decision: Decision<'_>) {
        if let Some(last) = self.publications.last_mut() {
            let overwrites = matches!(decision, Decision::Overwrite(_));
            last.counted_as = Some(if overwrites {
                ValueChange::Overwritten
            } else {
                ValueChange::Restored
            });
        }
    }

    /// Returns the value to publish.
    pub(super) fn count<'a>(
        &mut self,
        decision: Decision<'a>,
        counts: &mut ValueCounts,
    ) -> Option<&'a Entry> {
        let (counter, value) = match decision {
            Decision::Restore(value) => (&mut counts.restored, Some(value)),
            Decision::Overwrite(value) => (&mut counts.overwritten, Some(value)),
            Decision::Unchanged => (&mut counts.unchanged, None),
            Decision::WrittenSince => (&mut counts.written_since, None),
            Decision::DeletedSince => (&mut counts.deleted_since, None),
            Decision::DeletedBefore => (&mut counts.deleted_before, None),
            Decision::WithoutValue => (&mut counts.without_value, None),
            Decision::Expired => (&mut self.summary.expired, None),
        };
        *counter += 1;
        value
    }
}

pub(super) fn describe_unmatched(situation: &Situation<'_>, undo: &Undo) -> Vec<String> {
    let entries = situation.saved.selected.iter().chain(&situation.live);
    let matched = entries.flat_map(|entry| situation.names.indexes_of(entry));
    let matched: HashSet<_> = matched.collect();
    let names = undo.names.iter().enumerate();
    let unmatched = names.filter(|(index, _)| !matched.contains(index));
    let noun = undo.kind.noun();
    unmatched
        .map(|(_, name)| format!("neither the backup nor the bucket has a trace of {noun} {name}; check the name, or choose another backup"))
        .collect()
}
