//! A case: an account, and what its clients do before and during its backup.
//!
//! Every value is a valid case, so that shrinking can remove any part. An index selects the first suitable stream or
//! consumer from that position on, and an operation without a suitable one does nothing.

use serde::{Deserialize, Serialize};
use serde_json::Value;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Case {
    pub(crate) streams: Vec<Stream>,
    /// Operations before the ballast and the late consumers. A stalled snapshot has already read their messages.
    pub(crate) early: Vec<Operation>,
    /// Operations after the ballast. A stalled snapshot has not read their messages yet.
    pub(crate) before: Vec<Operation>,
    pub(crate) during: Vec<Hold>,
    /// Whether the engine saves several streams at once.
    pub(crate) parallel: bool,
    /// Whether the servers restart after the restore. Such a case has no memory storage.
    pub(crate) restart: bool,
    /// Whether the backup is a point of a repository, which has earlier and later ones.
    pub(crate) points: bool,
    /// Whether that point has a batch of new messages, and all streams allow direct gets. One node of a cluster lags.
    pub(crate) batches: bool,
    /// Whether mirrors and sourcing streams are in a second account, and the backup is one of the system.
    pub(crate) system: bool,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Stream {
    pub(crate) kind: Kind,
    /// The stream that a mirror or a sourcing stream copies.
    pub(crate) upstream: usize,
    /// Whether a source leaves the messages in its upstream until [`Action::Move`].
    pub(crate) gated: bool,
    pub(crate) memory: bool,
    pub(crate) single_replica: bool,
    /// Whether the blocks have 32 kB, so that a small stream has several.
    pub(crate) small_blocks: bool,
    pub(crate) compressed: bool,
    pub(crate) rollups: bool,
    pub(crate) ttls: bool,
    pub(crate) max_msgs: Option<usize>,
    pub(crate) max_bytes: Option<usize>,
    pub(crate) per_subject: Option<usize>,
    pub(crate) discard_new: bool,
    pub(crate) consumers: Vec<Consumer>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Kind {
    #[default]
    Limits,
    WorkQueue,
    Interest,
    Bucket,
    Objects,
    Mirror,
    Sourcing,
    SourcingQueue,
}

impl Kind {
    /// Whether the messages come from another stream.
    pub(crate) fn is_derived(self) -> bool {
        matches!(self, Self::Mirror | Self::Sourcing | Self::SourcingQueue)
    }

    /// Whether acknowledgements remove messages.
    pub(crate) fn is_queue(self) -> bool {
        matches!(self, Self::WorkQueue | Self::Interest | Self::SourcingQueue)
    }

    /// Whether clients publish ordinary messages to it.
    pub(crate) fn is_plain(self) -> bool {
        matches!(self, Self::Limits | Self::WorkQueue | Self::Interest)
    }
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Consumer {
    pub(crate) filter: Filter,
    pub(crate) deliver: Deliver,
    pub(crate) memory: bool,
    pub(crate) max_deliver: Option<u64>,
    /// Whether it is created after the early operations.
    pub(crate) late: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Filter {
    #[default]
    None,
    /// Everything except for the ballast.
    Wildcard,
    Key0,
    Keys1And2,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Deliver {
    #[default]
    All,
    New,
    Last,
    LastPerSubject,
    /// From the sequence that is the last one when the consumer is created.
    Sequence,
}

/// A point at which the backup waits for operations.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Hold {
    pub(crate) point: Point,
    pub(crate) stream: usize,
    pub(crate) operations: Vec<Operation>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(
    clippy::enum_variant_names,
    reason = "saved cases use the names without their type"
)]
pub(crate) enum Point {
    /// Before the server gets the request for the snapshot.
    #[default]
    BeforeSnapshot,
    /// While the server is stalled in the ballast. Without snapshots: before the first message is read.
    InSnapshot,
    /// Before a later request. This many requests pass after the one for the snapshot.
    AfterSnapshot(usize),
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Operation {
    pub(crate) action: Action,
    pub(crate) stream: usize,
    /// Selects the subject, key, object, message or delivery.
    pub(crate) key: usize,
    pub(crate) consumer: usize,
    /// How often the action is repeated, each time with the next key.
    pub(crate) repeat: usize,
    /// The stream that gets the next stage of a job, counted from the job's stream. For an object, the number of
    /// its additional chunks.
    pub(crate) target: usize,
    pub(crate) body: Body,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Action {
    /// Publishes a message, or puts a key or an object.
    #[default]
    Write,
    /// Deletes a message, a key or an object.
    Delete,
    /// Purges a subject or a key.
    Purge,
    PurgeAll,
    Rollup,
    RollupAll,
    /// Receives a message, and does not respond yet.
    Fetch,
    Ack,
    Nak,
    /// Rejects a message until it has used up `max_deliver`.
    Fail,
    /// Publishes the next stage of a job to a shared subject, then acknowledges the job.
    Requeue,
    /// Like `Requeue`, with a subject for each job.
    RequeueOwnSubject,
    /// Lets a gated source move the messages of its upstream.
    Move,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Body {
    #[default]
    Short,
    /// Only headers.
    Empty,
    /// Repeated and non-ASCII headers, a message id, and a payload that looks like the protocol.
    Headers,
    /// Random bytes that fill most of a small block.
    Large,
    /// Compresses well.
    Zeros,
    LongTtl,
    /// Expires after a second, at any point of the case.
    ShortTtl,
}

impl Case {
    /// Returns the first stream from `index` on that is suitable.
    pub(crate) fn select(&self, index: usize, suits: impl Fn(&Stream) -> bool) -> Option<usize> {
        let count = self.streams.len();
        let mut indexes = (index..index + count).map(|index| index % count);
        indexes.find(|index| suits(&self.streams[*index]))
    }

    /// Returns the stream to which clients publish the messages of a stream.
    pub(crate) fn origin(&self, index: usize) -> usize {
        let stream = &self.streams[index];
        if stream.kind.is_derived() {
            stream.upstream
        } else {
            index
        }
    }

    /// Returns the streams that copy a stream.
    pub(crate) fn downstreams(&self, index: usize) -> Vec<usize> {
        let others = (0..self.streams.len()).filter(|other| *other != index);
        others
            .filter(|other| self.origin(*other) == index)
            .collect()
    }

    /// Moves the copies to a second account. A case without one gets a mirror.
    pub(crate) fn with_second_account(mut self) -> Self {
        if !self.streams.iter().any(|stream| stream.kind.is_derived()) {
            self.streams.push(Stream {
                kind: Kind::Mirror,
                consumers: vec![Consumer::default()],
                ..Stream::default()
            });
            // After a restart, a mirror can wait ten seconds for its upstream.
            self.restart = false;
        }
        self.system = true;
        self.normalized()
    }

    /// Resolves the indexes of upstreams and holds, and removes the settings that servers reject or ignore.
    pub(crate) fn normalized(mut self) -> Self {
        let mut sourced_queues = Vec::new();
        for index in 0..self.streams.len() {
            let Stream { kind, upstream, .. } = self.streams[index];
            let upstream = self.select(upstream, |other| !other.kind.is_derived());
            // A work queue delivers each message only once.
            let upstream =
                upstream.filter(|upstream| kind.is_derived() && !sourced_queues.contains(upstream));
            let upstream_kind = upstream.map(|upstream| self.streams[upstream].kind);
            sourced_queues.extend(upstream.filter(|_| upstream_kind == Some(Kind::WorkQueue)));
            let stream = &mut self.streams[index];
            if kind.is_derived() && upstream.is_none() {
                stream.kind = Kind::Limits;
            }
            stream.upstream = upstream.unwrap_or(0);
            stream.gated &= kind != Kind::Mirror && upstream_kind.is_some_and(Kind::is_plain);
            stream.normalize(self.restart);
        }
        for index in sourced_queues {
            self.streams[index].consumers.clear();
        }
        self.during.retain(|hold| !hold.operations.is_empty());
        for hold in &mut self.during {
            hold.stream %= self.streams.len();
        }
        let during = self.during.iter_mut().flat_map(|hold| &mut hold.operations);
        for operation in during.chain(&mut self.early).chain(&mut self.before) {
            operation.normalize(self.streams.len());
        }
        self
    }

    /// Returns the case as JSON without default values, as in `regressions/`.
    pub(crate) fn to_json(&self) -> String {
        let mut value = serde_json::to_value(self).unwrap();
        remove_defaults(&mut value);
        let fields = value.as_object().unwrap().iter().map(|(name, value)| {
            let Some(items) = value.as_array() else {
                return format!("  \"{name}\": {value}");
            };
            let items: Vec<_> = items.iter().map(|item| format!("    {item}")).collect();
            format!("  \"{name}\": [\n{}\n  ]", items.join(",\n"))
        });
        format!("{{\n{}\n}}", fields.collect::<Vec<_>>().join(",\n"))
    }
}

impl Stream {
    fn normalize(&mut self, restart: bool) {
        self.memory &= !restart;
        self.small_blocks &= !self.memory;
        self.compressed &= !self.memory;
        self.rollups &= self.kind == Kind::Limits;
        self.ttls &= self.kind.is_plain() || self.kind == Kind::Bucket;
        if !self.kind.is_plain() {
            (self.max_msgs, self.max_bytes, self.discard_new) = (None, None, false);
            self.per_subject = self.per_subject.filter(|_| self.kind == Kind::Bucket);
        }
        for consumer in &mut self.consumers {
            consumer.memory &= !restart;
            if matches!(self.kind, Kind::WorkQueue | Kind::SourcingQueue) {
                consumer.deliver = Deliver::All;
            }
        }
    }
}

impl Operation {
    fn normalize(&mut self, streams: usize) {
        self.stream %= streams;
        match self.action {
            Action::Write | Action::Rollup | Action::RollupAll => self.consumer = 0,
            Action::Delete | Action::Purge | Action::PurgeAll => {
                (self.consumer, self.target, self.body) = (0, 0, Body::Short);
            }
            Action::Fetch | Action::Ack | Action::Nak | Action::Fail => {
                (self.target, self.body) = (0, Body::Short)
            }
            Action::Requeue | Action::RequeueOwnSubject => {
                (self.target, self.body) = (self.target % streams, Body::Short)
            }
            Action::Move => {
                *self = Self {
                    action: self.action,
                    stream: self.stream,
                    ..Self::default()
                }
            }
        }
    }
}

fn remove_defaults(value: &mut Value) {
    if let Some(items) = value.as_array_mut() {
        items.iter_mut().for_each(remove_defaults);
    } else if let Some(fields) = value.as_object_mut() {
        fields.retain(|name, value| {
            let defaults = [
                "null",
                "false",
                "0",
                "[]",
                "\"short\"",
                "\"none\"",
                "\"all\"",
            ];
            name == "after-snapshot" || !defaults.contains(&&*value.to_string())
        });
        fields.values_mut().for_each(remove_defaults);
    }
}
