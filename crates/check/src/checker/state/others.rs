//! Finds the messages of clients that the drill does not record, such as scripts.

use std::collections::{BTreeMap, BTreeSet};

use super::lives::CLOCK_ERROR_NS;
use super::moments::END;
use super::stream::StreamCheck;
use crate::checker::index::{AckedMessage, Key, UnknownPublish};
use crate::history::Inventory;

/// A runbook can end with a few messages that show whether a stream works. More come from a client that the drill should record.
const MAX_TEST_MESSAGES: usize = 10;

impl StreamCheck<'_> {
    /// Counts them, also if the stream has removed them since. Each publish without a response explains at most one.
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
        let unknown = (stream.unknown_publishes.iter()).chain(&self.index.apps.unknown_publishes);
        let mut by_payload: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for one in unknown.clone().filter(|one| !self.is_stored_by_id(one)) {
            by_payload.entry(one.payload).or_default().push(one);
        }
        let mut take = |payload| by_payload.get_mut(&payload)?.pop();
        let stored = stored.filter(|one| take(Some(one.payload)).or_else(|| take(None)).is_none());
        let mut all = stored.count() as u64;
        if is_numbered_by_clients && removes {
            let is_late = self.can_follow_restore();
            let possible = by_payload.values().flatten().filter(|one| is_late(one));
            all += self.unclaimed_sequences(possible.copied());
        }
        if is_numbered_by_clients {
            let earlier = self.earlier_messages().max(self.listed_beyond_own());
            all = all.max(earlier.saturating_sub(unknown.count() as u64));
        }
        if all == 0 {
            return 0;
        }
        all.saturating_sub(self.count_test_messages())
    }

    /// Counts those that were published after the last fault and restore, if they are few, and have replaced no value.
    fn count_test_messages(&self) -> u64 {
        let stream = self.stream;
        let fault = self.index.faults.last().map(|fault| fault.start_event);
        let Some(disruption) = stream
            .restores
            .last()
            .map(|restore| restore.start)
            .max(fault)
        else {
            return 0;
        };
        // A restore starts at the first event after its time.
        let disrupted_ns = self
            .index
            .wall_time_ns(self.index.events[disruption.saturating_sub(1)].at_us);
        let Some(disrupted_ns) = disrupted_ns else {
            return 0;
        };
        let stored = self.state.by_sequence.values().map(|message| {
            (
                self.key_of(message),
                message.subject.as_str(),
                message.time_ns,
            )
        });
        let deliveries = self
            .state
            .consumers
            .values()
            .flat_map(|consumer| &consumer.deliveries);
        let delivered = deliveries
            .filter_map(|delivery| Some((delivery.key, delivery.subject, delivery.time_ns?)));
        let unanswered = &self.index.apps.unknown;
        let mut late = BTreeMap::new();
        for (key, subject, time_ns) in stored.chain(delivered) {
            if matches!(key, Key::Foreign(_, payload) if !unanswered.contains_key(&payload))
                && time_ns.saturating_sub(self.state.clock_ns) > disrupted_ns
            {
                late.insert(key, subject);
            }
        }
        if late.len() > MAX_TEST_MESSAGES {
            return 0;
        }
        let replaces_value = |subject: &str| {
            self.stream_rules.retention.per_subject.is_some()
                && stream
                    .acknowledged
                    .iter()
                    .any(|message| stream.subject_of(message) == subject)
        };
        late.into_values()
            .filter(|subject| !replaces_value(subject))
            .count() as u64
    }

    fn is_stored_by_id(&self, publish: &UnknownPublish<'_>) -> bool {
        (publish.id).is_some_and(|id| self.state.stored.contains(&Key::Id(id)))
    }

    /// Returns a function that decides whether a publish can have got a sequence after the acknowledged messages that the last
    /// restore has brought back: it was open when the restore began, or it can be at the end of the backup.
    fn can_follow_restore(&self) -> impl Fn(&UnknownPublish<'_>) -> bool + use<> {
        let stream = self.stream;
        let began = stream.restores.last().map_or(0, |restore| restore.start);
        let end = stream.restored_backup().and_then(|backup| backup.end);
        let end_us = end.map_or(u64::MAX, |end| self.index.events[end].at_us);
        let complete = stream.restored_backup().map_or(0, |backup| backup.event);
        let saved = (stream.acknowledged.iter()).filter(|one| one.acked_event < complete);
        let newest = saved.map(|one| one.sent_event).max().unwrap_or(0);
        move |one| {
            began <= one.ended_event || (newest < one.ended_event && one.sent_at_us <= end_us)
        }
    }

    /// Returns the first sequence that was assigned after the last restore, as far as an inventory shows that. A script can
    /// publish before the inventory is taken.
    fn first_new_sequence(&self, inventory: &Inventory) -> u64 {
        let before = (self.stream.restores.last()).and_then(|one| one.start.checked_sub(1));
        let began_ns = before.and_then(|one| self.index.wall_time_ns(self.index.events[one].at_us));
        let is_last_new = (inventory.last_time_ns.zip(began_ns)).is_some_and(|(own, began)| {
            own.saturating_sub(began) > self.state.clock_ns.saturating_add(CLOCK_ERROR_NS)
        });
        match is_last_new && !inventory.lacks(inventory.last_sequence) {
            true => inventory.last_sequence,
            false => inventory.last_sequence.saturating_add(1),
        }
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

    /// Counts the sequences that an inventory before the last restore had after all recorded ones. That can have lost them.
    fn listed_beyond_own(&self) -> u64 {
        let stream = self.stream;
        let is_known = stream.settings.initial.is_empty() && stream.thinned == 0;
        let began = (stream.restores.last().filter(|_| is_known)).map_or(0, |one| one.start);
        let earlier = stream
            .timeline
            .listings()
            .filter(|listing| listing.received < began);
        let Some(listed) = earlier.map(|listing| listing.inventory.last_sequence).max() else {
            return 0;
        };
        let own = (stream.acknowledged.iter()).filter(|one| one.sent_event < began);
        let first = stream
            .config()
            .and_then(|config| config.get("first_seq")?.as_u64());
        let known = own.map(|one| one.sequence).chain(first).max();
        listed.saturating_sub(known.unwrap_or(0))
    }

    /// Counts the sequences of the last life that no recorded client got, and no replica stores. Each of these publishes can
    /// have got one, above those that were acknowledged when it was sent.
    fn unclaimed_sequences<'b>(
        &self,
        unknown: impl Iterator<Item = &'b UnknownPublish<'b>>,
    ) -> u64 {
        let (stream, lives) = (self.stream, &self.state.lives);
        let began = stream.restores.last().map_or(0, |restore| restore.start);
        let own = (stream.acknowledged.iter()).filter(|one| began <= one.acked_event);
        let certain = own.clone().filter(|one| {
            one.has_new_sequence() && !lives.is_renumbered(one.sent_event, END) && !one.is_initial()
        });
        let floors = floors_of(unknown, certain.clone());
        let certain: BTreeSet<_> = certain.map(|one| one.sequence).collect();
        let listed = self
            .first_current_listing()
            .map(|listing| listing.inventory);
        let starts = (certain.first().copied().into_iter())
            .chain(listed.map(|one| self.first_new_sequence(one)));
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
        let known = Vec::from_iter(known);
        let unclaimed_up_to = |end: u64| {
            let all = end.min(*last).saturating_add(1).saturating_sub(first);
            all.saturating_sub(known.partition_point(|one| *one <= end) as u64)
        };
        // Up to each floor, only the publishes with lower floors explain sequences.
        let ends = (0..).zip(floors.into_iter().chain([*last]));
        let left = ends.map(|(lower, end)| unclaimed_up_to(end).saturating_sub(lower));
        left.max().unwrap_or(0)
    }
}

/// Returns the highest sequence that was acknowledged before each publish was sent, in ascending order.
fn floors_of<'a, 'b>(
    publishes: impl Iterator<Item = &'a UnknownPublish<'a>>,
    acknowledged: impl Iterator<Item = &'b AckedMessage<'b>>,
) -> Vec<u64> {
    let mut times: Vec<_> = publishes.map(|one| one.sent_at_us).collect();
    times.sort_unstable();
    let (mut earlier, mut highest) = (acknowledged.peekable(), 0);
    let floors = times.into_iter().map(|sent_at_us| {
        while let Some(one) = earlier.next_if(|one| one.acked_at_us < sent_at_us) {
            highest = highest.max(one.sequence);
        }
        highest
    });
    floors.collect()
}
