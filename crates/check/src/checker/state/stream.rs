//! Builds the model of each stream, and gives the checks one view of it.

use std::collections::{BTreeMap, BTreeSet};

use super::consumers::Consumer;
use super::deliveries::consumers_of;
use super::identity::{Identities, Origin, key_of};
use super::lives::Lives;
use super::reason::{CopyFate, Doubt, Fate};
use crate::checker::index::{
    AckedMessage, Config, EventNumber, HistoryIndex, Key, Replica, StreamIndex,
};
use crate::checker::rules::{Rules, StreamRules};
use crate::model::{StreamId, StreamSource};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::{Digest, Fingerprint, RemovalRules, upstream_configs, upstreams};

/// The streams that a scenario declares, and those that its applications use.
pub struct Model<'a> {
    pub(crate) rules: &'a Rules,
    pub(crate) index: &'a HistoryIndex<'a>,
    pub(crate) streams: BTreeMap<&'a str, StreamState<'a>>,
}

pub(crate) struct StreamState<'a> {
    rules: StreamRules,
    /// The completely read replicas by node.
    replicas: BTreeMap<&'a str, &'a Replica<'a>>,
    /// The keys of the messages without an id of the workload, by sequence and payload.
    keys: BTreeMap<(u64, Digest), Key<'a>>,
    /// The messages that any of these replicas stores.
    pub(crate) stored: BTreeSet<Key<'a>>,
    /// The messages that any replica stores, by sequence.
    pub(crate) by_sequence: BTreeMap<u64, &'a Fingerprint>,
    /// The number of stored messages of other clients than the workload, without those of the initial backup.
    pub(crate) foreign: u64,
    /// The number of stored messages whose publish nothing has recorded.
    pub(crate) unrecorded: u64,
    /// How far the clock of its servers is ahead: they can run on another machine.
    pub(crate) clock_ns: i64,
    /// A setting of a newer server, which can have removed any message.
    pub(crate) unknown_setting: Option<String>,
    pub(crate) lives: Lives,
    pub(crate) consumers: BTreeMap<&'a str, Consumer<'a>>,
    /// See [`StreamCheck::highest_saved_sequence`].
    pub(super) highest_saved: u64,
    /// The messages that count for the limit of each subject, by sequence.
    pub(crate) successors: BTreeMap<String, BTreeMap<u64, Successor>>,
    /// The fate of each acknowledged message.
    pub(super) fates: Vec<Fate>,
    /// The fate of each of the [`StreamCheck::originals`].
    pub(super) copy_fates: Vec<CopyFate>,
}

/// A message that can have replaced older ones of its subject.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Successor {
    /// The event from which the stream had to store it.
    pub(super) due: EventNumber,
    /// Whether it is stored, had to be, or was removed for a reason. Otherwise a backup may have missed it, although it had
    /// evicted the oldest value of its key. It then can't explain why the key has no value at all.
    pub(super) is_firm: bool,
}

/// A message of an upstream in a mirror, or in a stream with sources.
pub(crate) struct MessageCopy<'a> {
    pub(crate) upstream: &'a str,
    pub(crate) original: &'a AckedMessage<'a>,
    pub(crate) fate: CopyFate,
}

/// A stream with everything that is known about it.
#[derive(Clone, Copy)]
pub(crate) struct StreamCheck<'a> {
    pub(crate) model: &'a Model<'a>,
    pub(crate) rules: &'a Rules,
    pub(crate) index: &'a HistoryIndex<'a>,
    pub(crate) stream_rules: &'a StreamRules,
    pub(crate) stream: &'a StreamIndex<'a>,
    pub(crate) replicas: &'a BTreeMap<&'a str, &'a Replica<'a>>,
    pub(crate) state: &'a StreamState<'a>,
}

