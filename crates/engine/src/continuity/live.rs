//! Turns the reports of servers into sightings.

use serde_json::{Map, Value, json};
use time::OffsetDateTime;

use crate::copies::StreamKey;
use lifeboat_archive::internal::offline::sha256;
use lifeboat_client::internal::{
    ConsumerInfo, ConsumerList, RESETS_CONSUMERS_SINCE, StreamInfo, StreamState, reader_of,
    receives_all,
};
use lifeboat_model::internal::continuity::{Counts, CurrentPosition, Mark, Sighting, Worker};
use lifeboat_model::internal::{
    RemovalRules, RetentionPolicy, filter_subjects, parse_time_ns, starts_at_end,
};

pub fn own_time_ns() -> Option<i64> {
    OffsetDateTime::now_utc()
        .unix_timestamp_nanos()
        .try_into()
        .ok()
}

/// Whether two names are of one consumer. An encrypted repository has only a digest of each name.
pub fn is_same_consumer(name: &str, other: &str) -> bool {
    concealed(name) == concealed(other)
}

/// Returns the digest that stands for the name of a consumer. Points store it, so it must not change.
pub fn concealed(name: &str) -> String {
    if name.starts_with('*') {
        return name.to_owned();
    }
    format!("*{}", &sha256(name.as_bytes())[..12])
}

/// Points store the digest, so it must not change.
pub(crate) fn digest_of_limits(config: &Map<String, Value>) -> String {
    let limits = json!(RemovalRules::of(config).limits);
    sha256(limits.to_string().as_bytes())[..12].to_owned()
}

pub fn first_time_ns(info: &StreamInfo) -> Option<i64> {
    info.state.first_ts?.unix_timestamp_nanos().try_into().ok()
}

/// Describes a stream by its state alone.
pub(crate) fn sight_stream(info: &StreamInfo, max_payload: u64) -> Sighting {
    let state = info.state;
    let first_time_ns = first_time_ns(info).filter(|time_ns| state.messages > 0 && *time_ns > 0);
    Sighting {
        created_ns: info.created.as_deref().and_then(parse_time_ns),
        read_at_ns: own_time_ns(),
        rules: RemovalRules::of(&info.config),
        max_payload: Some(max_payload),
        moves_creation_time: info.may_move_creation_times(),
        limits_digest: info.config.as_object().map(digest_of_limits),
        counts: Counts {
            first_time_ns,
            ..counts_of(&state)
        },
        marks: Vec::from_iter(first_time_ns.map(|time_ns| Mark::new(state.first_seq, time_ns))),
        allows_resets: info.reported_version() >= Some(RESETS_CONSUMERS_SINCE),
        ..Sighting::default()
    }
}

pub(crate) fn counts_of(state: &StreamState) -> Counts {
    Counts {
        messages: state.messages,
        first_sequence: state.first_seq,
        last_sequence: state.last_seq,
        bytes: Some(state.bytes),
        ..Counts::default()
    }
}

/// Returns nothing unless the leader of the consumer has sent the report.
pub(crate) fn sight_consumer(info: &ConsumerInfo, stream: &StreamInfo) -> Option<CurrentPosition> {
    let config = &info.config;
    info.is_led().then(|| CurrentPosition {
        delivered: info.delivered,
        pending: info.num_pending,
        receives_all: receives_all(config),
        is_unfiltered: filter_subjects(config).all(|filter| filter == ">")
            && config
                .get("deliver_policy")
                .is_some_and(|policy| policy != "last_per_subject"),
        starts_at_end: starts_at_end(config),
        removes_finished: stream.settings().retention() == RetentionPolicy::WorkQueue,
    })
}

/// Whether the filters of a consumer match all messages of its stream. Clients often repeat the stream's subjects as the filter.
fn covers_stream(consumer: &ConsumerInfo, stream: &StreamInfo) -> bool {
    let filters: Vec<_> = filter_subjects(&consumer.config)
        .filter(|filter| !filter.is_empty())
        .collect();
    let is_filter = |subject: &Value| filters.iter().any(|filter| subject == filter);
    let has_only_its_subjects =
        !stream.settings().is_copy() && stream.config["subject_transform"].is_null();
    let subjects = stream.config["subjects"].as_array();
    let skips_older = consumer
        .config
        .get("deliver_policy")
        .is_some_and(|policy| policy == "last_per_subject");
    !skips_older
        && (filters.iter().all(|filter| *filter == ">")
            || (has_only_its_subjects && subjects.is_some_and(|all| all.iter().all(is_filter))))
}

pub(crate) fn workers_of(consumers: &ConsumerList, stream: &StreamInfo) -> Vec<Worker> {
    let responding = consumers.infos.iter().map(|info| Worker {
        name: info.name.clone(),
        id: Some(concealed(&info.name)),
        created_ns: info.created.as_deref().and_then(parse_time_ns),
        sequence: info.delivered.stream,
        deliveries: info.is_led().then_some(info.delivered.consumer),
        acknowledged: info.ack_floor.consumer,
        covers_stream: covers_stream(info, stream),
        starts_at_first: info
            .config
            .get("deliver_policy")
            .is_none_or(|policy| policy == "all"),
        serves_copy: reader_of(&info.config).is_some(),
    });
    let silent = consumers.unresponsive.iter().map(|name| Worker {
        id: Some(concealed(name)),
        ..Worker::default()
    });
    responding.chain(silent).collect()
}

/// Returns the mirrors and sources that receive every job of a queue.
pub(crate) fn full_copies(consumers: &[ConsumerInfo]) -> Vec<StreamKey> {
    let unfiltered = consumers
        .iter()
        .filter(|consumer| receives_all(&consumer.config));
    let copies = unfiltered.filter_map(|consumer| reader_of(&consumer.config));
    copies
        .filter_map(|(stream, account)| Some(StreamKey::new(account?, stream)))
        .collect()
}
