//! Chooses the configuration and the position of each consumer. A position may repeat messages, but skips none.
//!
//! A consumer continues at its lowest ack floor on the newest disks. Consumer files have no checksum, so if only one
//! disk is that new, the next disk counts too: floors of 90 and 80 give 80. A newer backup takes precedence over the
//! disks. Without any position, the consumer starts at the first message.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::super::consumers::{SaveReason, SavedConsumer};
use super::retired::{Candidate, find_retired};
use super::survey::Survey;
use crate::{Consumer, ConsumerState};
use lifeboat_model::internal::config::ConsumerConfig;
use lifeboat_model::internal::finding::{Findings, Kind, topics};
use lifeboat_model::internal::{Retention, RetentionPolicy, SequencePair, count, filter_subjects};

#[derive(Default)]
pub(super) struct Consumers {
    pub(super) all: Vec<Consumer>,
    /// How far those were that are set back. A restore counts the repeated deliveries by them.
    pub(super) reports: Vec<SavedConsumer>,
    /// The highest sequence that a consumer on a disk has received.
    pub(super) reached: u64,
    pub(super) findings: Findings,
    pub(super) lost: BTreeSet<String>,
    pub(super) lost_positions: BTreeSet<String>,
}

/// What the sources have of one consumer.
#[derive(Default)]
struct Copies {
    /// The newest intact configuration.
    config: Option<Consumer>,
    /// The states on disks, each after the last sequence of its disk. Their files have no checksum.
    stored: Vec<(u64, ConsumerState)>,
    /// The state in the newest backup, after its last sequence.
    saved: Option<(u64, ConsumerState)>,
    /// How far the consumer was, if that backup has set it back.
    report: Option<SavedConsumer>,
    /// The numbers of the sources that have it, and of those that have its state.
    holders: BTreeSet<usize>,
    with_state: BTreeSet<usize>,
    /// Whether a source with damage has it. Servers 2.10 write no state before the first delivery.
    may_have_lost_state: bool,
    /// Whether a source has its state in a later format.
    has_unread_state: bool,
}

impl Consumers {
    /// `surveys` has the newest source first.
    pub(super) fn of(surveys: &[&Survey], stream: &Map<String, Value>) -> Self {
        let mut copies: BTreeMap<String, Copies> = BTreeMap::new();
        for (number, survey) in surveys.iter().enumerate() {
            add_source(number, survey, &mut copies);
        }
        let mut consumers = Self::default();
        // The counts of backups also include ephemeral consumers.
        if surveys
            .iter()
            .all(|survey| survey.is_damaged() && survey.source.backup.manifest.is_none())
        {
            let states = surveys
                .iter()
                .filter_map(|one| one.state.clone().or_else(|| one.source.backup.state()));
            let counted = states.map(|state| state.consumer_count).max().unwrap_or(0);
            let unknown = counted.saturating_sub(copies.len() as u64);
            consumers.findings.add_all(
                topics::NOT_SALVAGED,
                (unknown > 0).then(|| {
                    format!(
                        "{} of unknown name can't be found",
                        count(unknown, "consumer")
                    )
                }),
            );
        }
        let last = surveys.first().map_or(0, |newest| newest.last);
        let candidates = copies.values().filter_map(|copies| {
            Some(Candidate {
                consumer: copies.config.as_ref()?,
                holders: &copies.holders,
            })
        });
        let retired = find_retired(candidates.collect(), surveys, stream);
        for (name, copies) in &copies {
            let Some(retirement) = retired.get(name.as_str()) else {
                consumers
                    .findings
                    .add_all(topics::SALVAGE_REMARK, copies.describe_absence(surveys));
                consumers.add(name, copies, last);
                continue;
            };
            let is_lasting = !copies.config.as_ref().is_some_and(Consumer::is_short_lived);
            if let Some(holder) = copies.holders.first().filter(|_| is_lasting) {
                let holder = &surveys[*holder].source.path;
                consumers
                    .findings
                    .add(topics::SALVAGE_REMARK, retirement.describe(name, holder));
            }
        }
        consumers
    }

