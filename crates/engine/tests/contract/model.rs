//! What the servers have confirmed to clients: publishes, deliveries, acknowledgements, and the messages that each
//! stream had after each operation.
//!
//! The model does not predict limits and retention. Versions differ there, and 2.10 postpones removals during a
//! snapshot. It reads the result instead.

use std::collections::{BTreeMap, BTreeSet};

use crate::case::{self, Case, Filter, Kind};
use crate::client::SECOND_ACCOUNT;
use crate::client::{Delivery, View};
use crate::message::{Id, Message};

pub(crate) struct Model {
    pub(crate) case: Case,
    /// Makes the names of the streams unique among the cases of a server.
    number: u32,
    pub(crate) published: BTreeMap<Id, Published>,
    /// The current messages of each stream.
    pub(crate) views: Vec<View>,
    pub(crate) consumers: Vec<Consumer>,
    /// The states from the start of the backup to its end.
    pub(crate) states: Vec<State>,
}

pub(crate) struct Published {
    pub(crate) message: Message,
    /// The message that was the first stage of its job. Most messages are their own job.
    pub(crate) job: Id,
    /// Whether it marks a key or an object as deleted.
    pub(crate) is_tombstone: bool,
    /// The chunks, if it describes an object.
    pub(crate) chunks: Vec<Id>,
}

pub(crate) struct Consumer {
    pub(crate) name: String,
    pub(crate) stream: usize,
    pub(crate) settings: case::Consumer,
    /// The messages before its start.
    pub(crate) excluded: BTreeSet<Id>,
    /// How often each message was delivered.
    pub(crate) deliveries: BTreeMap<Id, u64>,
    /// The deliveries without a response.
    pub(crate) open: Vec<Delivery>,
    pub(crate) acknowledged: BTreeSet<Id>,
}

pub(crate) struct State {
    pub(crate) views: Vec<View>,
    /// The jobs that have an unfinished stage in any stream.
    pub(crate) jobs: BTreeSet<Id>,
}

impl Filter {
    /// Returns the filters, without the prefix of the stream.
    pub(crate) fn patterns(self) -> &'static [&'static str] {
        match self {
            Self::None => &[],
            Self::Wildcard => &["m.*"],
            Self::Key0 => &["m.0"],
            Self::Keys1And2 => &["m.1", "m.2"],
        }
    }

    pub(crate) fn matches(self, subject: &str) -> bool {
        let key = subject.split_once(".m.").map(|(_, key)| key);
        match self {
            Self::None => true,
            Self::Wildcard => key.is_some(),
            Self::Key0 => key == Some("0"),
            Self::Keys1And2 => matches!(key, Some("1" | "2")),
        }
    }
}

impl Consumer {
    /// Whether the message is meant for this consumer and not acknowledged.
    pub(crate) fn needs(&self, id: Id, message: &Message) -> bool {
        self.settings.filter.matches(&message.subject)
            && !self.excluded.contains(&id)
            && !self.acknowledged.contains(&id)
    }

    /// Whether the server has to deliver the message, for the first time or again.
    pub(crate) fn awaits(&self, id: Id, message: &Message) -> bool {
        let deliveries = self.deliveries.get(&id).copied().unwrap_or(0);
        self.needs(id, message)
            && !message.expires()
            && self
                .settings
                .max_deliver
                .is_none_or(|limit| deliveries < limit)
    }
}

impl Model {
    pub(crate) fn new(case: Case, number: u32) -> Self {
        Self {
            views: vec![View::default(); case.streams.len()],
            case,
            number,
            published: BTreeMap::new(),
            consumers: Vec::new(),
            states: Vec::new(),
        }
    }

    pub(crate) fn indexes(&self) -> std::ops::Range<usize> {
        0..self.case.streams.len()
    }

    /// Returns the streams in the direction in which messages move, so that a reader misses none.
    pub(crate) fn upstreams_first(&self) -> Vec<usize> {
        let mut indexes: Vec<usize> = self.indexes().collect();
        indexes.sort_by_key(|index| self.kind(*index).is_derived());
        indexes
    }

    pub(crate) fn kind(&self, stream: usize) -> Kind {
        self.case.streams[stream].kind
    }

    pub(crate) fn short_name(&self, stream: usize) -> String {
        format!("C{}S{stream}", self.number)
    }

    pub(crate) fn name(&self, stream: usize) -> String {
        let prefix = match self.kind(stream) {
            Kind::Bucket => "KV_",
            Kind::Objects => "OBJ_",
            Kind::Limits
            | Kind::WorkQueue
            | Kind::Interest
            | Kind::Mirror
            | Kind::Sourcing
            | Kind::SourcingQueue => "",
        };
        let is_elsewhere = self.case.system && self.kind(stream).is_derived();
        let account = if is_elsewhere { SECOND_ACCOUNT } else { "" };
        format!("{prefix}{}{account}", self.short_name(stream))
    }

    /// Returns a subject that the stream stores. In an object store, it is a subject for chunks.
    pub(crate) fn subject(&self, stream: usize, suffix: &str) -> String {
        let origin = self.case.origin(stream);
        let name = self.short_name(origin);
        if self.kind(origin) == Kind::Bucket {
            format!("$KV.{name}.{suffix}")
        } else if self.kind(origin) == Kind::Objects {
            format!("$O.{name}.C.{suffix}")
        } else {
            format!("{name}.{suffix}")
        }
    }

    /// Creates a message with the next id.
    pub(crate) fn create(&mut self, build: impl FnOnce(Id) -> Message) -> (Id, &mut Published) {
        let id = Id::try_from(self.published.len()).unwrap() + 1;
        let published = Published {
            message: build(id),
            job: id,
            is_tombstone: false,
            chunks: Vec::new(),
        };
        (id, self.published.entry(id).or_insert(published))
    }

    pub(crate) fn message(&self, id: Id) -> &Message {
        &self.published[&id].message
    }

    /// Whether the consumers of a queue no longer need a message, so that the server may remove it.
    pub(crate) fn is_finished(&self, stream: usize, id: Id) -> bool {
        let mut consumers = self
            .consumers
            .iter()
            .filter(|consumer| consumer.stream == stream);
        if self.kind(stream) == Kind::Interest {
            return !consumers.any(|consumer| consumer.needs(id, self.message(id)));
        }
        self.kind(stream).is_queue()
            && consumers.any(|consumer| consumer.acknowledged.contains(&id))
    }

    /// Adds the current state to those of the backup.
    pub(crate) fn record_state(&mut self) {
        let mut jobs = BTreeSet::new();
        for (stream, view) in self.views.iter().enumerate() {
            let messages = view.messages.values();
            let unfinished = messages
                .filter(|(id, message)| !message.expires() && !self.is_finished(stream, *id));
            jobs.extend(unfinished.map(|(id, _)| self.published[id].job));
        }
        self.states.push(State {
            views: self.views.clone(),
            jobs,
        });
    }

    pub(crate) fn describe(&self, id: Id) -> String {
        match self.published.get(&id) {
            Some(published) => format!("message #{id} on {}", published.message.subject),
            None => String::from("an unknown message"),
        }
    }
}

/// Whether a mirror or a sourcing stream currently copies the ordinary messages of its upstream.
pub(crate) fn is_open(settings: &case::Stream, view: &View) -> bool {
    !settings.gated
        || view.config["sources"]
            .as_array()
            .is_some_and(|sources| sources.len() > 1)
}
