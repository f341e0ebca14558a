//! Where consumers resume after a restore: which messages they receive again, and which ones used up their
//! deliveries (dead letters) and have to stay in the stream.
//!
//! An ack floor does not prove an acknowledgement. It also moves past a message that reached `max_deliver`, and
//! servers then keep that message only because of its entry in `redelivered`.
//!
//! Restores, extractions, salvages and the notes of backups all decide it here.
//!
//! If a server reports only counts, everything after the ack floor is repeated. No count identifies a message, because
//! a leader reports the replicated floor together with its own number of outstanding acknowledgements.
//!
//! Dead letters are then inferred: if message 7 is still in a queue and no consumer waits for it, it is a dead letter.
//! If a second consumer waits for 7, that consumer's acknowledgement removes it. A message on its last delivery during
//! the backup stays and is not delivered again, as after a restart.
//!
//! Servers can remove dead letters themselves: clusters of 2.10.26 and 2.11.11 from running work queues, and clusters
//! of 2.15.1 from an interest stream with two consumers at a restart.
//!
//! A restore keeps the positions that two server defects cause. On 2.10.26, a `last_per_subject` consumer counts other
//! sequences than it delivers. Up to 2.14, a consumer with several filters can skip a message after a rollup.

use serde_json::{Map, Value};

use super::consumers::{SavedConsumer, resolve_consumers};
use crate::{Archive, Consumer, Pending, Result, Scan};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::finding::{Detail, Finding, Findings, topics};
use lifeboat_model::internal::{Sequences, SubjectPattern, SubjectTree, count, filter_subjects};

/// The consumers of a backup, with the states that repeat the fewest deliveries and skip none.
#[derive(Debug, Clone)]
pub struct Resumption {
    consumers: Vec<ResumedConsumer>,
}

/// A consumer as it is restored, and what is known about the original.
#[derive(Debug, Clone)]
pub struct ResumedConsumer {
    consumer: Consumer,
    /// The live messages that match its filters. Empty if nothing depends on them.
    received: Sequences,
    /// The last message that the original delivered.
    delivered: u64,
    /// The number of messages for which the original expected an acknowledgement.
    unacknowledged: u64,
    /// The report of the original's leader, if the restored state has the same ack floor but lacks later deliveries.
    report: Option<SavedConsumer>,
    dead_letters: Sequences,
}

/// Returns a note for each consumer that receives messages again after a restore, with their number. `config`
/// is the configuration of the stream.
///
/// # Errors
/// Fails if the archive can't be read. It is read only if the subjects of messages decide.
pub fn describe_repeated_deliveries(
    archive: &Archive,
    scan: &Scan,
    config: &Map<String, Value>,
    saved: &[SavedConsumer],
) -> Result<Findings> {
    let (consumers, _) = resolve_consumers(scan, saved);
    Ok(Resumption::read(archive, scan, config, consumers, saved)?.notes())
}

impl Resumption {
    /// Completes the states of `consumers`, which are those of the backup's assessment.
    ///
    /// # Errors
    /// See [`describe_repeated_deliveries`].
    pub fn read(
        archive: &Archive,
        scan: &Scan,
        config: &Map<String, Value>,
        consumers: Vec<Consumer>,
        saved: &[SavedConsumer],
    ) -> Result<Self> {
        let consumers = consumers.into_iter();
        let consumers = consumers.map(|consumer| ResumedConsumer::new(consumer, saved));
        let mut resumption = Self {
            consumers: consumers.collect(),
        };
        let removes_acknowledged = StreamConfig::of(config).is_queue();
        let limited = resumption.consumers.iter();
        let limited = limited.filter(|resumed| resumed.consumer.max_deliver().is_some());
        let last_dead_letter = limited.map(|resumed| resumed.delivered).max();
        let last_dead_letter = last_dead_letter.filter(|_| removes_acknowledged);
        resumption.read_received(archive, scan, last_dead_letter)?;
        for resumed in &mut resumption.consumers {
            // Servers do that too when the other stream connects, but then wait for the pending messages.
            if resumed.consumer.is_sourcing() {
                resumed.consumer.resume_at_ack_floor();
            }
            resumed.pass_messages_before_start();
        }
        if last_dead_letter.is_some() {
            resumption.find_dead_letters(scan);
        }
        Ok(resumption)
    }

    /// Returns the consumers, to adapt them to a server.
    pub fn consumers_mut(&mut self) -> &mut [ResumedConsumer] {
        &mut self.consumers
    }

