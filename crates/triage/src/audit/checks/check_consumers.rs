//! Checks the consumers of a stream.

use crate::audit::facts::StreamFacts;
use lifeboat_client::internal::ConsumerInfo;
use lifeboat_engine::internal::links::Lead;
use lifeboat_model::internal::config::{ConsumerConfig, RetentionPolicy};
use lifeboat_model::internal::finding::{Finding, Severity, topics};

pub(crate) fn check(stream: &StreamFacts, findings: &mut Vec<Finding>) {
    for name in &stream.unresponsive_consumers {
        let detail = String::from("no response from the consumer, so its position is unknown");
        let finding = Finding::rated(Severity::Warning, topics::CONSUMER_UNREACHABLE, detail);
        findings.push(finding.of_stream(&stream.name).of_consumer(name));
    }
    for consumer in &stream.consumers {
        let finding = check_replicas(stream, consumer);
        findings.extend(finding.map(|finding| finding.of_consumer(&consumer.name)));
    }
    let last = stream.info.as_ref().map_or(0, |info| info.state.last_seq);
    for (consumer, position) in stream.consumers_ahead() {
        let harm = Lead::of(position, last)
            .map(Lead::describe)
            .unwrap_or_default();
        let retention = stream.info.as_ref().map(|info| info.settings().retention());
        let remedy = match retention.unwrap_or_default() {
            RetentionPolicy::WorkQueue => String::from("delete the consumer and create it again"),
            RetentionPolicy::Interest => String::from(
                "create another consumer before you delete it, because the stream drops the jobs that none waits for",
            ),
            RetentionPolicy::Limits => format!(
                "delete the consumer and create it again at the first message that was published since the stream went back, or if there is none, with opt_start_seq {}",
                last.min(consumer.ack_floor.stream) + 1
            ),
        };
        let detail = format!(
            "its position is sequence {position}, but its stream ends at {last}, so {harm}; {remedy}"
        );
        let finding = Finding::rated(Severity::Warning, topics::CONSUMER_AHEAD, detail);
        let finding = finding.of_stream(&stream.name);
        findings.push(finding.of_consumer(&consumer.name));
    }
}

/// Checks whether the position of a consumer would be lost with one server.
fn check_replicas(stream: &StreamFacts, consumer: &ConsumerInfo) -> Option<Finding> {
    let node = consumer.leader().or_else(|| stream.node());
    let place = node.unwrap_or("an unknown node");
    let is_single = is_single(stream, consumer);
    let position = format!(
        "acknowledged up to sequence {} of {}, {} more pending",
        consumer.ack_floor.stream,
        stream.info.as_ref()?.state.last_seq,
        consumer.num_ack_pending
    );
    // A consumer of a memory stream is lost with its stream.
    let in_memory = consumer.config.get("mem_storage");
    let is_in_memory = in_memory.is_some_and(|value| value == true) && !stream.is_in_memory();
    let (severity, topic, detail) = if is_in_memory && is_single {
        let detail = format!(
            "its position is only in the memory of {place}: lost when its server stops; {position}"
        );
        (Severity::Warning, topics::MEMORY_CONSUMER, detail)
    } else if is_in_memory {
        let detail =
            format!("its position is stored in memory: lost when all its servers stop; {position}");
        (Severity::Note, topics::MEMORY_CONSUMER, detail)
    } else if is_single && stream.replicas()? > 1 {
        let detail = format!(
            "its position is only on {place}, while its stream has more replicas: lost with that \
             disk; {position}"
        );
        (Severity::Warning, topics::R1_CONSUMER, detail)
    } else {
        return None;
    };
    let finding = Finding::rated(severity, topic, detail);
    Some(finding.of_stream(&stream.name).on_node(node))
}

/// Whether it has only one replica: by its configuration, or because its Raft group has no other member.
fn is_single(stream: &StreamFacts, consumer: &ConsumerInfo) -> bool {
    let configured = ConsumerConfig::of(&consumer.config).stated_replicas();
    let group = consumer.cluster.as_ref();
    let is_alone = group.is_none_or(|group| group.replicas.is_empty());
    configured == Some(1)
        || stream.replicas() == Some(1)
        || (is_alone && !stream.followers().is_empty())
}
