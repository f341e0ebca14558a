//! Decides which messages of the backup a live consumer receives, and gives it the state for that.
//!
//! A purge moves a consumer and its ack floor to the end of the stream, and leaves only its number of deliveries. That number proves no
//! work: one job that fails 40 times looks like 40 finished jobs. So a consumer at 50 of 100 saved messages receives 51 to 100 again.
//! If it has also finished newer messages, those 50 become pending, and the server delivers them first.

use std::collections::{BTreeMap, BTreeSet};

use super::placement::Placement;
use crate::backup::undo::content::{after, up_to};
use lifeboat_archive::internal::{Consumer, ConsumerState, Pending};
use lifeboat_model::internal::Sequences;
use lifeboat_model::internal::config::ConsumerConfig;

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
    /// For a queue that was rolled back, the last job that it still shares with the backup. Otherwise 0.
    pub(super) shared_end: u64,
    /// The live messages that a consumer can have passed without a delivery, see [`super::truncation`].
    pub(super) unproven: &'a Sequences,
    /// The consumers that were created again after the backup.
    pub(super) recreated: &'a BTreeSet<String>,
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
    /// Whether it receives messages of the backup, and no count shows if it has received them before.
    pub(super) lacks_count: bool,
    /// Messages of the backup that it could receive only by repeating finished ones.
    pub(super) skipped: Sequences,
    /// Jobs of the backup that it has finished after a rollback.
    pub(super) finished_again: Sequences,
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
        let has_survived = saved.is_some() && !layout.recreated.contains(&live.name);
        let mut unproven = Sequences::new();
        if has_survived && !live.is_sourcing() {
            let pending: Sequences = consumer.state.pending.keys().collect();
            unproven = (layout.unproven & &passed) - pending;
            passed -= &unproven;
        }

        let lacking = layout.lacking & matching;
        let wanted = find_wanted(&consumer, saved, &lacking, layout);
        let finished_again = saved
            .filter(|saved| !layout.recreated.contains(&saved.name))
            .map(|saved| find_finished_after_rollback(live, saved, &wanted, layout.shared_end));
        let finished_again = finished_again.unwrap_or_default();
        let wanted = wanted - &finished_again;
        let deliveries = Deliveries::count(&consumer, saved, matching, layout);
        let awaited = &wanted - deliveries.find_received(&consumer, saved, &wanted);
        // An acknowledgement of a pending message needs no further delivery.
        let saved_position = saved.map_or(0, |saved| saved.state.delivered.stream);
        let was_pending = awaited.rank(saved_position);
        let mut progress = Self {
            possible_repeats: (deliveries.at_most.saturating_add(was_pending)).min(awaited.len())
                + unproven.len(),
            undelivered: ((layout.live & matching) - &passed) | &awaited,
            passed: passed | (lacking - &awaited),
            lacks_count: layout.history != History::Continued && !awaited.is_empty(),
            skipped: Sequences::new(),
            finished_again,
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

/// A queue that is rolled back to job 200 has the jobs before that again, and its consumer works on them. Those that it has passed,
/// and that are neither pending nor stored, it has acknowledged. A purge also moves a consumer, but makes no delivery.
fn find_finished_after_rollback(
    live: &Consumer,
    saved: &Consumer,
    wanted: &Sequences,
    shared_end: u64,
) -> Sequences {
    let (now, then) = (&live.state, &saved.state);
    let open: Sequences = now.pending.keys().chain(now.redelivered.keys()).collect();
    let passed = up_to(wanted, now.delivered.stream.min(shared_end)) - open;
    let deliveries = now
        .delivered
        .consumer
        .saturating_sub(then.delivered.consumer)
        + then.pending.len() as u64;
    if passed.len() <= deliveries {
        passed
    } else {
        Sequences::new()
    }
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

    /// Returns the `wanted` messages that a consumer has certainly received. Only a consumer without redeliveries shows that, and
    /// only if its count covers every message that it has passed.
    fn find_received(
        self,
        consumer: &Consumer,
        saved: Option<&Consumer>,
        wanted: &Sequences,
    ) -> Sequences {
        let saved_position = saved.map_or(0, |saved| saved.state.delivered.stream);
        let passed = after(
            &up_to(wanted, consumer.state.delivered.stream),
            saved_position,
        );
        if delivers_once(consumer) && self.at_least >= passed.len() {
            passed
        } else {
            Sequences::new()
        }
    }
}

/// The consumer of a copy counts from zero whenever it delivers again.
fn delivers_once(consumer: &Consumer) -> bool {
    let policy = consumer.config.get("ack_policy");
    policy.is_none_or(|policy| policy == "none")
        || consumer.max_deliver() == Some(1)
        || consumer.is_sourcing()
}

/// Makes messages overdue. A server moves the ack floor to a message whose delivery follows that of the floor, so all pending
/// messages are numbered again in their order. Each counts as a delivery.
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
