//! The steps that bring consumers back to their positions in a backup.

use super::draft::Draft;
use super::result::{Action, Step};
use super::situation::LostConsumer;
use super::task::Invocation;
use crate::copies::StreamKey;
use crate::jetstream::option_words;

impl Draft<'_> {
    pub(super) fn restore_consumers(&mut self, keys: &[StreamKey]) {
        for key in keys {
            for consumer in self.situation.lost_consumers(key) {
                self.steps.push(self.restore_consumer(key, consumer));
            }
        }
    }

    fn restore_consumer(&self, key: &StreamKey, consumer: LostConsumer<'_>) -> Step {
        let label = self.situation.label(key);
        let mut words = self.source_words(key, consumer.backup);
        words.insert(1, consumer.name.to_owned());
        let text = match consumer.ack_floor {
            // A later point has the position at which the consumer has started again.
            Some(ack_floor) => {
                let next = ack_floor.saturating_add(1).to_string();
                words.extend(option_words("--if-exists", "replace"));
                words.extend(option_words("--sequence", &next));
                format!(
                    "Move consumer {label}/{} to sequence {next}. Before nats-server 2.14, that deletes it and creates it again, so stop its clients first.",
                    consumer.name
                )
            }
            None => format!(
                "Create consumer {label}/{} again, at its position in the backup.",
                consumer.name
            ),
        };
        let step = Step {
            destructive: consumer.ack_floor.is_some(),
            streams: vec![label],
            ..Step::new(Action::MoveConsumer, text)
        };
        self.in_account(
            step,
            &key.account,
            Invocation::new(&["restore", "consumer"], &words),
        )
    }
}