    /// `last` is the last sequence of the newest source.
    fn add(&mut self, name: &str, copies: &Copies, last: u64) {
        let received = (copies.stored.iter().map(|(_, state)| state))
            .filter(|state| state.delivered.consumer > 0);
        let received = received.map(|state| {
            state
                .pending
                .keys()
                .copied()
                .fold(state.ack_floor.stream, u64::max)
        });
        self.reached = received.fold(self.reached, u64::max);
        let Some(mut consumer) = copies.config.clone() else {
            self.lost.insert(name.to_owned());
            return self.findings.add(
                topics::NOT_SALVAGED,
                format!("consumer {name} is lost; create it again"),
            );
        };
        let chosen = copies.choose_state();
        // An emptied file looks like that of a new consumer, which could skip to the end.
        if let Some((state, is_stored)) =
            chosen.filter(|(own, is_stored)| !is_stored || **own != ConsumerState::default())
        {
            consumer.state = state.clone();
            // Without any position, servers would choose the start of such a consumer again.
            if is_stored && (state.ack_floor.stream > 0 || !consumer.starts_at_end()) {
                consumer.resume_at_ack_floor();
                // Servers keep a dead letter only for its entry.
                let passed = state.redelivered.range(..=state.ack_floor.stream);
                consumer.state.redelivered.extend(passed);
            }
        } else if consumer.is_short_lived() {
            return;
        } else {
            let start = SequencePair {
                consumer: u64::from(consumer.starts_at_end()),
                stream: 0,
            };
            consumer.state = ConsumerState {
                delivered: start,
                ack_floor: start,
                ..ConsumerState::default()
            };
            if (copies.may_have_lost_state || copies.has_unread_state) && chosen.is_none() {
                self.lost_positions.insert(name.to_owned());
                let fate = if copies.has_unread_state {
                    "has an unsupported format"
                } else {
                    "is lost"
                };
                self.findings.add(
                    topics::NOT_SALVAGED,
                    format!(
                        "the position of consumer {name} {fate}, so it starts at the first message"
                    ),
                );
            } else if last > 0 {
                self.findings.add(
                    topics::SALVAGE_REMARK,
                    format!(
                        "consumer {name} has no stored position, so it starts at the first message"
                    ),
                );
            }
        }
        self.reports.extend(copies.furthest(&consumer, last));
        self.all.push(consumer);
    }

    /// Returns the sequence up to which a stream has removed all messages, because its consumers acknowledged them.
    pub(super) fn completed(&self, retention: &Retention) -> u64 {
        let floors = self
            .all
            .iter()
            .map(|consumer| consumer.state.ack_floor.stream);
        let takes_all = |consumer: &Consumer| filter_subjects(&consumer.config).all(str::is_empty);
        match retention.policy {
            // An ack floor also passes a message that has reached `max_deliver`.
            _ if self.findings.has(Kind::Incomplete)
                || self.all.iter().any(|one| one.max_deliver().is_some()) =>
            {
                0
            }
            RetentionPolicy::WorkQueue if self.all.iter().any(takes_all) => {
                floors.min().unwrap_or(0)
            }
            RetentionPolicy::Interest => floors.min().unwrap_or(0),
            RetentionPolicy::Limits | RetentionPolicy::WorkQueue => 0,
        }
    }
}

impl Copies {
    /// Returns the state from which it resumes, and whether that is from a disk.
    fn choose_state(&self) -> Option<(&ConsumerState, bool)> {
        let last = self.stored.iter().map(|(last, _)| *last).max();
        if let Some((_, state)) = self.saved.as_ref().filter(|(own, _)| Some(*own) > last) {
            return Some((state, false));
        }
        let (newest, older): (Vec<_>, Vec<_>) =
            self.stored.iter().partition(|(own, _)| Some(*own) == last);
        let floor = |one: &&(u64, ConsumerState)| one.1.ack_floor.stream;
        // A second disk has to confirm a position.
        let second = older
            .into_iter()
            .max_by_key(floor)
            .filter(|_| newest.len() == 1);
        let lowest = newest.into_iter().chain(second).min_by_key(floor);
        lowest.map(|(_, state)| (state, true))
    }

