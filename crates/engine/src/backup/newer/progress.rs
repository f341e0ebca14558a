//! Decides which messages of the backup a live consumer receives, and gives it the state for that.
//!
//! A purge moves a consumer to the end of its stream, so its position does not show what it has received. Its number of deliveries
//! does. Suppose that the backup has messages 1 to 100, and a consumer at 50. If the consumer has made 30 deliveries since, then 81
//! to 100 still wait for it. If it has also finished newer messages, those 20 become pending, and the server delivers them first.

use std::collections::BTreeMap;

use super::placement::Placement;
use crate::backup::undo::content::{after, up_to};
use crate::backup::undo::filters::takes_one_subject;
use lifeboat_archive::model::config::ConsumerConfig;
use lifeboat_archive::{Consumer, ConsumerState, Pending, Sequences};

/// A server rewrites all pending messages of a consumer for each acknowledgement.
const MAX_PENDING: u64 = 100_000;

/// How the replaced stream relates to its backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum History {
    Continued,
    /// It was created again or restored, so the counts of its consumers can't be compared with the saved ones. A queue counts as
    /// continued instead, because it looks the same after its workers have finished the jobs of an earlier restore.
    Renewed,
    /// It was wiped or rolled back, and has used sequences of the backup again, or will.
    Parted,
}

/// The merged stream, in its own sequences.
#[derive(Clone, Copy)]
pub(super) struct Layout<'a> {
    pub(super) history: History,
    pub(super) placement: &'a Placement,
    /// The messages of the replaced stream.
    pub(super) live: &'a Sequences,
    /// The messages that only the backup has.
    pub(super) lacking: &'a Sequences,
    pub(super) saved_end: u64,
    pub(super) is_queue: bool,
    /// The most `lacking` jobs that a purge of one subject can have removed. It is 0 if all have the same subject.
    pub(super) largest_subject: u64,
}

/// What a live consumer has done, and what waits for it.
#[derive(Debug)]
pub(super) struct Progress {
    /// With the sequences of the merged stream.
    consumer: Consumer,
    /// The messages that it does not receive again, unless they are pending.
    passed: Sequences,
    /// The messages that it has not received yet.
    undelivered: Sequences,
    /// Messages of the backup that it has received since.
    pub(super) delivered_since: Sequences,
    /// Jobs of the backup that it has received or not, depending on what was purged.
    pub(super) undecided: Sequences,
    /// Whether it receives messages of the backup, and no count shows if it has received them before.
    pub(super) lacks_count: bool,
    /// Messages of the backup that it could receive only by repeating finished ones.
    pub(super) skipped: Sequences,
    /// How many of the messages that it receives it can have finished before.
    pub(super) possible_repeats: u64,
}

impl Progress {
    /// `matching` has the messages of the merged stream that pass its filters.
    pub(super) fn of(
        live: &Consumer,
        saved: Option<&Consumer>,
        matching: &Sequences,
        layout: Layout<'_>,
    ) -> Self {
        let consumer = renumber(live, saved, layout);
        let mut passed = layout.placement.up_to(live.state.delivered.stream) & matching;
        if let Some(saved) = saved.filter(|_| layout.history == History::Parted) {
            let known = up_to(&(layout.live & matching), layout.saved_end);
            passed |= &known - saved.unfinished(&known);
        }

        let lacking = layout.lacking & matching;
        let wanted = find_wanted(&consumer, saved, &lacking, layout);
        let deliveries = Deliveries::count(&consumer, saved, matching, layout);
        let passed_since = PassedSince::of(&consumer, saved, &wanted);
        let delivered_since = passed_since.delivered(deliveries, layout);
        let undecided = passed_since.undecided(&consumer, &delivered_since, layout);
        let awaited = wanted - &delivered_since - &undecided;
        let mut progress = Self {
            possible_repeats: (deliveries.at_most.saturating_sub(delivered_since.len()))
                .min(awaited.len()),
            undelivered: ((layout.live & matching) - &passed) | &awaited,
            passed: passed | (lacking - &awaited),
            delivered_since,
            undecided,
            lacks_count: layout.history != History::Continued && !awaited.is_empty(),
            skipped: Sequences::new(),
            consumer,
        };
        // A copy ignores what it has already.
        if live.is_sourcing() {
            progress.possible_repeats = 0;
            progress.lacks_count = false;
        }
        // A consumer can survive the wipe of its stream, with a position that says nothing about the new messages.
        let has_old_position = layout.history == History::Parted
            && saved.is_some_and(|saved| saved.state.delivered == live.state.delivered);
        if !has_old_position {
            progress.skip_unreachable(&awaited);
        }
        progress
    }

