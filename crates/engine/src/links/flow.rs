//! Decides whether messages reach a copy.
//!
//! Any copy stops at a message that it rejects, and servers up to 2.12 leave a mirror stuck for good after it was ahead.
//!
//! From 2.14 on, the copy of a queue reads through a durable consumer, and acknowledges only its own position. If that
//! consumer is further behind than `max_ack_pending`, as when the queue was saved first, it waits for good.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Map, Value};

use super::judge::{Flow, Gap, Stall};
use crate::copies::{STARTS, UpstreamName};
use lifeboat_archive::internal::Consumer;
use lifeboat_client::internal::{
    ConsumerInfo, StreamInfo, StreamState, UpstreamInfo, is_unused_holder, reader_of,
};

/// Upstreams send a heartbeat every second.
const DOUBTFUL_SILENCE: Duration = Duration::from_secs(20);
/// After an interruption, servers wait up to two minutes before they connect again.
const LASTING_SILENCE: Duration = Duration::from_secs(180);

/// When a copy has last heard from its upstream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Contact {
    Recent,
    /// A while ago, or not since the election of its leader.
    Doubtful,
    Lost(Duration),
}

impl Contact {
    pub fn of(link: &UpstreamInfo) -> Self {
        match link.last_seen() {
            Some(silence) if silence > LASTING_SILENCE => Self::Lost(silence),
            Some(silence) if silence <= DOUBTFUL_SILENCE => Self::Recent,
            Some(_) | None => Self::Doubtful,
        }
    }
}

/// Compares two looks at a copy, for the link with this name. `upstreams` are the streams that can be its upstream, at the
/// earlier look.
pub fn find_stall(
    [earlier, now]: [&StreamInfo; 2],
    name: UpstreamName<'_>,
    upstreams: &[StreamState],
) -> Option<Stall> {
    if earlier.state.last_seq < now.state.last_seq && !has_kept_position([earlier, now], name) {
        return None;
    }
    let lag_of = |copy: &StreamInfo| {
        let links = copy
            .upstreams()
            .filter(|link| UpstreamName::of_report(link) == name);
        links.map(|link| link.lag).max().filter(|lag| *lag > 0)
    };
    let Some(mirror) = now.settings().mirror() else {
        return lag_of(earlier)
            .and(lag_of(now))
            .map(|lag| Stall::Source { lag });
    };

    // A mirror that retries reports no lag. Without filters and gaps, it needs the newest message of its upstream.
    let takes_all = now.is_full_mirror() && STARTS.iter().all(|start| mirror[start].is_null());
    let has_more = |upstream: &StreamState| {
        now.state.last_seq < upstream.last_seq && upstream.messages > 0 && !upstream.has_gaps()
    };
    let is_behind = lag_of(now).is_some() || (takes_all && upstreams.iter().any(has_more));
    is_behind.then_some(Stall::Mirror)
}

/// Other sources and publishers advance a stream too. From 2.15 on, servers report the position of each source that has one.
fn has_kept_position([earlier, now]: [&StreamInfo; 2], name: UpstreamName<'_>) -> bool {
    let positions_in = |copy: &StreamInfo| {
        let sources = copy.sources.iter();
        let links = sources.filter(|link| UpstreamName::of_report(link) == name);
        links.map(|link| link.seq).collect::<BTreeSet<_>>()
    };
    let reports_positions = now.sources.iter().any(|link| link.seq.is_some());
    reports_positions && positions_in(earlier) == positions_in(now)
}

/// Whether the consumer of a copy has waited for acknowledgements at both looks, although it has more to deliver.
pub(super) fn is_waiting([earlier, now]: [&ConsumerInfo; 2]) -> bool {
    let is_full = window_of(&now.config).is_some_and(|window| now.num_ack_pending >= window);
    is_full && now.num_pending > 0 && earlier.delivered == now.delivered
}

/// Returns the number of deliveries after which a consumer of a copy waits.
fn window_of(config: &Map<String, Value>) -> Option<u64> {
    let waits = config.get("ack_policy")? == "flow_control";
    (config.get("max_ack_pending")?.as_u64()).filter(|window| waits && *window > 0)
}

/// The copy of a queue, and how far it has copied the queue.
#[derive(Debug, Clone)]
pub(crate) struct Reader {
    /// The id of its account, if that is known.
    pub(crate) account: Option<String>,
    pub(crate) stream: String,
    pub(crate) position: u64,
}

