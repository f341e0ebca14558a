//! Adapts the consumers through which copies read a restored queue, so that the copies neither stall nor discard messages.

use serde_json::Value;

use crate::backup::plan::deliver_subjects::unused_subject;
use crate::backup::plan::restore_plan::RestorePlan;
use crate::links::{Reader, describe_lagging_consumer};
use lifeboat_client::internal::serves_source;
use lifeboat_model::internal::finding::topics;

impl RestorePlan {
    /// Describes the restored stream as the copy of a queue.
    pub(super) fn reader_at(&self, account: Option<String>, position: u64) -> Reader {
        Reader {
            account,
            stream: self.stream.clone(),
            position,
        }
    }

    /// Makes each source connect again, as it would after its own restart. Its consumer keeps the messages until then.
    ///
    /// A source that has stayed up counts the deliveries of its consumer. If it has had 30, and the restored consumer counts
    /// from 1, the source discards 30 new messages and then acknowledges them (measured on 2.15.1). The source can be in a domain
    /// that the plan does not see, so all such consumers get a subject without a subscriber.
    pub fn detach_sources(&mut self) {
        let mut has_changed = false;
        for consumer in self
            .consumers
            .iter_mut()
            .filter(|consumer| serves_source(&consumer.config))
        {
            let unused = Value::from(unused_subject(&self.stream, &consumer.name));
            consumer
                .config
                .insert(String::from("deliver_subject"), unused);
            has_changed = true;
        }
        if has_changed {
            self.rewrite_for_consumers();
        }
    }

    /// Moves the consumer of a copy to the position of that, if it is too far behind. The copy has to fit the backup.
    pub(crate) fn advance_consumer_of(&mut self, reader: &Reader) {
        let is_sent = self.sends_messages() && reader.position <= self.last_sequence;
        let own = self.consumers.iter_mut();
        let own = Vec::from_iter(own.filter(|one| is_sent && reader.uses(&one.config)));
        // Each of several sources with one upstream has its own position.
        let is_alone = own.len() == 1;
        let mut all = own.into_iter();
        let Some(consumer) =
            all.find(|one| reader.is_far_ahead(&one.config, one.state.ack_floor.stream))
        else {
            return;
        };
        if !is_alone {
            let stall = describe_lagging_consumer(
                &reader.stream,
                &self.stream,
                &consumer.name,
                reader.next(),
            );
            return self.add_harm(Some(stall));
        }
        consumer.state.ack_floor.stream = reader.position;
        consumer.resume_at_ack_floor();
        let text = format!(
            "consumer {} continues after sequence {}, because stream {} has the messages up to there",
            consumer.name, reader.position, reader.stream
        );
        if self.is_on_standalone && self.settings().is_work_queue() {
            let text = format!("{text}; the work queue can keep those until you purge them");
            self.findings.add(topics::COPIED_JOBS, text);
        } else {
            self.findings.add(topics::RESUMPTION, text);
        }
        self.rewrite_for_consumers();
    }
}
