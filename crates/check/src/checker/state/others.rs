//! Finds the messages of clients that the drill does not record, such as scripts.

use std::collections::BTreeSet;

use super::moments::END;
use super::stream::StreamCheck;
use crate::checker::index::Key;

impl StreamCheck<'_> {
    /// Counts them, also if the stream has removed them since. A publish without a response can be any of them.
    pub(crate) fn messages_of_others(&self) -> u64 {
        let (stream, all) = (self.stream, self.stream.acknowledged.iter());
        let targets: BTreeSet<_> = all
            .filter_map(|one| one.app()?.1.target.as_deref())
            .collect();
        let stored = self.state.by_sequence.values().filter(|one| {
            matches!(self.key_of(one), Key::Foreign(..)) && !targets.contains(one.subject.as_str())
        });
        // Servers publish scheduled messages, and markers for expired ones.
        let is_numbered_by_clients = targets.is_empty()
            && !stream.has_markers()
            && self.stream_rules.source.is_published()
            && stream.copied_after.is_none()
            && !stream.has_tail;
        let removes = self.stream_rules.retention.removes_messages();
        let removed = (is_numbered_by_clients && removes).then(|| self.unclaimed_sequences());
        let earlier = is_numbered_by_clients.then(|| self.earlier_messages());
        let [removed, earlier] = [removed, earlier]
            .map(|own| own.unwrap_or(0).saturating_sub(stream.unknown.len() as u64));
        let all = (stored.count() as u64 + removed).max(earlier);
        all.saturating_sub(self.index.apps.unknown.values().sum())
    }

    /// Counts those that the stream had before the first recorded one, or that a consumer delivered. A restore can have lost all
    /// of them.
    fn earlier_messages(&self) -> u64 {
        let (stream, consumers) = (self.stream, self.state.consumers.values());
        let keys = consumers.flat_map(|one| one.received.keys());
        let delivered: BTreeSet<_> = keys.filter(|key| matches!(key, Key::Foreign(..))).collect();
        let end = (stream.restores.first()).map_or(END, |restore| restore.start);
        let own = (stream.acknowledged.iter()).filter(|one| one.acked_event < end);
        let lowest = own
            .map(|one| one.sequence)
            .min()
            .filter(|_| stream.settings.initial.is_empty());
        let first = stream
            .config()
            .and_then(|config| config.get("first_seq")?.as_u64());
        let earlier = lowest
            .unwrap_or(0)
            .saturating_sub(first.unwrap_or(0).max(1));
        earlier.max(delivered.len() as u64)
    }

    /// Counts the sequences of the last life that no recorded client got, and no replica stores.
    fn unclaimed_sequences(&self) -> u64 {
        let (stream, lives) = (self.stream, &self.state.lives);
        let began = stream.restores.last().map_or(0, |restore| restore.start);
        let own = (stream.acknowledged.iter()).filter(|one| began <= one.acked_event);
        let certain = own.clone().filter(|one| {
            one.has_new_sequence() && !lives.is_renumbered(one.sent_event, END) && !one.is_initial()
        });
        let certain: BTreeSet<_> = certain.map(|one| one.sequence).collect();
        let listed = self
            .state
            .inventories
            .0
            .first()
            .map(|position| stream.inventories[*position].1);
        let starts = (certain.first().copied().into_iter())
            .chain(listed.map(|one| one.last_sequence.saturating_add(1)));
        let Some((first, last)) = starts
            .min()
            .zip(certain.last())
            .filter(|(first, last)| first <= *last)
        else {
            return 0;
        };
        let known = own
            .map(|one| one.sequence)
            .chain(self.state.by_sequence.keys().copied());
        let known: BTreeSet<_> = known.filter(|one| (first..=*last).contains(one)).collect();
        (last - first).saturating_add(1) - known.len() as u64
    }
}
