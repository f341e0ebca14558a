//! Chooses the repair of an archive by the way in which its stream loses messages. It makes no requests.
//!
//! Buckets, and streams with rollups or a limit per subject, get the current messages of each outdated subject. Queues
//! get their new jobs. Other streams get their newer messages if messages were deleted or reached their TTL, or if
//! limits have evicted all archived messages of a subject that still exists. With over 100,000 subjects, any eviction
//! counts.

use semver::Version;
use serde_json::{Map, Value};

use lifeboat_client::internal::{StreamInfo, StreamState};
use lifeboat_model::internal::RemovalRules;
use lifeboat_model::internal::config::StreamConfig;

/// Older servers can keep messages that are acknowledged during a snapshot.
const REMOVES_DURING_SNAPSHOTS_SINCE: Version = Version::new(2, 12, 3);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Method {
    /// Reads the newer messages of the subjects that the archive lacks.
    Keys,
    /// Reads all newer messages.
    Tail,
    /// The limits of a busy stream remove messages all the time. That alone is no reason to write its archive again.
    TailIfSubjectsLack,
}

/// Returns no method if the archive lacks nothing. It began with the state `earlier`, and ends at the sequence `archived`.
pub(super) fn choose_repair(
    config: &Map<String, Value>,
    earlier: &StreamState,
    archived: u64,
    now: &StreamInfo,
) -> Option<Method> {
    if now.state.last_seq <= archived {
        // Without newer messages, the archive has everything that the stream has now.
        None
    } else if is_queue(config) {
        may_have_finished_jobs(earlier, now).then_some(Method::Tail)
    } else if removals(earlier) == removals(&now.state) {
        None
    } else if RemovalRules::of(config).has_keys() {
        Some(Method::Keys)
    } else if is_explained_by_limits(config, earlier, &now.state) {
        Some(Method::TailIfSubjectsLack)
    } else {
        Some(Method::Tail)
    }
}

/// Whether the server removes the messages of a stream that consumers have acknowledged.
pub(crate) fn is_queue(config: &Map<String, Value>) -> bool {
    StreamConfig::of(config).is_queue()
}

/// Whether a consumer may have finished a job of this queue since it had the state `earlier`.
pub(crate) fn may_have_finished_jobs(earlier: &StreamState, now: &StreamInfo) -> bool {
    let version = now.reported_version();
    let is_shared = now.settings().is_interest() && now.state.consumer_count > 1;
    removals(earlier) != removals(&now.state)
        || is_shared
        || version.is_none_or(|version| version < REMOVES_DURING_SNAPSHOTS_SINCE)
}

/// Returns the number of messages that the stream has ever removed.
fn removals(state: &StreamState) -> u64 {
    state.last_seq.saturating_sub(state.messages)
}

/// Whether a stream has lost only its oldest messages between two states, as its limits demand.
fn is_explained_by_limits(
    config: &Map<String, Value>,
    earlier: &StreamState,
    now: &StreamState,
) -> bool {
    let gaps =
        |state: &StreamState| removals(state).saturating_sub(state.first_seq.saturating_sub(1));
    let retention = RemovalRules::of(config).limits;
    let removes_oldest = retention.evicts_messages() || retention.age_ns.is_some();
    removes_oldest && gaps(now) == gaps(earlier)
}

#[cfg(test)]
mod tests {
    use serde::Deserialize as _;
    use serde_json::json;

    use super::Method::{Keys, Tail, TailIfSubjectsLack};
    use super::*;

    /// The archive has the messages 1 to 10. A state is the number of messages, and the first and the last sequence.
    #[test]
    fn the_method_follows_from_how_messages_were_removed() {
        let state = |(messages, first, last): (u64, u64, u64)| json!({ "messages": messages, "bytes": 0, "first_seq": first, "last_seq": last });
        let queue = |version: &str| json!({ "retention": "workqueue", "allow_msg_ttl": {}, "metadata": { "_nats.ver": version } });
        let earlier = StreamState::deserialize(state((10, 1, 10))).unwrap();
        for (mut config, now, expected) in [
            (json!({}), (12, 1, 12), None),
            (json!({}), (9, 1, 10), None),
            (json!({}), (10, 3, 12), Some(Tail)),
            (
                json!({ "max_msgs": 10 }),
                (10, 3, 12),
                Some(TailIfSubjectsLack),
            ),
            (json!({ "max_msgs": 10 }), (10, 2, 12), Some(Tail)),
            (
                json!({ "max_msgs_per_subject": 1 }),
                (10, 1, 12),
                Some(Keys),
            ),
            (
                json!({ "allow_rollup_hdrs": true }),
                (10, 1, 12),
                Some(Keys),
            ),
            (queue("2.12.8"), (12, 1, 12), None),
            (queue("2.12.8"), (10, 3, 12), Some(Tail)),
            (queue("2.11.11"), (12, 1, 12), Some(Tail)),
        ] {
            config["name"] = json!("S");
            let info =
                StreamInfo::deserialize(json!({ "config": config, "state": state(now) })).unwrap();
            let method = choose_repair(config.as_object().unwrap(), &earlier, 10, &info);
            assert_eq!(method, expected, "{config} {now:?}");
        }
    }
}