    /// Returns a sentence for each consumer that receives messages again.
    pub fn notes(&self) -> Findings {
        let consumers = self.consumers.iter();
        consumers.filter_map(ResumedConsumer::note).collect()
    }

    /// Returns the consumers to restore. Unless the server `keeps_dead_letters` below an ack floor, they become
    /// pending messages without deliveries left, which is how such servers store them.
    pub fn into_consumers(self, keeps_dead_letters: bool) -> Vec<Consumer> {
        let consumers = self.consumers.into_iter().map(|mut resumed| {
            if !keeps_dead_letters {
                resumed.make_dead_letters_pending();
            }
            resumed.consumer
        });
        consumers.collect()
    }

    fn read_received(
        &mut self,
        archive: &Archive,
        scan: &Scan,
        last_dead_letter: Option<u64>,
    ) -> Result<()> {
        let mut wanted = Sequences::new();
        let (mut filtered, mut receivers) = (Vec::new(), SubjectTree::default());
        for resumed in &mut self.consumers {
            let state = &resumed.consumer.state;
            let may_repeat =
                resumed.delivered > state.delivered.stream || resumed.consumer.is_in_memory();
            let range = match last_dead_letter {
                Some(last) => between(&scan.live, 0, last.max(resumed.delivered)),
                None if may_repeat => {
                    between(&scan.live, state.ack_floor.stream, resumed.delivered)
                }
                None => continue,
            };
            let filters = filter_subjects(&resumed.consumer.config);
            let filters: Vec<SubjectPattern> =
                filters.filter_map(|filter| filter.parse().ok()).collect();
            if filters.is_empty() {
                resumed.received = range;
            } else {
                wanted |= range;
                for filter in &filters {
                    receivers.insert(filter, filtered.len());
                }
                filtered.push(&mut resumed.received);
            }
        }
        if wanted.is_empty() {
            return Ok(());
        }
        archive.messages(Some(&wanted), &mut |message| {
            for receiver in receivers.matching(message.subject) {
                filtered[*receiver].insert(message.sequence);
            }
            Ok(())
        })
    }

    /// Finds the dead letters of a work queue or an interest stream. Without an entry in `redelivered`, the evidence
    /// is that the stream still had a message that no consumer was waiting for.
    fn find_dead_letters(&mut self, scan: &Scan) {
        let mut explained = scan.removed_later.clone();
        for resumed in &mut self.consumers {
            let consumer = &resumed.consumer;
            let recorded = consumer.state.redelivered.keys().copied();
            let recorded = recorded.filter(|sequence| consumer.has_used_up_deliveries(*sequence));
            resumed.dead_letters = recorded.collect::<Sequences>() & resumed.passed();
            explained |= &resumed.dead_letters;
            explained |= resumed.awaited();
        }
        for resumed in &mut self.consumers {
            let Some(max_deliver) = resumed.consumer.max_deliver() else {
                continue;
            };
            // Only files of a server's store have a creation time. Their state is complete, and is saved after the
            // messages: a message without an entry was acknowledged in between.
            let is_complete = |archived: &Consumer| {
                archived.name == resumed.consumer.name && archived.created.is_some()
            };
            if scan.consumers.iter().any(is_complete) {
                continue;
            }
            for sequence in resumed.passed() - &explained {
                resumed.dead_letters.insert(sequence);
                (resumed.consumer.state.redelivered).insert(sequence, max_deliver);
            }
        }
    }
}

impl ResumedConsumer {
    fn new(consumer: Consumer, saved: &[SavedConsumer]) -> Self {
        let state = &consumer.state;
        let saved = saved.iter().find(|saved| saved.name == consumer.name);
        let saved = saved.filter(|saved| saved.delivered.stream > state.delivered.stream);
        let report = saved.filter(|saved| saved.ack_floor == state.delivered);
        Self {
            received: Sequences::new(),
            delivered: saved.map_or(state.delivered.stream, |saved| saved.delivered.stream),
            unacknowledged: report
                .map_or(state.pending.len() as u64, |saved| saved.num_ack_pending),
            report: report.cloned(),
            dead_letters: Sequences::new(),
            consumer,
        }
    }

    /// Returns the consumer.
    pub fn consumer(&self) -> &Consumer {
        &self.consumer
    }

    /// Gives the consumer the storage of its stream.
    pub fn use_stream_storage(&mut self) {
        self.consumer.config.shift_remove("mem_storage");
    }

