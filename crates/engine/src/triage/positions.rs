//! The steps that move consumers back to their positions in a backup.

use semver::Version;
use serde_json::{Value, json};

use super::draft::Draft;
use super::result::{Action, Step};
use crate::copies::StreamKey;
use crate::jetstream::ConsumerInfo;

const RESETS_SINCE: Version = Version::new(2, 14, 0);

impl Draft<'_> {
    pub(super) fn restore_positions(&mut self, keys: &[StreamKey]) {
        for key in keys {
            for (consumer, ack_floor) in self.situation.lost_positions(key) {
                self.move_consumer(key, consumer, ack_floor.saturating_add(1));
            }
        }
    }

    fn move_consumer(&mut self, key: &StreamKey, consumer: &ConsumerInfo, next: u64) {
        let label = format!("{}/{}", self.situation.label(key), consumer.name);
        let commands = self.commands;
        let subject = |call: &str| {
            commands.account_subject(&format!("CONSUMER.{call}.{}.{}", key.name, consumer.name))
        };
        let starts_at_first = consumer
            .config
            .get("deliver_policy")
            .is_none_or(|policy| policy == "all");
        if starts_at_first
            && self
                .situation
                .observed
                .last
                .has_replica_on(key, &RESETS_SINCE)
        {
            let text = format!("Move consumer {label} to sequence {next}.");
            return self.request(key, text, &subject("RESET"), &json!({ "seq": next }));
        }
        let text = format!(
            "Stop the clients of consumer {label}, and delete it, because its server can't move it."
        );
        self.request(key, text, &subject("DELETE"), &json!({}));
        let mut config = consumer.config.clone();
        config.remove("opt_start_time");
        config.insert(String::from("deliver_policy"), json!("by_start_sequence"));
        config.insert(String::from("opt_start_seq"), json!(next));
        let text = format!(
            "Create it again at sequence {next}. Its clients have to bind to it, because servers reject another start."
        );
        self.request(
            key,
            text,
            &subject("CREATE"),
            &json!({ "stream_name": key.name, "config": config }),
        );
    }

    fn request(&mut self, key: &StreamKey, text: String, subject: &str, body: &Value) {
        let mut step = Step::new(Action::MoveConsumer, text);
        // `nats request` exits with 0 after an error, and after a timeout.
        step.add_sentence("Continue only after a response without \"error\".");
        step.streams.push(self.situation.label(key));
        let words = ["nats", "request", subject, &body.to_string()];
        self.steps.push(self.in_account(step, &key.account, &words));
    }
}