impl Reader {
    /// Whether a consumer with this configuration serves the copy.
    pub(crate) fn uses(&self, config: &Map<String, Value>) -> bool {
        reader_of(config).is_some_and(|(stream, account)| {
            let known_account = self.account.as_deref();
            stream == self.stream && known_account.is_none_or(|id| account == Some(id))
        })
    }

    /// Whether its consumer can't deliver up to the position without acknowledgements.
    pub(crate) fn is_far_ahead(&self, config: &Map<String, Value>, ack_floor: u64) -> bool {
        window_of(config).is_some_and(|window| self.position.saturating_sub(ack_floor) > window)
    }

    /// Returns the sequence that the copy needs next.
    pub(crate) fn next(&self) -> u64 {
        self.position.saturating_add(1)
    }

    /// Predicts the flow from the consumers of a queue that exists.
    pub(crate) fn flow_through(&self, consumers: &[ConsumerInfo]) -> Flow {
        let mut serving = consumers
            .iter()
            .filter(|consumer| self.uses(&consumer.config));
        let behind =
            serving.find(|consumer| self.is_far_ahead(&consumer.config, consumer.ack_floor.stream));
        behind.map_or(Flow::Free, |consumer| {
            Flow::Stopped(Stall::Consumer {
                name: consumer.name.clone(),
                next: self.next(),
            })
        })
    }
}

/// An upstream that is restored while its copy runs.
pub(crate) struct RestoredUpstream<'a> {
    pub(crate) is_interest: bool,
    pub(crate) consumers: &'a [Consumer],
}

impl RestoredUpstream<'_> {
    /// Predicts the flow until the copy connects again. `link` is the configuration of its mirror or source.
    pub(crate) fn flow_to(&self, copy: &Reader, link: &Value, is_mirror: bool) -> Flow {
        let keeps_messages = |consumer: &Consumer| {
            let config = &consumer.config;
            copy.uses(config) || is_unused_holder(config, consumer.state.delivered.consumer)
        };

        match link["consumer"].is_object() {
            true if !is_mirror => Flow::Interrupted(Gap::OwnConsumer),
            false if self.is_interest && !self.consumers.iter().any(keeps_messages) => {
                Flow::Interrupted(Gap::NoConsumer)
            }
            true | false => Flow::Free,
        }
    }
}

#[cfg(test)]
mod tests {
    use lifeboat_archive::internal::ConsumerState;
    use serde_json::json;

    use super::*;

