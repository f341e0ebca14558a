//! Compares running consumers with their positions in a backup.

use serde_json::Value;

use super::holdings::Holdings;
use crate::continuity::{counts_of, is_same_consumer, sight_consumer};
use lifeboat_client::internal::{ConsumerInfo, CreationTimes, StreamInfo, is_lasting};
use lifeboat_model::internal::accident::Damage;
use lifeboat_model::internal::continuity::{LostPosition, SavedPosition, find_lost_position};
use lifeboat_model::internal::{SequencePair, parse_time_ns};

/// A running stream, and which creation times of its consumers are evidence.
#[derive(Clone, Copy)]
pub(crate) struct ConsumerSite<'a> {
    pub(crate) stream: &'a StreamInfo,
    pub(crate) true_times: CreationTimes,
    /// What an open incident has recorded since the backup.
    pub(crate) damages: &'a [Damage],
}

impl<'a> ConsumerSite<'a> {
    /// Returns a site at which only positions are evidence.
    pub(crate) fn of(stream: &'a StreamInfo) -> Self {
        Self {
            stream,
            true_times: CreationTimes::Unknown,
            damages: &[],
        }
    }

    /// An incident has already established that a consumer was replaced, so its creation time needs no further proof.
    pub(crate) fn of_incident(stream: &'a StreamInfo, damages: &'a [Damage]) -> Self {
        Self {
            stream,
            true_times: CreationTimes::All,
            damages,
        }
    }
}

pub(crate) struct PositionLoss {
    pub(crate) kind: LostPosition,
    /// The sequence up to which the consumer had acknowledged.
    pub(crate) ack_floor: u64,
    pub(crate) damage: Damage,
}

impl Holdings {
    /// Returns the creation time of a consumer that is younger than its namesake in this backup.
    pub(crate) fn find_later_creation(&self, now: &ConsumerInfo) -> Option<i64> {
        let created_ns = parse_time_ns(now.created.as_deref()?)?;
        let saved_ns = self.worker(&now.name).and_then(|worker| worker.created_ns);
        let is_later = self.read_at_ns < Some(created_ns) && saved_ns != Some(created_ns);
        (is_later && self.has_consumer(&now.name)).then_some(created_ns)
    }

    /// Finds out whether a consumer has started again, so that it repeats or skips messages.
    pub(crate) fn find_lost_position(
        &self,
        now: &ConsumerInfo,
        site: ConsumerSite<'_>,
    ) -> Option<PositionLoss> {
        let current = sight_consumer(now, site.stream)?;
        let position = self.position(&now.name);
        let (acks, floor, delivered) = position.unwrap_or_default();
        let created_ns = self.find_later_creation(now);
        let was_set_back = site.damages.iter().any(|damage| {
            matches!(damage, Damage::ConsumerSetBack { consumer } if is_same_consumer(consumer, &now.name))
        });
        let saved = SavedPosition {
            ack_floor: SequencePair {
                consumer: acks,
                stream: floor,
            },
            delivered,
            is_known: position.is_some() || created_ns.is_some(),
            is_replaced: was_set_back
                || created_ns.is_some_and(|created_ns| site.true_times.include(created_ns)),
        };
        let kind = find_lost_position(saved, current, &counts_of(&site.stream.state))?;
        let consumer = now.name.clone();
        Some(PositionLoss {
            kind,
            ack_floor: floor,
            damage: match created_ns {
                Some(_) => Damage::ConsumerRecreated { consumer },
                None => Damage::ConsumerSetBack { consumer },
            },
        })
    }

    /// Whether `restore consumer` has put a consumer at its saved position. Before nats-server 2.14, it creates the consumer with
    /// that start. Later servers move it, and count its deliveries from there.
    pub(crate) fn is_restored(&self, now: &ConsumerInfo) -> bool {
        let start = now.config.get("opt_start_seq").and_then(Value::as_u64);
        let counted_from = now.delivered.stream.checked_sub(now.delivered.consumer);
        self.position(&now.name).is_some_and(|(acks, floor, _)| {
            acks > 0 && (start == floor.checked_add(1) || counted_from == Some(floor))
        })
    }

    /// Returns what has happened to the consumers since the `earlier` point. While a consumer is behind, the next points keep its
    /// earlier position, so that it can be restored.
    pub(super) fn follow_positions(
        &mut self,
        earlier: &Self,
        consumers: &[ConsumerInfo],
        site: ConsumerSite<'_>,
    ) -> Vec<Damage> {
        let mut damages = Vec::new();
        for consumer in consumers.iter().filter(|info| is_lasting(&info.config)) {
            let Some(loss) = earlier.find_lost_position(consumer, site) else {
                continue;
            };
            if loss.kind != LostPosition::HasRepeated {
                self.keep_position_of(earlier, &consumer.name);
            }
            if !earlier.has_kept_position(&consumer.name) {
                damages.push(loss.damage);
            }
        }
        damages
    }

    /// Whether the position of a consumer is that of an earlier point.
    fn has_kept_position(&self, name: &str) -> bool {
        let (acks, floor, delivered) = self.position(name).unwrap_or_default();
        self.worker(name).is_some_and(|worker| {
            worker.sequence != delivered || (floor > 0 && worker.deliveries < acks)
        })
    }
}