    pub(super) fn name(&self) -> &str {
        &self.consumer.name
    }

    /// Whether its client creates it again anyway, like the watcher of a bucket.
    pub(super) fn is_short_lived(&self) -> bool {
        self.consumer.is_short_lived()
    }

    /// Returns the messages that a queue keeps for this consumer.
    pub(super) fn unfinished(&self) -> Sequences {
        let state = &self.consumer.state;
        let open: Sequences = state
            .pending
            .keys()
            .chain(state.redelivered.keys())
            .collect();
        open | &self.undelivered
    }

    /// Returns the consumer for a stream with these messages.
    pub(super) fn into_consumer(mut self, kept: &Sequences) -> Consumer {
        self.passed &= kept;
        self.undelivered &= kept;
        let last_passed = self.passed.max().unwrap_or(0);
        let behind = up_to(&self.undelivered, last_passed);
        let next = if behind.is_empty() || self.can_be_pending(&behind) {
            after(&self.undelivered, last_passed).min()
        } else {
            behind.min()
        };

        let state = &mut self.consumer.state;
        let position = state.delivered.stream.max(last_passed);
        let position = position.min(next.map_or(u64::MAX, |next| next - 1));
        state.delivered.stream = position;
        let is_kept = |sequence: u64| sequence <= position && kept.contains(sequence);
        state.pending.retain(|sequence, _| is_kept(*sequence));
        state.redelivered.retain(|sequence, _| is_kept(*sequence));
        let floor = state.ack_floor.stream;
        add_pending(state, &up_to(&behind, position));
        match state.pending.keys().next() {
            Some(first) => state.ack_floor.stream = first - 1,
            None => state.ack_floor = state.delivered,
        }
        // A server removes a dead letter at the ack floor when it loads an interest stream (measured on 2.15.1).
        if let Some((dead_letter, _)) = state.redelivered.range(floor.saturating_add(1)..).next() {
            state.ack_floor.stream = state.ack_floor.stream.min(dead_letter - 1);
        }
        self.consumer
    }

    /// Gives up the messages of the backup that lie before finished ones, and can't become pending.
    fn skip_unreachable(&mut self, awaited: &Sequences) {
        let pending: Sequences = self.consumer.state.pending.keys().collect();
        let last_finished = (&self.passed - pending).max().unwrap_or(0);
        let behind = up_to(&self.undelivered, last_finished);
        if !behind.is_empty() && !self.can_be_pending(&behind) {
            self.skipped = behind & awaited;
            self.undelivered -= &self.skipped;
            self.passed |= &self.skipped;
        }
    }

    /// A pending message counts as delivered once. A push consumer sends all pending messages at once.
    fn can_be_pending(&self, messages: &Sequences) -> bool {
        let config = ConsumerConfig::of(&self.consumer.config);
        let window = config.max_ack_pending().filter(|_| config.is_push());
        config.acknowledges_each()
            && self.consumer.max_deliver() != Some(1)
            && !self.consumer.is_sourcing()
            && messages.len() <= window.unwrap_or(MAX_PENDING).min(MAX_PENDING)
    }
}

/// Returns a live consumer with the sequences of the merged stream.
fn renumber(live: &Consumer, saved: Option<&Consumer>, layout: Layout<'_>) -> Consumer {
    fn moved<T: Copy>(entries: &BTreeMap<u64, T>, placement: &Placement) -> BTreeMap<u64, T> {
        let entries = entries.iter();
        entries
            .filter_map(|(original, value)| Some((placement.sequence_of(*original)?, *value)))
            .collect()
    }
    let placement = layout.placement;
    let mut consumer = live.clone();
    let state = &mut consumer.state;
    state.pending = moved(&state.pending, placement);
    state.redelivered = moved(&state.redelivered, placement);
    state.delivered.stream = if layout.history == History::Continued && !placement.has_moved() {
        state.delivered.stream.min(placement.last_sequence)
    } else {
        placement.up_to(state.delivered.stream).max().unwrap_or(0)
    };

    // An audit takes fewer deliveries than in the backup for a lost position.
    if let Some(saved) = saved.filter(|_| layout.history != History::Continued) {
        let shortfall = (saved.state.delivered.consumer).saturating_sub(state.ack_floor.consumer);
        let counts = state
            .pending
            .values_mut()
            .map(|pending| &mut pending.sequence);
        for count in counts.chain([&mut state.delivered.consumer, &mut state.ack_floor.consumer]) {
            *count = count.saturating_add(shortfall);
        }
    }
    consumer
}