impl<'a> Model<'a> {
    /// Builds everything but the explanations of absent messages.
    pub(crate) fn unexplained(rules: &'a Rules, index: &'a HistoryIndex<'a>) -> Self {
        let streams = index.streams.values().filter_map(|stream| {
            let declared = rules.streams.get(stream.name).cloned();
            Some((
                stream,
                declared.or_else(|| rules_of_app_stream(index, stream))?,
            ))
        });
        let mut streams: Vec<_> = streams.collect();
        streams.sort_by_key(|(_, rules)| rules.source.upstreams().len());
        let mut model = Self {
            rules,
            index,
            streams: BTreeMap::new(),
        };
        for (stream, rules) in streams {
            let state = model.state_of(stream, rules);
            model.streams.insert(stream.name, state);
        }
        model
    }

    fn state_of(&self, stream: &'a StreamIndex<'a>, rules: StreamRules) -> StreamState<'a> {
        let (index, is_sourced) = (self.index, matches!(rules.source, StreamSource::Sources(_)));
        let has_copies = stream.has_tail || stream.copied_after.is_some();
        let names = rules.source.upstreams().iter();
        let upstreams = names.filter_map(|name| index.streams.get(name.as_str()));
        let origins: Vec<_> = (upstreams.map(|stream| (stream, is_sourced)))
            .chain([(stream, false)])
            .map(|(stream, is_source)| Origin {
                stream,
                keeps_sequences: !is_source,
                renumbers: is_source || has_copies,
            })
            .collect();
        let is_upstream = |key| self.streams.values().any(|one| one.stored.contains(&key));
        let mut identities = Identities::new(index, stream, &origins, is_upstream);
        let replicas = stream.complete_replicas();
        let messages = replicas.values().flat_map(|replica| &replica.messages);
        let mut places: Vec<_> = messages
            .map(|one| (key_of(index, &identities.found, one), one.sequence))
            .collect();
        places.sort_unstable();
        let is_in_place =
            |one: &AckedMessage<'_>| places.binary_search(&(one.key, one.sequence)).is_ok();
        let lives = Lives::new(self.rules.lost, index, stream, &is_in_place);
        let by_sequence = stream.stored().map(|one| (one.sequence, one)).collect();
        let mut unrecorded: Vec<_> = places
            .iter()
            .filter(|(key, _)| matches!(key, Key::Foreign(..)))
            .collect();
        unrecorded.dedup();
        let delays = stream
            .stored()
            .filter(|_| !index.apps.events.is_empty())
            .filter_map(|one| {
                let key = key_of(index, &identities.found, one);
                let sent = origins
                    .iter()
                    .find_map(|origin| origin.stream.recorded(key));
                index.delay_ns(sent.filter(|sent| !sent.is_initial())?, one)
            });
        let clock_ns = delays.min().unwrap_or(0).max(0);
        StreamState {
            clock_ns,
            unknown_setting: stream
                .config()
                .and_then(|config| RemovalRules::of(config).unknown_setting),
            unrecorded: unrecorded.len() as u64,
            consumers: consumers_of(
                index,
                stream,
                self.rules.streams.get(stream.name),
                &mut identities,
                &by_sequence,
            ),
            stored: places.into_iter().map(|(key, _)| key).collect(),
            keys: identities.found,
            foreign: index.count_foreign(stream),
            successors: BTreeMap::new(),
            fates: Vec::new(),
            copy_fates: Vec::new(),
            highest_saved: 0,
            rules,
            replicas,
            by_sequence,
            lives,
        }
    }

    /// Returns nothing if the history contains no event of the stream.
    pub(crate) fn stream(&self, name: &str) -> Option<StreamCheck<'_>> {
        let state = self.streams.get(name)?;
        Some(StreamCheck {
            model: self,
            rules: self.rules,
            index: self.index,
            stream_rules: &state.rules,
            stream: self.index.streams.get(name)?,
            replicas: &state.replicas,
            state,
        })
    }

    pub(crate) fn streams(&self) -> impl Iterator<Item = StreamCheck<'_>> {
        self.streams.keys().filter_map(|name| self.stream(name))
    }
}

