//! Chooses the configuration and the position of each consumer. A position may repeat messages, but skips none.

use std::collections::{BTreeMap, BTreeSet};

use super::super::consumers::SaveReason;
use super::survey::Survey;
use crate::model::{Retention, RetentionPolicy, SequencePair, count, filter_subjects};
use crate::{Consumer, ConsumerState};

#[derive(Default)]
pub(super) struct Consumers {
    pub(super) all: Vec<Consumer>,
    /// The highest sequence that a consumer on a disk has received.
    pub(super) reached: u64,
    pub(super) missing: Vec<String>,
    pub(super) notes: Vec<String>,
    pub(super) lost: BTreeSet<String>,
    pub(super) lost_positions: BTreeSet<String>,
}

/// What the sources have of one consumer.
#[derive(Default)]
struct Copies {
    /// The newest intact configuration.
    config: Option<Consumer>,
    /// The states on disks. Their files have no checksum.
    stored: Vec<ConsumerState>,
    /// The state in the newest backup.
    saved: Option<ConsumerState>,
    is_on_disk: bool,
    /// Whether a source with damage has it. Servers 2.10 write no state before the first delivery.
    may_have_lost_state: bool,
}

impl Consumers {
    /// `surveys` has the newest source first.
    pub(super) fn of(surveys: &[&Survey]) -> Self {
        let mut copies: BTreeMap<String, Copies> = BTreeMap::new();
        for survey in surveys {
            add_source(survey, &mut copies);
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
            (consumers.missing).extend((unknown > 0).then(|| {
                format!(
                    "{} of unknown name can't be found",
                    count(unknown, "consumer")
                )
            }));
        }
        let has_sound_disk = surveys
            .iter()
            .any(|one| one.source.is_store && !one.is_damaged());
        for (name, copies) in copies {
            if has_sound_disk && !copies.is_on_disk && copies.config.is_some() {
                consumers.notes.push(format!(
                    "only a backup has consumer {name}; it may have been deleted since"
                ));
            }
            consumers.add(&name, copies);
        }
        consumers
    }

    fn add(&mut self, name: &str, copies: Copies) {
        let received = copies
            .stored
            .iter()
            .filter(|state| state.delivered.consumer > 0);
        let received = received.map(|state| {
            state
                .pending
                .keys()
                .copied()
                .fold(state.ack_floor.stream, u64::max)
        });
        self.reached = received.fold(self.reached, u64::max);
        let Some(mut consumer) = copies.config else {
            self.lost.insert(name.to_owned());
            return self
                .missing
                .push(format!("consumer {name} is lost; create it again"));
        };
        let lowest = copies
            .stored
            .into_iter()
            .min_by_key(|state| state.ack_floor.stream);
        if let Some(state) = lowest {
            consumer.state = state;
            // Without any position, servers would choose the start of such a consumer again.
            if consumer.state.ack_floor.stream > 0 || !consumer.starts_at_end() {
                consumer.resume_at_ack_floor();
            }
        } else if let Some(state) = copies.saved {
            consumer.state = state;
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
            if copies.may_have_lost_state {
                self.lost_positions.insert(name.to_owned());
                self.missing.push(format!(
                    "the position of consumer {name} is lost, so it starts at the first message"
                ));
            } else {
                self.notes.push(format!(
                    "consumer {name} has no stored position, so it starts at the first message"
                ));
            }
        }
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
            _ if !self.missing.is_empty() => 0,
            RetentionPolicy::WorkQueue if self.all.iter().any(takes_all) => {
                floors.min().unwrap_or(0)
            }
            RetentionPolicy::Interest => floors.min().unwrap_or(0),
            RetentionPolicy::Limits | RetentionPolicy::WorkQueue => 0,
        }
    }
}

fn add_source(survey: &Survey, all: &mut BTreeMap<String, Copies>) {
    let backup = &survey.source.backup;
    for saved in &backup.saved_consumers {
        let is_archived = survey.consumers.iter().any(|one| one.name == saved.name)
            && !survey.lost_states.contains(&saved.name);
        let consumer = saved.to_consumer(u64::MAX);
        if (saved.reason == SaveReason::Advanced || !is_archived) && !consumer.is_short_lived() {
            let copies = all.entry(saved.name.clone()).or_default();
            copies.saved.get_or_insert_with(|| consumer.state.clone());
            copies.config.get_or_insert(consumer);
        }
    }
    for consumer in &survey.consumers {
        let copies = all.entry(consumer.name.clone()).or_default();
        copies.is_on_disk |= survey.source.is_store;
        copies.may_have_lost_state |=
            survey.is_damaged() || survey.source.earlier.is_some() || !consumer.check().is_empty();
        if !survey.lost_configs.contains(&consumer.name) {
            copies.config.get_or_insert_with(|| consumer.clone());
        }
        if survey.lost_states.contains(&consumer.name) || !consumer.check().is_empty() {
            continue;
        }
        // An emptied file looks like that of a new consumer, which would skip to the end.
        let is_emptied = consumer.starts_at_end()
            && consumer.state == ConsumerState::default()
            && survey.is_damaged();
        if !survey.source.is_store {
            copies.saved.get_or_insert_with(|| consumer.state.clone());
        } else if !is_emptied {
            copies.stored.push(consumer.state.clone());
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
        all.entry(name.clone()).or_default();
    }
}
