//! Keeps a push consumer that newer servers reject from failing the restore of its whole stream.
//!
//! The consumer gets an unused deliver subject. So it keeps its position, and an interest stream keeps its messages.

use semver::Version;
use serde_json::Value;

use super::restore_plan::RestorePlan;
use super::target_account::TargetAccount;
use lifeboat_archive::internal::Consumer;
use lifeboat_model::internal::finding::topics;

const FIELD: &str = "deliver_subject";
const RESERVED_PREFIX: &str = "$JS.EVENT.";

/// 2.15.3 rejects the prefix, and 2.14.6 and 2.15.1 accept it (measured). Later patches of both series share their fixes.
fn may_reject(server: &Version) -> bool {
    let last_accepting = match server.minor {
        14 => Version::new(2, 14, 6),
        _ => Version::new(2, 15, 1),
    };
    *server > last_accepting
}

fn reserved_subject(consumer: &Consumer) -> Option<&str> {
    let subject = consumer.config.get(FIELD)?.as_str()?;
    subject.starts_with(RESERVED_PREFIX).then_some(subject)
}

/// Returns a deliver subject to which no client subscribes.
pub(super) fn unused_subject(stream: &str, consumer: &str) -> String {
    format!("_lifeboat.undelivered.{stream}.{consumer}")
}

impl RestorePlan {
    pub(super) async fn replace_reserved_deliver_subjects(&mut self, target: &TargetAccount) {
        if self.consumers.iter().find_map(reserved_subject).is_none() {
            return;
        }
        let Some(server) = target.version(&self.config).await.filter(may_reject) else {
            return;
        };
        for consumer in &mut self.consumers {
            let Some(subject) = reserved_subject(consumer) else {
                continue;
            };
            let unused = unused_subject(&self.stream, &consumer.name);
            self.findings.add(topics::CHANGED_CONSUMER, format!(
                "consumer {} delivers to {unused}, because nats-server {server} can reject {subject}; give it a \
                 {FIELD} outside {RESERVED_PREFIX}>",
                consumer.name
            ));
            consumer
                .config
                .insert(FIELD.to_owned(), Value::from(unused));
        }
        self.rewrite_for_consumers();
    }
}