/// Returns the rules of a stream that only applications use, from its configuration.
fn rules_of_app_stream(index: &HistoryIndex<'_>, stream: &StreamIndex<'_>) -> Option<StreamRules> {
    let config = stream.config();
    let replicas = config.map(|config| StreamConfig::of(config).replicas());
    let is_used =
        config.is_some() || !stream.acknowledged.is_empty() || !stream.app_events.is_empty();
    is_used.then(|| StreamRules {
        replicas: (replicas.and_then(|count| count.try_into().ok())).unwrap_or(1),
        consumers: Vec::new(),
        retention: config.map(RemovalRules::of).unwrap_or_default().limits,
        source: match config.filter(|config| is_copy(config)) {
            Some(config) => {
                copied_source(index, stream, config).unwrap_or(StreamSource::Sources(Vec::new()))
            }
            None => StreamSource::Publishers,
        },
    })
}

fn is_copy(config: &Config) -> bool {
    upstreams(config).next().is_some()
}

/// Returns the upstreams of an application's stream, if it has to store all that they have and its filters select.
fn copied_source(
    index: &HistoryIndex<'_>,
    stream: &StreamIndex<'_>,
    config: &Config,
) -> Option<StreamSource> {
    let starts_later = upstream_configs(stream.requests.last()?.1).any(|(_, one)| {
        one["opt_start_seq"].as_u64() > Some(1) || one["opt_start_time"].is_string()
    });
    let names = upstreams(config).map(|name| StreamId::parse(stream.name).neighbour(name));
    let mut names: Vec<_> = names.collect::<BTreeSet<_>>().into_iter().collect();
    let keeps_originals = |name: &String| {
        let config = index
            .streams
            .get(name.as_str())
            .and_then(StreamIndex::config);
        config.is_some_and(|one| !is_copy(one) && !StreamConfig::of(one).is_queue())
    };
    if starts_later || !stream.settings.routing.is_supported() || !names.iter().all(keeps_originals)
    {
        None
    } else if StreamConfig::of(config).is_mirror() {
        names.pop().map(StreamSource::Mirror)
    } else {
        Some(StreamSource::Sources(names))
    }
}

impl<'a> StreamCheck<'a> {
    pub(crate) fn is_declared(&self) -> bool {
        self.rules.streams.contains_key(self.stream.name)
    }

    /// Whether it is an object bucket whose objects no step reads, because it is defined or an application uses it.
    pub(crate) fn is_unused_bucket(&self) -> bool {
        let stream = self.stream;
        let has_other_use = stream.settings.created.is_some() || !stream.acknowledged.is_empty();
        self.stream_rules.source == StreamSource::Objects
            && has_other_use
            && !stream.has_object_steps
    }

    /// Whether `min_acknowledged` applies to it alone.
    pub(crate) fn needs_messages(&self) -> bool {
        let has_workload = self
            .upstreams()
            .chain([*self])
            .any(|one| !one.stream.sent.is_empty());
        has_workload || (self.index.apps.events.is_empty() && !self.index.checks_only_backups())
    }

    pub(crate) fn is_sourced(&self) -> bool {
        matches!(self.stream_rules.source, StreamSource::Sources(_))
    }

