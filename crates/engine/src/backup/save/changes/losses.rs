//! Finds what a stream has lost since its earlier backup, and its configuration does not explain.
//!
//! Points and audits both use it, so they agree.
//!
//! A removal counts only if nothing explains it. Suppose that a queue with `max_bytes` discards old jobs, and that some
//! new jobs came and went unseen. Each unseen job counts as twice the server's `max_payload`, so these jobs can hide a
//! purge.
//!
//! The first message with a TTL can cause a false report, if it replaces a value and expires before the next backup.
//! Once a backup has saved a message with a TTL, expiry explains such removals.

use serde::Deserialize as _;
use serde_json::{Value, json};
use time::OffsetDateTime;

use super::holdings::{Holdings, is_set};
use super::last_values::can_roll_up_all;
use super::worker::undelivered;
use crate::jetstream::{Connection, ConsumerInfo, StreamInfo};
use lifeboat_archive::Sequences;
use lifeboat_archive::model::{Retention, RetentionPolicy, parse_time_ns};

/// The most objects that clients are taken to be deleting at the moment of a backup.
const MAX_HALF_DELETED: u64 = 3;
/// By how much the clock of a server can be ahead of another one's.
const CLOCK_SKEW_NS: i64 = 5_000_000_000;

/// What a stream has lost, although its configuration does not remove it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Loss {
    /// The least number of messages.
    pub messages: u64,
    /// The jobs that are gone, unless a consumer has received them that was deleted and created again since.
    pub doubtful_messages: u64,
    /// The durable consumers. A name that begins with `*` was [concealed](super::baseline::Baseline::conceal_consumers).
    pub consumers: Vec<String>,
    /// Whether the stream is a mirror or has sources, so that a wipe does not change its sequences.
    pub is_copy: bool,
}

/// The messages of an earlier backup that a stream no longer has.
pub(crate) struct Removal<'a> {
    pub(super) sequences: Sequences,
    /// The most markers that a compaction can have removed, each with its subject.
    pub(super) compacted: u64,
    /// The most deleted keys whose earlier values it can have removed. It keeps recent markers.
    pub(super) trimmed: u64,
    /// Whether they are known to have no successors on their subjects.
    pub(super) is_unreplaced: bool,
    pub(super) earlier: &'a Holdings,
    /// The last sequence of the stream at that backup.
    pub(super) last_sequence: u64,
    /// The sequence and time of its newest message.
    pub(super) newest: Option<(u64, i64)>,
}

/// A stream after a removal. What is unknown has the value that explains the least.
#[derive(Clone, Copy)]
struct Now<'a> {
    info: &'a StreamInfo,
    subjects: u64,
    has_ttls: bool,
    time_ns: i64,
    max_payload: u64,
}

/// What the system account sees of a stream beyond its state.
#[derive(Clone, Copy, Default)]
pub(crate) struct Observation {
    pub(crate) subjects: u64,
    pub(crate) time_ns: i64,
    pub(crate) max_payload: u64,
}

pub(crate) fn own_time_ns() -> Option<i64> {
    OffsetDateTime::now_utc()
        .unix_timestamp_nanos()
        .try_into()
        .ok()
}