    const ORDERS: UpstreamName<'_> = UpstreamName {
        name: "ORDERS",
        api: None,
    };

    fn state(messages: u64, last_seq: u64) -> Value {
        json!({ "messages": messages, "bytes": 0, "first_seq": 1, "last_seq": last_seq })
    }

    fn source(last_seq: u64, lag: u64) -> StreamInfo {
        let reports = json!([{ "name": "ORDERS", "lag": lag }, { "name": "OTHER", "lag": 9 }]);
        let info = json!({ "config": {}, "state": state(1, last_seq), "sources": reports });
        serde_json::from_value(info).unwrap()
    }

    fn mirror(link: &Value, lag: u64) -> StreamInfo {
        let report = json!({ "name": "ORDERS", "lag": lag });
        let info = json!({ "config": { "mirror": link }, "state": state(5, 5), "mirror": report });
        serde_json::from_value(info).unwrap()
    }

    /// Returns a consumer for the copy ALL of account `shop`, with a window of 10.
    fn consumer(ack_floor: u64, unacknowledged: u64, pending: u64) -> ConsumerInfo {
        let metadata = json!({ "_nats.src.stream": "ALL", "_nats.src.acc": "shop" });
        let info = json!({
            "name": "c", "num_ack_pending": unacknowledged, "num_pending": pending,
            "config": { "ack_policy": "flow_control", "max_ack_pending": 10, "metadata": metadata },
            "ack_floor": { "consumer_seq": 0, "stream_seq": ack_floor },
            "delivered": { "consumer_seq": 0, "stream_seq": ack_floor + unacknowledged },
        });
        serde_json::from_value(info).unwrap()
    }

    #[test]
    fn silence_is_a_doubt_before_it_is_a_loss() {
        let contact = |seconds: i64| {
            let link = json!({ "name": "ORDERS", "active": seconds * 1_000_000_000 });
            Contact::of(&serde_json::from_value(link).unwrap())
        };
        assert_eq!(contact(20), Contact::Recent);
        assert_eq!([-1, 21, 180].map(contact), [Contact::Doubtful; 3]);
        assert_eq!(contact(181), Contact::Lost(Duration::from_secs(181)));
    }

    #[test]
    fn a_source_is_stalled_if_messages_wait_at_both_looks() {
        let stall = |earlier, now| find_stall([&earlier, &now], ORDERS, &[]);
        assert_eq!(
            stall(source(5, 3), source(5, 4)),
            Some(Stall::Source { lag: 4 })
        );
        assert_eq!(stall(source(5, 3), source(6, 3)), None);
        assert_eq!(stall(source(5, 0), source(5, 3)), None);
        assert_eq!(stall(source(5, 3), source(5, 0)), None);
    }

    #[test]
    fn a_mirror_without_a_lag_is_stalled_if_it_has_to_have_more() {
        let is_stalled = |link: Value, lag, upstream: Value| {
            let (mirror, upstream) = (
                mirror(&link, lag),
                serde_json::from_value(upstream).unwrap(),
            );
            find_stall([&mirror, &mirror], ORDERS, &[upstream]) == Some(Stall::Mirror)
        };
        assert!(is_stalled(json!({}), 1, state(5, 5)));
        assert!(is_stalled(json!({}), 0, state(6, 6)));
        for upstream in [state(5, 5), state(0, 6), state(4, 6)] {
            assert!(!is_stalled(json!({}), 0, upstream));
        }
        for link in [
            json!({ "filter_subject": "a" }),
            json!({ "opt_start_seq": 2 }),
        ] {
            assert!(!is_stalled(link, 0, state(6, 6)));
        }
    }

    #[test]
    fn a_consumer_waits_if_its_window_stays_full() {
        let full = consumer(0, 10, 1);
        assert!(is_waiting([&full, &full]));
        assert!(!is_waiting([&consumer(0, 9, 2), &full]));

        let (mut ordinary, mut unlimited) = (full.clone(), full);
        ordinary.config["ack_policy"] = json!("explicit");
        unlimited.config["max_ack_pending"] = json!(0);
        for other in [consumer(0, 9, 1), consumer(0, 10, 0), ordinary, unlimited] {
            assert!(!is_waiting([&other, &other]), "{other:?}");
        }
    }

    #[test]
    fn a_restored_upstream_needs_a_consumer_that_keeps_messages_for_its_copy() {
        let saved = |config: Value, deliveries| {
            let mut state = ConsumerState::default();
            state.delivered.consumer = deliveries;
            let config = config.as_object().unwrap().clone();
            Consumer {
                name: String::from("c"),
                config,
                created: None,
                state,
            }
        };
        let copy = Reader {
            account: None,
            stream: String::from("ALL"),
            position: 1,
        };
        let flow = |is_interest, consumer, link: Value, is_mirror| {
            let consumers = &[consumer];
            RestoredUpstream {
                is_interest,
                consumers,
            }
            .flow_to(&copy, &link, is_mirror)
        };
        let (durable, own) = (
            || json!({ "durable_name": "c" }),
            || json!({ "consumer": {} }),
        );
        let serving = json!({ "metadata": { "_nats.src.stream": "ALL" } });
        let filtered = json!({ "durable_name": "c", "filter_subject": "a" });

        assert_eq!(
            flow(false, saved(durable(), 1), json!({}), false),
            Flow::Free
        );
        for consumer in [saved(durable(), 0), saved(serving, 1)] {
            assert_eq!(flow(true, consumer, json!({}), false), Flow::Free);
        }
        for consumer in [saved(durable(), 1), saved(json!({}), 0), saved(filtered, 0)] {
            assert_eq!(
                flow(true, consumer, json!({}), true),
                Flow::Interrupted(Gap::NoConsumer)
            );
        }
        assert_eq!(flow(true, saved(durable(), 1), own(), true), Flow::Free);
        assert_eq!(
            flow(false, saved(durable(), 1), own(), false),
            Flow::Interrupted(Gap::OwnConsumer)
        );
    }

    #[test]
    fn only_its_own_consumer_stops_a_copy_that_is_a_window_ahead() {
        let flow = |account: Option<&str>, stream: &str, position| {
            let reader = Reader {
                account: account.map(str::to_owned),
                stream: stream.to_owned(),
                position,
            };
            reader.flow_through(&[consumer(5, 0, 0)])
        };
        let stopped = Flow::Stopped(Stall::Consumer {
            name: String::from("c"),
            next: 17,
        });
        assert_eq!(flow(Some("shop"), "ALL", 16), stopped);
        assert_eq!(flow(None, "ALL", 16), stopped);
        assert_eq!(flow(None, "ALL", 15), Flow::Free);
        assert_eq!(flow(Some("billing"), "ALL", 16), Flow::Free);
        assert_eq!(flow(None, "OTHER", 16), Flow::Free);
    }
}