    pub(crate) fn upstreams(&self) -> impl Iterator<Item = Self> + use<'a> {
        let (model, names) = (self.model, self.stream_rules.source.upstreams().iter());
        names.filter_map(|name| model.stream(name))
    }

    /// The mirrors of the stream, and the streams that source it.
    pub(crate) fn downstreams(&self) -> impl Iterator<Item = Self> + use<'a> {
        let name = self.stream.name;
        self.model.streams().filter(move |copy| {
            copy.stream_rules
                .source
                .upstreams()
                .iter()
                .any(|upstream| upstream == name)
        })
    }

    /// The messages of the completely read replicas, one replica after the other.
    pub(crate) fn stored(&self) -> impl Iterator<Item = &'a Fingerprint> + use<'a> {
        (self.replicas.values()).flat_map(|replica| replica.messages.iter().copied())
    }

    pub(crate) fn key_of(&self, stored: &'a Fingerprint) -> Key<'a> {
        key_of(self.index, &self.state.keys, stored)
    }

    /// Whether the stream stores a message, or the promoted mirror that replaced it.
    pub(crate) fn is_kept(&self, key: Key<'a>) -> bool {
        let successor = || self.model.streams.get(self.stream.successor?);
        self.state.stored.contains(&key) || successor().is_some_and(|one| one.stored.contains(&key))
    }

    /// What has become of a message that the stream acknowledged.
    pub(crate) fn fate(&self, message: &AckedMessage<'_>) -> Fate {
        let messages = &self.stream.acknowledged;
        let position =
            messages.binary_search_by_key(&message.acked_event, |other| other.acked_event);
        position.map_or(Fate::Unknown(Doubt::StreamUnread), |position| {
            self.state.fates[position]
        })
    }

    /// All acknowledged messages with their fates.
    pub(crate) fn fates(&self) -> impl Iterator<Item = (&'a AckedMessage<'a>, Fate)> + use<'a> {
        self.stream
            .acknowledged
            .iter()
            .zip(self.state.fates.iter().copied())
    }

    /// The acknowledged messages whose fate meets a condition.
    pub(crate) fn messages_with<F: Fn(Fate) -> bool>(
        &self,
        condition: F,
    ) -> impl Iterator<Item = &'a AckedMessage<'a>> + use<'a, F> {
        self.fates()
            .filter_map(move |(message, fate)| condition(fate).then_some(message))
    }

    /// Whether a message is lost that the scenario does not allow to be.
    pub(crate) fn has_unexpected_loss(&self) -> bool {
        self.messages_with(Fate::is_violation).next().is_some()
    }

    /// The acknowledged messages of all upstreams, each after its upstream.
    pub(super) fn originals(&self) -> impl Iterator<Item = (Self, &'a AckedMessage<'a>)> + use<'a> {
        self.upstreams().flat_map(|upstream| {
            let messages = upstream.stream.acknowledged.iter();
            messages.map(move |message| (upstream, message))
        })
    }

    /// What has become of the messages of the upstreams in this stream.
    pub(crate) fn copies(&self) -> impl Iterator<Item = MessageCopy<'a>> + use<'a> {
        let fates = self.originals().zip(&self.state.copy_fates);
        fates.map(|((upstream, original), fate)| MessageCopy {
            upstream: upstream.stream.name,
            original,
            fate: *fate,
        })
    }

    /// The messages of the upstreams that only this stream had, and that it has lost.
    pub(crate) fn lost_copies(&self) -> impl Iterator<Item = &'a AckedMessage<'a>> + use<'a> {
        let lost = self.copies().filter(|copy| copy.fate == CopyFate::Lost);
        lost.map(|copy| copy.original)
    }

    /// Returns the subjects under which the stream can store a message of itself or of an upstream.
    pub(crate) fn subjects_here(
        &self,
        origin: &StreamIndex<'_>,
        message: &AckedMessage<'_>,
    ) -> Vec<String> {
        let subject = origin.subject_of(message);
        match origin.name == self.stream.name {
            true => vec![subject.into_owned()],
            false => self.stream.settings.routing.copied(origin.name, &subject),
        }
    }

    /// When the last replica was read.
    pub(crate) fn read_at_us(&self) -> u64 {
        let read = self.replicas.values().map(|replica| replica.read_at_us);
        read.max().unwrap_or_default()
    }

    /// Returns the first and last sequence of the stream, as reported by its leader or else as stored by the replicas.
    pub(crate) fn bounds(&self) -> Option<(u64, u64)> {
        let mut stored = self.state.by_sequence.keys().copied();
        (self.stream.bounds).or_else(|| stored.clone().next().zip(stored.next_back()))
    }
}