impl Removal<'_> {
    /// Like [`Self::count_unexplained`], without a login. What a rollup can have removed does not count.
    pub(crate) fn count_observed(
        &self,
        info: &StreamInfo,
        consumers: &[ConsumerInfo],
        seen: Observation,
    ) -> u64 {
        let Observation {
            subjects,
            time_ns,
            max_payload,
        } = seen;
        let has_ttls = self.earlier.has_ttls != Some(false);
        if self.may_be_rollup(info) {
            return 0;
        }
        let lost = self.unexplained(Now {
            info,
            subjects,
            has_ttls,
            time_ns,
            max_payload,
        });
        self.earlier.worker.map_or(lost, |worker| {
            undelivered(lost, worker.deliveries_in(consumers))
        })
    }

    /// Whether a rollup of all subjects can have come since.
    fn may_be_rollup(&self, info: &StreamInfo) -> bool {
        info.config.as_object().is_some_and(can_roll_up_all)
            && info.state.messages > 0
            && info.state.first_seq > self.last_sequence
    }

    /// Counts the jobs that the worker had not received, and that the limits of the queue do not explain.
    pub(super) fn count_jobs(&self, info: &StreamInfo, max_payload: u64) -> u64 {
        self.unexplained(Now {
            info,
            subjects: u64::MAX,
            has_ttls: self.earlier.has_ttls != Some(false),
            time_ns: own_time_ns().unwrap_or(i64::MAX),
            max_payload,
        })
    }

    /// Counts the messages that the configuration does not explain. `info` and a `later` backup can be older than the removal.
    pub(crate) async fn count_unexplained(
        &self,
        connection: &Connection,
        info: &StreamInfo,
        later: Option<&Holdings>,
    ) -> u64 {
        let subjects = later.and_then(|later| later.subjects);
        let mut now = Now {
            has_ttls: later
                .into_iter()
                .chain([self.earlier])
                .any(|one| one.has_ttls != Some(false)),
            info,
            subjects: subjects.unwrap_or(0),
            time_ns: i64::MIN,
            max_payload: connection.max_payload() as u64,
        };
        if self.unexplained(now) == 0 {
            return 0;
        }
        let response = connection
            .ask_leader::<Value>(info.name(), &json!({}), 0)
            .await;
        let response = response.unwrap_or_default();
        let current = StreamInfo::deserialize(&response);
        now.info = current.as_ref().unwrap_or(info);
        now.subjects =
            (response["state"]["num_subjects"].as_u64().or(subjects)).unwrap_or(u64::MAX);
        // Messages expire by the clock of their server.
        now.time_ns = (response["ts"]
            .as_str()
            .and_then(parse_time_ns)
            .or_else(own_time_ns))
        .unwrap_or(0);
        let mut lost = self.unexplained(now);
        if let Some(worker) = self.earlier.worker.filter(|_| lost > 0) {
            let deliveries = worker.deliveries_since(connection, now.info).await;
            lost = undelivered(lost, deliveries);
        }
        if lost > 0 && now.info.config["allow_rollup_hdrs"] == true {
            let first = connection
                .message_at(info.name(), now.info.state.first_seq)
                .await;
            if (first.ok().flatten()).is_some_and(|one| one.header("Nats-Rollup") == Some("all")) {
                return 0;
            }
        }
        lost
    }

    fn unexplained(&self, now: Now<'_>) -> u64 {
        let config = now.info.config.as_object().cloned().unwrap_or_default();
        let (limits, state, earlier) = (
            Retention::from_config(&config),
            now.info.state,
            self.earlier,
        );
        if (limits.policy != RetentionPolicy::Limits && earlier.worker.is_none())
            || is_set(&config, "allow_msg_schedules")
            || (is_set(&config, "allow_msg_ttl") && now.has_ttls)
            || earlier.has_other_limits(&config)
            || (self.is_unreplaced && self.may_be_rollup(now.info))
        {
            return 0;
        }
        let mut rest = self.sequences.clone();
        if let Some(age_ns) = limits.age_ns {
            let due_ns = now.time_ns.saturating_add(CLOCK_SKEW_NS);
            let mut stamps = earlier.stamps.iter().chain(&self.newest);
            let young =
                stamps.find(|(_, time_ns)| time_ns.saturating_add_unsigned(age_ns) > due_ns);
            rest.remove_range(..young.map_or(u64::MAX, |(sequence, _)| *sequence));
        }
        // An eviction and a rollup leave the message that caused them, unless that has expired.
        let added = state.last_seq.saturating_sub(self.last_sequence);
        if let Some(worker) = earlier.worker {
            rest.remove_range(..=worker.sequence);
            return self.unevicted_jobs(rest, (&limits, is_set(&config, "allow_rollup_hdrs")), now);
        }
        let is_object_store = now.info.name().starts_with("OBJ_");
        let had_only_deleted = (1..=earlier.markers.len()).contains(&earlier.subjects.unwrap_or(0));
        if state.messages == 0 && !is_object_store && !had_only_deleted {
            return rest.len();
        }
        if let Some(messages) = limits.messages {
            rest.remove_range(..=state.last_seq.saturating_sub(messages));
        }
        if added > 0 && self.is_full(&limits, now) {
            return 0;
        }
        self.unreplaced(&rest, (&limits, is_set(&config, "allow_rollup_hdrs")), now)
    }

    /// Counts those of the removed jobs that no later one can have evicted. A later one that is gone too can have had any
    /// size.
    fn unevicted_jobs(
        &self,
        mut rest: Sequences,
        (limits, has_rollups): (&Retention, bool),
        now: Now<'_>,
    ) -> u64 {
        let (state, largest) = (now.info.state, now.max_payload.saturating_mul(2));
        let (last, before) = (state.last_seq, state.first_seq.saturating_sub(1));
        let added = last.saturating_sub(self.last_sequence);
        let stored = (state.messages).saturating_sub(self.last_sequence.saturating_sub(before));
        let gone_bytes = added.saturating_sub(stored).saturating_mul(largest);
        let most_bytes = (added.saturating_mul(largest))
            .min(gone_bytes.saturating_add(state.bytes))
            .saturating_add(self.earlier.bytes.unwrap_or(u64::MAX));
        if added > 0 && (has_rollups || limits.bytes.is_some_and(|limit| most_bytes >= limit)) {
            return 0;
        }
        let kept = limits.messages.into_iter().chain(limits.per_subject).min();
        if let Some(kept) = kept.filter(|_| added > 0) {
            rest.remove_range(..=last.saturating_sub(kept));
        }
        rest.len()
    }

    /// Counts those of the removed messages that no later one of their subject can have replaced.
    fn unreplaced(
        &self,
        rest: &Sequences,
        (limits, has_rollups): (&Retention, bool),
        now: Now<'_>,
    ) -> u64 {
        let (state, earlier) = (now.info.state, self.earlier);
        let (added, is_object_store) = (
            state.last_seq.saturating_sub(self.last_sequence),
            now.info.name().starts_with("OBJ_"),
        );
        let is_few = earlier.subjects.unwrap_or(0).saturating_sub(now.subjects) <= MAX_HALF_DELETED;
        if self.is_unreplaced {
            return rest.len();
        }
        let replaced = match (limits.per_subject, has_rollups) {
            (Some(history), true) => added.saturating_mul(history),
            (Some(_), false) => added,
            // Clients purge the chunks of an object after they have replaced its description.
            (None, true) if added > 0 || (is_object_store && state.messages > 0 && is_few) => {
                u64::MAX
            }
            (None, _) => 0,
        };
        // A compaction removes deleted keys with their histories.
        let histories =
            (self.trimmed).saturating_mul(limits.per_subject.unwrap_or(1).saturating_sub(1));
        let replaced = (replaced.saturating_add(histories))
            .saturating_add(rest.intersection_len(&earlier.markers));
        // A replaced message leaves its subject, and a deleted object one of its two.
        let kept = earlier.subjects.unwrap_or(0) / if is_object_store { 3 } else { 1 };
        let kept = kept.saturating_sub(self.compacted.saturating_add(earlier.vanished));
        let has_evicted = rest.len() < self.sequences.len();
        let lost_subjects = if has_evicted {
            0
        } else {
            kept.saturating_sub(now.subjects)
        };
        let lost_subjects = lost_subjects * if is_object_store { 2 } else { 1 };
        rest.len().saturating_sub(replaced).max(lost_subjects)
    }

    /// Whether the stream has no room for the last message that it may have evicted.
    fn is_full(&self, limits: &Retention, now: Now<'_>) -> bool {
        let state = now.info.state;
        let is_earlier =
            state.first_seq <= self.last_sequence.saturating_add(1) && limits.per_subject.is_none();
        let largest = now.max_payload.saturating_mul(2);
        let largest =
            (self.earlier.bytes.filter(|_| is_earlier)).map_or(largest, |all| all.min(largest));
        (limits.bytes).is_some_and(|limit| state.bytes.saturating_add(largest) >= limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3_600_000_000_000;

    /// The earlier backup had the messages 1 to 100, one from each hour. Now it is hour 100, and up to 40 they are gone.
    fn unexplained(mut config: Value, (messages, last_seq): (u64, u64)) -> u64 {
        config["name"] = json!("S");
        let mut earlier = Holdings::new(
            config.as_object().unwrap(),
            &json!({ "num_subjects": 100 }),
            std::iter::empty(),
        );
        (1..=100).for_each(|hour: i64| earlier.add_message(hour.cast_unsigned(), hour * HOUR));
        let removal = Removal {
            sequences: (1..=40).collect(),
            compacted: 0,
            trimmed: 0,
            is_unreplaced: false,
            earlier: &earlier,
            last_sequence: 100,
            newest: Some((100, 100 * HOUR)),
        };
        let state = json!({ "messages": messages, "bytes": messages * 1000, "first_seq": 41, "last_seq": last_seq });
        let info = StreamInfo::deserialize(json!({ "config": config, "state": state }));
        removal.unexplained(Now {
            info: &info.unwrap(),
            subjects: messages,
            has_ttls: false,
            time_ns: 100 * HOUR,
            max_payload: 1000,
        })
    }

    #[test]
    fn only_limits_that_were_reached_explain_a_removal() {
        for (config, state, expected) in [
            (json!({}), (60, 100), 40),
            (json!({ "retention": "workqueue" }), (60, 100), 0),
            (json!({ "max_msgs": 100 }), (100, 140), 0),
            (json!({ "max_msgs": 100 }), (70, 110), 30),
            (json!({ "max_msgs": 100, "discard": "new" }), (100, 140), 40),
            (json!({ "max_bytes": 100_000 }), (100, 140), 0),
            (json!({ "max_bytes": 100_000 }), (70, 110), 40),
            (json!({ "max_msgs_per_subject": 1 }), (100, 140), 0),
            (json!({ "max_msgs_per_subject": 1 }), (70, 110), 30),
            (json!({ "max_age": 60 * HOUR }), (60, 100), 0),
            (json!({ "max_age": 80 * HOUR }), (60, 100), 20),
            (json!({ "max_age": 800 * HOUR }), (60, 100), 40),
            (json!({ "max_msgs_per_subject": 1 }), (61, 900), 39),
            (json!({ "allow_rollup_hdrs": true }), (100, 140), 0),
            (json!({ "allow_rollup_hdrs": true }), (61, 101), 39),
            (json!({ "allow_rollup_hdrs": true }), (60, 100), 40),
        ] {
            assert_eq!(unexplained(config.clone(), state), expected, "{config}");
        }
    }
}