    /// Returns how far the consumer was, if that is beyond the state with which it is saved.
    fn furthest(&self, consumer: &Consumer, last: u64) -> Option<SavedConsumer> {
        let report = |delivered, ack_floor, pending: usize| SavedConsumer {
            name: consumer.name.clone(),
            reason: SaveReason::ResetToAckFloor,
            created: consumer.created.clone(),
            config: consumer.config.clone(),
            delivered,
            ack_floor,
            num_ack_pending: pending as u64,
        };
        let states = self.stored.iter().chain(&self.saved);
        let known = states.map(|(_, own)| report(own.delivered, own.ack_floor, own.pending.len()));
        // The newest source has lost its state, so it may have finished everything.
        let is_unknown =
            !self.with_state.is_empty() && self.holders.first() < self.with_state.first();
        let end = SequencePair {
            consumer: last,
            stream: last,
        };
        let all = known
            .chain(self.report.clone())
            .chain(is_unknown.then(|| report(end, end, 0)));
        let mut furthest = all.max_by_key(|one| (one.delivered.stream, one.ack_floor.stream))?;
        furthest.delivered.stream = furthest.delivered.stream.min(last);
        Some(furthest).filter(|one| one.delivered.stream > consumer.state.delivered.stream)
    }

    /// Describes that a source lacks the consumer, although it is not older than those that have it.
    fn describe_absence(&self, surveys: &[&Survey]) -> Option<String> {
        let consumer = self.config.as_ref().filter(|one| !one.is_short_lived())?;
        let holder = surveys.get(*self.holders.first()?)?;
        // Only one disk has a consumer with one replica.
        let is_local = holder.source.is_store
            && ConsumerConfig::of(&consumer.config).stated_replicas() == Some(1);
        let (_, other) = surveys.iter().enumerate().find(|(number, one)| {
            let is_peer =
                one.last == holder.last && one.source.is_store && !one.is_damaged() && !is_local;
            !self.holders.contains(number) && (one.age() > holder.age() || is_peer)
        })?;
        Some(format!(
            "consumer {} is from {}; {} lacks it, so it may have been deleted since",
            consumer.name,
            holder.source.path.display(),
            other.source.path.display()
        ))
    }
}

fn add_source(number: usize, survey: &Survey, all: &mut BTreeMap<String, Copies>) {
    let backup = &survey.source.backup;
    for saved in &backup.saved_consumers {
        let is_archived = survey.consumers.iter().any(|one| one.name == saved.name)
            && !survey.lost_states.contains(&saved.name);
        let consumer = saved.to_consumer(u64::MAX);
        if consumer.is_short_lived() {
            continue;
        }
        let copies = all.entry(saved.name.clone()).or_default();
        let reason = SaveReason::ResetToAckFloor;
        copies.report.get_or_insert_with(|| SavedConsumer {
            reason,
            ..saved.clone()
        });
        copies.holders.insert(number);
        if saved.reason == SaveReason::Advanced || !is_archived {
            copies.with_state.insert(number);
            copies
                .saved
                .get_or_insert_with(|| (survey.last, consumer.state.clone()));
            copies.config.get_or_insert(consumer);
        }
    }
    for consumer in &survey.consumers {
        let copies = all.entry(consumer.name.clone()).or_default();
        copies.holders.insert(number);
        copies.may_have_lost_state |=
            survey.is_damaged() || survey.source.earlier.is_some() || !consumer.check().is_empty();
        copies.has_unread_state |= survey.unread_states.contains(&consumer.name);
        if !survey.lost_configs.contains(&consumer.name) {
            copies.config.get_or_insert_with(|| consumer.clone());
        }
        let is_emptied = survey.source.is_store
            && consumer.starts_at_end()
            && consumer.state == ConsumerState::default()
            && survey.is_damaged();
        if survey.lost_states.contains(&consumer.name) || !consumer.check().is_empty() || is_emptied
        {
            continue;
        }
        copies.with_state.insert(number);
        let state = (survey.last, consumer.state.clone());
        match survey.source.is_store {
            true => copies.stored.push(state),
            false => copies.saved = copies.saved.take().or(Some(state)),
        }
    }
    let sealed = backup.manifest.iter().flat_map(|manifest| {
        let archived = manifest
            .consumers
            .iter()
            .map(|position| &position.name)
            .filter(|_| survey.is_damaged());
        archived.chain(&manifest.missing_consumers)
    });
    for name in sealed
        .chain(&survey.lost_configs)
        .chain(&survey.lost_states)
    {
        all.entry(name.clone()).or_default().holders.insert(number);
    }
}
