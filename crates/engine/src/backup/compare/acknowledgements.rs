//! Finds the messages of a work queue or interest stream that the server may remove, because consumers have
//! acknowledged them. An ack floor alone is no evidence: it also passes messages that reached `max_deliver`, and
//! messages that the server has lost.

use std::collections::HashMap;

use lifeboat_archive::internal::{Consumer, Message};
use lifeboat_client::internal::ConsumerInfo;
use lifeboat_model::internal::{RetentionPolicy, SubjectTree, filter_patterns};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Acknowledged {
    No,
    /// The message was delivered. Servers do not report which messages wait for an acknowledgement.
    Unknown,
    Yes,
}

#[derive(Debug)]
pub(super) struct Acknowledgements {
    policy: RetentionPolicy,
    consumers: Vec<Position>,
    /// The indexes of the consumers, by their filters.
    receivers: SubjectTree<usize>,
}

#[derive(Debug)]
struct Position {
    /// The consumer as it was restored, with every message that waited for an acknowledgement or was given up.
    restored: Option<Consumer>,
    /// Whether it has delivered messages since the restore.
    has_delivered: bool,
    ack_floor: u64,
    delivered: u64,
    /// Whether messages currently wait for an acknowledgement.
    has_pending: bool,
}

impl Acknowledgements {
    /// Combines the consumers of a backup with their current state.
    pub(crate) fn of(
        policy: RetentionPolicy,
        restored: &[Consumer],
        current: &[ConsumerInfo],
    ) -> Self {
        let mut receivers = SubjectTree::default();
        for (index, info) in current.iter().enumerate() {
            for filter in filter_patterns(&info.config) {
                receivers.insert(&filter, index);
            }
        }
        let restored = restored.iter().map(|consumer| (&consumer.name, consumer));
        let restored: HashMap<_, _> = restored.collect();
        let positions = current.iter().map(|info| {
            let restored = restored.get(&info.name).copied();
            Position {
                restored: restored.cloned(),
                has_delivered: info.delivered.consumer > 0
                    && restored.is_none_or(|restored| {
                        // These count from zero again after a restore.
                        restored.is_in_memory()
                            || restored.is_sourcing()
                            || restored.state.delivered.consumer != info.delivered.consumer
                    }),
                ack_floor: info.ack_floor.stream,
                delivered: info.delivered.stream,
                has_pending: info.num_ack_pending > 0,
            }
        });
        Self {
            policy,
            consumers: positions.collect(),
            receivers,
        }
    }

    /// Whether every consumer that receives the message has acknowledged it, so that the server may remove it.
    pub(super) fn by_all(&self, message: &Message<'_>) -> Acknowledged {
        let receivers = self.receivers.matching(message.subject).into_iter();
        let receivers = receivers.map(|index| &self.consumers[*index]);
        let acknowledged = receivers.map(|consumer| consumer.has_acknowledged(message.sequence));
        match (self.policy, acknowledged.min()) {
            // Without a consumer, the stream kept the message for another stream that has it as a source.
            (RetentionPolicy::Limits, _) | (_, None) => Acknowledged::No,
            (RetentionPolicy::Interest | RetentionPolicy::WorkQueue, Some(least)) => least,
        }
    }
}

impl Position {
    fn has_acknowledged(&self, sequence: u64) -> Acknowledged {
        let mut was_delivered = false;
        if let Some(restored) = &self.restored {
            let was_pending = restored.state.pending.contains_key(&sequence);
            was_delivered = sequence <= restored.state.delivered.stream;
            match (restored.has_used_up_deliveries(sequence), was_pending) {
                (true, false) => return Acknowledged::No,
                // A client may still have acknowledged the last delivery.
                (true, true) => return Acknowledged::Unknown,
                (false, false) if was_delivered => return Acknowledged::Yes,
                (false, _) => {}
            }
        }
        if !was_delivered && !self.has_delivered {
            Acknowledged::No
        } else if sequence <= self.ack_floor {
            Acknowledged::Yes
        } else if sequence > self.delivered {
            Acknowledged::No
        } else if self.has_pending {
            Acknowledged::Unknown
        } else {
            Acknowledged::Yes
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn info(name: &str, filter: &str, floor: u64, delivered: u64, pending: u64) -> ConsumerInfo {
        serde_json::from_value(json!({
            "name": name,
            "config": { "filter_subject": filter },
            "ack_floor": { "consumer_seq": floor, "stream_seq": floor },
            "delivered": { "consumer_seq": delivered, "stream_seq": delivered },
            "num_ack_pending": pending,
        }))
        .unwrap()
    }

    fn message(sequence: u64) -> Message<'static> {
        Message {
            sequence,
            subject: b"a.b",
            headers: b"",
            payload: b"",
            time_ns: 0,
        }
    }

    /// A consumer for which messages 6 and 8 waited for an acknowledgement in the backup.
    fn restored(name: &str) -> Consumer {
        let state = json!({
            "delivered": { "consumer_seq": 9, "stream_seq": 9 },
            "ack_floor": { "consumer_seq": 5, "stream_seq": 5 },
            "pending": { "6": { "Sequence": 6, "Timestamp": 0 }, "8": { "Sequence": 8, "Timestamp": 0 } },
        });
        Consumer {
            name: name.to_owned(),
            config: serde_json::Map::<String, Value>::new(),
            created: None,
            state: serde_json::from_value(state).unwrap(),
        }
    }

    #[test]
    fn an_ack_floor_does_not_excuse_dead_letters_or_undelivered_messages() {
        let mut worker = restored("worker");
        let config = json!({ "ack_policy": "explicit", "max_deliver": 2 });
        worker.config = serde_json::from_value(config).unwrap();
        worker.state.redelivered.insert(3, 2);
        let mut current = info("worker", "", 20, 20, 0);
        current.delivered.consumer = worker.state.delivered.consumer;
        let queue = Acknowledgements::of(RetentionPolicy::WorkQueue, &[worker], &[current]);
        let acknowledged = [2, 3, 15].map(|sequence| queue.by_all(&message(sequence)));
        assert_eq!(
            acknowledged,
            [Acknowledged::Yes, Acknowledged::No, Acknowledged::No]
        );
    }

    #[test]
    fn requires_acknowledgements_of_all_consumers_that_receive_a_message() {
        let of = |policy, current: &[ConsumerInfo]| {
            Acknowledgements::of(policy, &[restored("slow")], current)
        };
        let slow = info("slow", "", 5, 9, 2);
        let fast = info("fast", "a.>", 20, 20, 0);
        let interest = of(RetentionPolicy::Interest, &[slow.clone(), fast.clone()]);
        let acknowledged = [5, 6, 7, 8, 10].map(|sequence| interest.by_all(&message(sequence)));
        let expected = [
            Acknowledged::Yes,
            Acknowledged::Unknown,
            Acknowledged::Yes,
            Acknowledged::Unknown,
            Acknowledged::No,
        ];
        assert_eq!(acknowledged, expected);
        // A consumer with another filter is ignored.
        let other = info("slow", "x.>", 5, 9, 2);
        let interest = of(RetentionPolicy::Interest, &[other.clone(), fast]);
        assert_eq!(interest.by_all(&message(10)), Acknowledged::Yes);
        let queue = of(RetentionPolicy::WorkQueue, &[other]);
        assert_eq!(queue.by_all(&message(1)), Acknowledged::No);
        let limits = of(RetentionPolicy::Limits, &[slow]);
        assert_eq!(limits.by_all(&message(1)), Acknowledged::No);
    }
}
