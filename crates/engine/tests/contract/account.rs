//! Creates the streams, the ballast and the consumers of a case.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::case::{self, Deliver, Filter, Kind, Point};
use crate::client::Result;
use crate::message::{BALLAST_BYTES, Id, Message};
use crate::model::Consumer;
use crate::servers::{DELIVERIES, IMPORTED_API};
use crate::workload::Workload;

/// The window that the engine requests for snapshots.
pub(crate) const WINDOW_BYTES: usize = 128 << 10;
/// The window of servers that ignore the request.
const FIXED_WINDOW_BYTES: usize = 8 << 20;
/// The block that the S2 writer fills before it sends anything.
const READ_AHEAD_BYTES: usize = 1 << 20;
const BATCHED_MESSAGES: usize = 24;
/// No message is delivered again unless a client rejects it.
const ACK_WAIT_NS: u64 = 3_600_000_000_000;
/// The errors for a second consumer of the same subjects of a work queue.
const OVERLAPPING_CONSUMER: [u64; 2] = [10099, 10100];

impl Workload<'_> {
    /// Returns how many bytes of a snapshot the server sends without an acknowledgement.
    pub(crate) fn window(&self) -> usize {
        let has_setting = self.servers.version >= semver::Version::new(2, 12, 5);
        if has_setting {
            WINDOW_BYTES
        } else {
            FIXED_WINDOW_BYTES
        }
    }

    pub(crate) fn has_snapshots(&self, stream: usize) -> bool {
        !self.model.case.streams[stream].memory || self.servers.is_since(15)
    }

    /// Returns the number of ballast messages that clients publish to a stream.
    fn ballast(&self, stream: usize) -> usize {
        let case = &self.model.case;
        if case.batches {
            return usize::from(!case.streams[stream].kind.is_derived()) * BATCHED_MESSAGES;
        }
        let is_needed = case.during.iter().any(|hold| {
            hold.point == Point::InSnapshot
                && case.origin(hold.stream) == stream
                && self.has_snapshots(hold.stream)
        });
        if is_needed {
            (self.window() + READ_AHEAD_BYTES) / BALLAST_BYTES + 1
        } else {
            0
        }
    }

    fn ballast_bytes(&self) -> usize {
        if self.model.case.batches {
            100
        } else {
            BALLAST_BYTES
        }
    }

    pub(crate) async fn create_streams(&mut self) -> Result<()> {
        for stream in self.model.upstreams_first() {
            let (name, config) = (self.model.name(stream), self.stream_config(stream));
            let create = format!("STREAM.CREATE.{name}");
            let settings = &self.model.case.streams[stream];
            if settings.small_blocks {
                // The server derives the block size from the first `max_bytes`.
                let mut small = config.clone();
                small["max_bytes"] = json!(100_000);
                self.client.api(&create, &small).await?;
                self.client
                    .api(&format!("STREAM.UPDATE.{name}"), &config)
                    .await?;
            } else {
                self.client.api(&create, &config).await?;
            }
        }
        self.observe().await
    }

    /// Returns the entry with which a mirror or a source copies a stream.
    fn upstream(&self, stream: usize) -> Value {
        let mut entry = json!({ "name": self.model.name(stream) });
        if self.model.case.system {
            entry["external"] = json!({ "api": IMPORTED_API, "deliver": DELIVERIES });
        }
        entry
    }

    pub(crate) fn stream_config(&self, stream: usize) -> Value {
        let model = &self.model;
        let settings = &model.case.streams[stream];
        let origin = &model.case.streams[model.case.origin(stream)];
        let ballast = self.ballast(stream);
        let limit = |limit: Option<usize>, extra: usize| {
            limit.map_or(json!(-1), |limit| json!(limit + extra))
        };
        let is_store = matches!(origin.kind, Kind::Bucket | Kind::Objects);
        let mut config = json!({
            "name": model.name(stream),
            "num_replicas": if settings.single_replica { 1 } else { self.servers.nodes },
            "storage": if settings.memory { "memory" } else { "file" },
            "compression": if settings.compressed { "s2" } else { "none" },
            "discard": if settings.discard_new || is_store { "new" } else { "old" },
            "max_msgs": limit(settings.max_msgs, ballast),
            "max_bytes": limit(settings.max_bytes, ballast * (self.ballast_bytes() + 100)),
            "max_msgs_per_subject": limit(settings.per_subject, 0),
            "allow_rollup_hdrs": origin.rollups || is_store,
            "allow_direct": model.case.batches || matches!(settings.kind, Kind::Bucket | Kind::Objects),
        });
        if origin.ttls && self.servers.is_since(11) {
            config["allow_msg_ttl"] = json!(true);
        }
        if origin.kind == Kind::Bucket && settings.kind != Kind::SourcingQueue {
            config["max_msgs_per_subject"] = json!(origin.per_subject.unwrap_or(1));
            config["deny_delete"] = json!(true);
        }
        let mut upstream = self.upstream(settings.upstream);
        if settings.gated {
            upstream["filter_subject"] = json!(model.subject(stream, "probe"));
        }
        let subjects = model.subject(stream, ">");
        match settings.kind {
            Kind::Limits | Kind::WorkQueue | Kind::Interest | Kind::Bucket => {
                config["subjects"] = json!([subjects])
            }
            Kind::Objects => config["subjects"] = json!([subjects, subjects.replace(".C.", ".M.")]),
            Kind::Mirror => config["mirror"] = upstream,
            Kind::Sourcing | Kind::SourcingQueue => config["sources"] = json!([upstream]),
        }
        if settings.kind.is_queue() {
            config["retention"] = json!(if settings.kind == Kind::Interest {
                "interest"
            } else {
                "workqueue"
            });
        }
        config
    }

    pub(crate) async fn add_ballast(&mut self) -> Result<()> {
        for stream in self.model.indexes() {
            for number in 0..self.ballast(stream) {
                let subject = self.model.subject(stream, &format!("ballast.{number}"));
                let bytes = self.ballast_bytes();
                let (id, _) = self.model.create(|id| Message::ballast(id, subject, bytes));
                self.publish(stream, id).await?;
            }
        }
        self.observe().await
    }

    pub(crate) async fn create_consumers(&mut self, late: bool) -> Result<()> {
        for stream in self.model.indexes() {
            let consumers = self.model.case.streams[stream].consumers.clone();
            for (index, mut settings) in consumers.into_iter().enumerate() {
                // Up to 2.14, a consumer with several filters skips messages after a rollup, even without a backup
                // (measured).
                if settings.filter == Filter::Keys1And2 && !self.servers.is_since(15) {
                    settings.filter = Filter::Wildcard;
                }
                // On 2.10, such a consumer counts other sequences than it delivers, even without a backup (measured).
                if settings.deliver == Deliver::LastPerSubject && !self.servers.is_since(11) {
                    settings.deliver = Deliver::Last;
                }
                if settings.late == late {
                    self.create_consumer(stream, format!("worker{stream}{index}"), settings)
                        .await?;
                }
            }
        }
        self.observe().await
    }

    /// Returns the configuration without the deliver policy.
    fn consumer_config(&self, stream: usize, name: &str, settings: case::Consumer) -> Value {
        let mut config = json!({
            "durable_name": name,
            "ack_policy": "explicit",
            "ack_wait": ACK_WAIT_NS,
            "mem_storage": settings.memory,
            "max_deliver": settings.max_deliver.map_or(json!(-1), Value::from),
        });
        let patterns = settings.filter.patterns().iter();
        let filters: Vec<_> = patterns
            .map(|pattern| self.model.subject(stream, pattern))
            .collect();
        match &filters[..] {
            [] if settings.deliver == Deliver::LastPerSubject => {
                config["filter_subject"] = json!(">")
            }
            [] => {}
            [filter] => config["filter_subject"] = json!(filter),
            [..] => config["filter_subjects"] = json!(filters),
        }
        config
    }

    async fn create_consumer(
        &mut self,
        stream: usize,
        name: String,
        settings: case::Consumer,
    ) -> Result<()> {
        let mut config = self.consumer_config(stream, &name, settings);
        let view = &self.model.views[stream];
        let matching = view
            .messages
            .values()
            .filter(|(_, message)| settings.filter.matches(&message.subject));
        let (policy, included): (_, BTreeSet<Id>) = match settings.deliver {
            Deliver::All => ("all", view.seen.clone()),
            Deliver::New => ("new", BTreeSet::new()),
            Deliver::Last => (
                "last",
                matching
                    .map(|(id, _)| *id)
                    .next_back()
                    .into_iter()
                    .collect(),
            ),
            Deliver::LastPerSubject => ("last_per_subject", view.values().into_values().collect()),
            Deliver::Sequence => {
                config["opt_start_seq"] = json!(view.last_sequence.max(1));
                let last = view.messages.get(&view.last_sequence);
                (
                    "by_start_sequence",
                    last.map(|(id, _)| *id).into_iter().collect(),
                )
            }
        };
        config["deliver_policy"] = json!(policy);
        let stream_name = self.model.name(stream);
        let call = format!("CONSUMER.CREATE.{stream_name}.{name}");
        let body = json!({ "stream_name": stream_name, "config": config });
        if let Some(error) = self.client.try_api(&call, &body).await?.get("error") {
            let overlaps = OVERLAPPING_CONSUMER
                .iter()
                .any(|code| error["err_code"] == *code);
            return if overlaps {
                Ok(())
            } else {
                Err(format!("{call}: {error}"))
            };
        }
        self.model.consumers.push(Consumer {
            name,
            stream,
            settings,
            excluded: &view.seen - &included,
            deliveries: BTreeMap::new(),
            open: Vec::new(),
            acknowledged: BTreeSet::new(),
        });
        Ok(())
    }
}