    /// Whether a single sequence describes the state, so that [`Self::reset`] loses nothing.
    pub fn has_plain_position(&self) -> bool {
        self.consumer.state.pending.is_empty() && self.dead_letters.is_empty()
    }

    /// Reduces the state to one sequence. It is before all dead letters, because the server would remove them.
    pub fn reset(&mut self) {
        let floor = &mut self.consumer.state.ack_floor.stream;
        if let Some(first) = std::mem::take(&mut self.dead_letters).min() {
            *floor = first.saturating_sub(1).min(*floor);
        }
        self.consumer.resume_at_ack_floor();
    }

    /// Returns the messages that the original had delivered, and the restored state has as undelivered.
    fn undone(&self) -> Sequences {
        let delivered = self.consumer.state.delivered.stream;
        between(&self.received, delivered, self.delivered)
    }

    /// Returns the messages that the restored state has as delivered and no longer pending.
    fn passed(&self) -> Sequences {
        let state = &self.consumer.state;
        let pending: Sequences = state.pending.keys().copied().collect();
        between(&self.received, 0, state.delivered.stream) - pending
    }

    /// Returns the messages that the stream kept for the original, because it had not acknowledged them.
    fn awaited(&self) -> Sequences {
        let awaited = &self.received - self.passed();
        let undone = self.undone();
        if self.report.is_some() && undone.len() > self.unacknowledged {
            return awaited - undone;
        }
        awaited
    }

    fn note(&self) -> Option<Finding> {
        let consumer = &self.consumer;
        // Streams ignore the messages of a source that they already have.
        if consumer.is_short_lived() || consumer.is_sourcing() {
            return None;
        }
        let open = self.undone().len() + consumer.state.pending.len() as u64;
        let repeated = open.saturating_sub(self.unacknowledged);
        let finished = match consumer.max_deliver() {
            Some(_) => "that it had acknowledged or that had reached max_deliver",
            None => "that it had acknowledged",
        };
        (repeated > 0).then(|| {
            let text = format!(
                "after a restore, consumer {} receives up to {} again {finished}",
                consumer.name,
                count(repeated, "message")
            );
            Finding::new(topics::BACKUP_REMARK, text)
                .of_consumer(&consumer.name)
                .with(Detail::Redelivery)
        })
    }

    /// Before its first acknowledgement, a consumer that has started at message 901 can report an ack floor of 0. If it has made
    /// 5 deliveries up to message 905, the first 900 messages were never due.
    fn pass_messages_before_start(&mut self) {
        let policy = self.consumer.config.get("deliver_policy");
        // `last_per_subject` leaves out messages between its deliveries.
        let starts_late =
            policy.is_some_and(|policy| policy != "all" && policy != "last_per_subject");
        let undone = self.undone();
        if let Some(report) = &self.report
            && starts_late
            && report.ack_floor.consumer == 0
            && let Some(earlier @ 1..) = undone.len().checked_sub(report.delivered.consumer)
            && let Some(sequence) = undone.select(earlier - 1)
        {
            self.consumer.state.ack_floor.stream = sequence;
            self.consumer.state.delivered.stream = sequence;
        }
    }

    fn make_dead_letters_pending(&mut self) {
        let Some(max_deliver) = self.consumer.max_deliver() else {
            return;
        };
        let Some(first) = self.dead_letters.min() else {
            return;
        };
        let state = &mut self.consumer.state;
        let floor = &mut state.ack_floor;
        let below = self.dead_letters.rank(floor.stream);
        floor.consumer = floor.consumer.saturating_sub(below);
        floor.stream = floor.stream.min(first.saturating_sub(1));
        for (index, sequence) in (1..).zip(&self.dead_letters) {
            let delivery = floor.consumer.saturating_add(index);
            let delivery = overdue(delivery.min(state.delivered.consumer));
            state.pending.insert(sequence, delivery);
            // With a higher count, these servers would remove it from the pending messages in their store.
            state.redelivered.insert(sequence, max_deliver - 1);
        }
    }
}

/// Returns a delivery whose acknowledgement is overdue.
fn overdue(sequence: u64) -> Pending {
    Pending {
        sequence,
        time_ns: 0,
    }
}

/// Returns the sequences above `after`, up to `last`.
fn between(sequences: &Sequences, after: u64, last: u64) -> Sequences {
    let mut part = sequences.clone();
    part.remove_range(..=after);
    if let Some(next) = last.checked_add(1) {
        part.remove_range(next..);
    }
    part
}
