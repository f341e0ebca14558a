//! Turns the reports of servers into sightings.

use serde_json::{Map, Value, json};
use time::OffsetDateTime;

use crate::copies::StreamKey;
use crate::jetstream::{
    ConsumerInfo, ConsumerList, DATES_RESTORES_SINCE, RESETS_CONSUMERS_SINCE, StreamInfo,
    StreamState, reader_of, receives_all,
};
use lifeboat_archive::internal::model::continuity::{
    Counts, CurrentPosition, Mark, Rules, Sighting, Worker,
};
use lifeboat_archive::internal::model::{Retention, filter_subjects, parse_time_ns, starts_at_end};
use lifeboat_archive::internal::offline::sha256;

pub(crate) fn own_time_ns() -> Option<i64> {
    OffsetDateTime::now_utc()
        .unix_timestamp_nanos()
        .try_into()
        .ok()
}

/// Returns the digest that stands for the name of a consumer. Points store it, so it must not change.
pub(crate) fn concealed(name: &str) -> String {
    if name.starts_with('*') {
        return name.to_owned();
    }
    format!("*{}", &sha256(name.as_bytes())[..12])
}

/// Points store the digest, so it must not change.
pub(crate) fn digest_of_limits(config: &Map<String, Value>) -> String {
    let limits = json!(Retention::from_config(config));
    sha256(limits.to_string().as_bytes())[..12].to_owned()
}

pub(crate) fn rules_of(info: &StreamInfo) -> Rules {
    info.config
        .as_object()
        .map(Rules::from_config)
        .unwrap_or_default()
}

pub(crate) fn first_time_ns(info: &StreamInfo) -> Option<i64> {
    info.state.first_ts?.unix_timestamp_nanos().try_into().ok()
}

/// A server outside a cluster can report itself as the leader, but names no cluster.
fn moves_creation_time(info: &StreamInfo) -> bool {
    let cluster = info.cluster.as_ref().and_then(|group| group.name.as_ref());
    cluster.is_none_or(String::is_empty) && info.reported_version() < Some(DATES_RESTORES_SINCE)
}

/// Describes a stream by its state alone.
pub(crate) fn sight_stream(info: &StreamInfo, max_payload: u64) -> Sighting {
    let state = info.state;
    let first_time_ns = first_time_ns(info).filter(|time_ns| state.messages > 0 && *time_ns > 0);
    Sighting {
        created_ns: info.created.as_deref().and_then(parse_time_ns),
        read_at_ns: own_time_ns(),
        rules: Rules {
            max_payload,
            moves_creation_time: moves_creation_time(info),
            ..rules_of(info)
        },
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
pub(crate) fn sight_consumer(info: &ConsumerInfo) -> Option<CurrentPosition> {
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
    })
}

pub(crate) fn workers_of(consumers: &ConsumerList) -> Vec<Worker> {
    let responding = consumers.infos.iter().map(|info| Worker {
        id: Some(concealed(&info.name)),
        created_ns: info.created.as_deref().and_then(parse_time_ns),
        sequence: info.delivered.stream,
        deliveries: info.is_led().then_some(info.delivered.consumer),
        acknowledged: info.ack_floor.consumer,
        receives_all: receives_all(&info.config),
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