/// Returns the `lacking` messages that a consumer had not finished at the time of the backup.
fn find_wanted(
    consumer: &Consumer,
    saved: Option<&Consumer>,
    lacking: &Sequences,
    layout: Layout<'_>,
) -> Sequences {
    let is_continued = layout.history == History::Continued;
    let start = ConsumerConfig::of(&consumer.config).start_sequence();
    let mut wanted = match (saved, start) {
        (Some(saved), _) => saved.unfinished(lacking),
        (None, Some(start)) if is_continued || start == 1 => after(lacking, start - 1),
        (None, _) => Sequences::new(),
    };
    let has_position = consumer.state != ConsumerState::default() || !consumer.starts_at_end();
    if is_continued && has_position {
        wanted |= after(lacking, consumer.state.delivered.stream);
    }
    wanted
}

/// How many messages of the backup a consumer has received since, if it has received none twice.
#[derive(Debug, Clone, Copy, Default)]
struct Deliveries {
    at_least: u64,
    at_most: u64,
}

impl Deliveries {
    fn count(
        consumer: &Consumer,
        saved: Option<&Consumer>,
        matching: &Sequences,
        layout: Layout<'_>,
    ) -> Self {
        if layout.history != History::Continued {
            return Self::default();
        }
        let now = consumer.state.delivered;
        let then = saved.map(|saved| saved.state.delivered).unwrap_or_default();
        let passed = after(&up_to(layout.live, now.stream), then.stream);
        let deliveries = now.consumer.saturating_sub(then.consumer);
        let at_most = deliveries.saturating_sub(passed.intersection_len(matching));

        // Any message after the backup that is gone by now can have taken a delivery.
        let later = now.stream.saturating_sub(layout.saved_end);
        let unseen = later.saturating_sub(after(&passed, layout.saved_end).len());
        Self {
            at_least: at_most.saturating_sub(unseen),
            at_most,
        }
    }
}

/// The wanted messages of the backup that lie before the position of a consumer. It has received them, or a purge has moved it.
struct PassedSince {
    all: Sequences,
    /// Those that it had not received at the time of the backup.
    waiting: Sequences,
}

impl PassedSince {
    fn of(consumer: &Consumer, saved: Option<&Consumer>, wanted: &Sequences) -> Self {
        let all = up_to(wanted, consumer.state.delivered.stream);
        let saved_position = saved.map_or(0, |saved| saved.state.delivered.stream);
        Self {
            waiting: after(&all, saved_position),
            all,
        }
    }

    /// Returns the messages that have taken these deliveries. Other streams keep such a message, so that the user can move the
    /// consumer back. A queue does not, so only the deliveries count there that no newer job can have taken.
    fn delivered(&self, deliveries: Deliveries, layout: Layout<'_>) -> Sequences {
        let (deliveries, candidates) = if layout.is_queue {
            (deliveries.at_least, &self.waiting)
        } else {
            (deliveries.at_most, &self.all)
        };
        let Some(last_index) = deliveries.checked_sub(1) else {
            return Sequences::new();
        };
        up_to(
            candidates,
            self.waiting.select(last_index).unwrap_or(u64::MAX),
        )
    }

    /// The first jobs are the `delivered` ones if the whole queue was purged. If a purge of one subject leaves the same count, any
    /// others can be the finished ones. Returns them in that case.
    fn undecided(
        &self,
        consumer: &Consumer,
        delivered: &Sequences,
        layout: Layout<'_>,
    ) -> Sequences {
        let others = &self.waiting - delivered;
        if delivered.is_empty()
            || takes_one_subject(consumer)
            || others.len() > layout.largest_subject
        {
            return Sequences::new();
        }
        others
    }
}

/// Makes messages overdue. A server moves the ack floor to a message whose delivery follows that of the floor, so all pending
/// messages are numbered again in their order. Each counts as delivered, so that a repeated restore finds the same count.
fn add_pending(state: &mut ConsumerState, messages: &Sequences) {
    if messages.is_empty() {
        return;
    }
    for sequence in messages {
        let overdue = Pending {
            sequence: 0,
            time_ns: 0,
        };
        state.pending.insert(sequence, overdue);
    }
    let pending = state.pending.len() as u64;
    state.delivered.consumer =
        (state.delivered.consumer.saturating_add(messages.len())).max(pending);
    state.ack_floor.consumer = state.delivered.consumer - pending;
    for (delivery, pending) in (state.ack_floor.consumer + 1..).zip(state.pending.values_mut()) {
        pending.sequence = delivery;
    }
}
