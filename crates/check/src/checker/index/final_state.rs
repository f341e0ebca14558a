//! Adds the final state of replicas, and the facts about the account, to the index.

use super::events::{EventNumber, Replica, ReplicaState};
use super::{HistoryIndex, parse_time_ns};
use crate::checker::finding::Part;
use crate::compat::remarks::parse_unjudged;
use crate::history::{AccountFact, Event};

impl<'a> HistoryIndex<'a> {
    /// Adds the final state of streams and replicas.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other events are no part of it"
    )]
    pub(super) fn add_final_state(&mut self, at_us: u64, event: &'a Event) {
        match event {
            Event::StreamBounds {
                stream,
                first_sequence,
                last_sequence,
                bytes,
            } => {
                let stream = self.stream(stream);
                stream.bounds = Some((*first_sequence, *last_sequence));
                stream.bytes = *bytes;
            }
            Event::NewestInFirstCluster { stream, id } => {
                self.stream(stream).newest_in_first_cluster = Some(id);
            }
            Event::ObjectPut { stream, .. } | Event::ObjectsRead { stream, .. } => {
                self.stream(stream).has_object_steps = true;
            }
            Event::StreamMissing { stream } => self.stream(stream).is_missing = true,
            Event::ReplicaMessage {
                stream,
                node,
                message,
            } => self.replica(stream, node).messages.push(message),
            Event::ReplicaRead {
                stream,
                node,
                messages,
                defects,
            } => {
                let replica = self.replica(stream, node);
                replica.is_complete = replica.messages.len() as u64 == *messages;
                replica.defects = defects;
                replica.read_at_us = at_us;
            }
            Event::ReplicaUnreadable {
                stream,
                node,
                reason,
            } => self.replica(stream, node).unreadable = Some(reason),
            Event::ReplicaReported {
                stream,
                node,
                messages,
                first_sequence,
                last_sequence,
            } => {
                self.replica(stream, node).reported = Some(ReplicaState {
                    messages: *messages,
                    first: *first_sequence,
                    last: *last_sequence,
                });
            }
            _ => {}
        }
    }

    /// Adds the settings and the final state of the account.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other facts are settings"
    )]
    pub(super) fn add_account_fact(&mut self, number: EventNumber, fact: &'a AccountFact) {
        match fact {
            AccountFact::Intended(stream) => {
                self.stream(&stream.name).account.intended = Some(stream);
            }
            AccountFact::Stream { stream, found } => {
                self.stream(stream).account.found = Some(found);
            }
            AccountFact::Consumer {
                stream,
                consumer,
                found,
            } => {
                let consumers = &mut self.stream(stream).account.consumers;
                consumers.insert(consumer, found);
            }
            AccountFact::Probed {
                stream,
                consumer,
                outcome,
            } => {
                let probes = &mut self.stream(stream).account.probes;
                probes.push((number, consumer.as_deref(), outcome));
            }
            AccountFact::Undeclared { streams } => self.undeclared = streams,
            AccountFact::UndeclaredConsumers { stream, consumers } => {
                self.stream(stream).account.undeclared = consumers;
            }
            AccountFact::Unlisted { stream } => self.unlisted.push(stream.as_deref()),
            AccountFact::MaxDestroyed { messages } => self.max_destroyed = Some(*messages),
            AccountFact::Service(fact) => self.service.add(number, self.events[number].at_us, fact),
            AccountFact::Command(record) => self.commands.push((number, record)),
            AccountFact::FinalCluster(state) => self.final_cluster = Some(state),
            AccountFact::UnhealthyAllowed => self.allows_unhealthy = true,
            AccountFact::EvidenceRequired => self.requires_evidence = true,
            AccountFact::AgreementTimedOut => self.has_lasting_disagreement = true,
            AccountFact::CreationTime { stream, at } => {
                self.stream(stream).account.created_ns = parse_time_ns(at);
            }
            AccountFact::ServerVersion { version } => self.server_versions.push(version.clone()),
            AccountFact::RepeatsAllowed => self.allows_repeats = true,
            AccountFact::UnusedAccount { name } => self.unused_accounts.push(name),
            AccountFact::UndeclaredGone { stream } => self.undeclared_gone.push(stream),
            AccountFact::MustCheck { except } => self.must_check_except = Some(except),
            AccountFact::ConsumersObserved { consumers } => {
                self.observed_consumers.insert(number, consumers);
            }
            AccountFact::OutOfScope { text } => self.add_out_of_scope(text),
            AccountFact::Unjudged { stream, reason } => drop(self.obstacles.insert(stream, reason)),
            AccountFact::NotAwaited { stream, consumer } => self.not_awaited.push(match consumer {
                Some(name) => Part::consumer(stream, name),
                None => Part::Stream(stream.clone()),
            }),
            AccountFact::CleanupTimedOut { stream } => {
                self.stream(stream).account.has_leftovers = true;
            }
            other => self.add_setting(number, other),
        }
    }

    /// Adds the settings and the initial messages of streams and consumers.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the caller has added the other facts"
    )]
    fn add_setting(&mut self, number: EventNumber, fact: &'a AccountFact) {
        match fact {
            AccountFact::StreamCreated { stream, config, .. } => {
                self.stream(stream).set_routing(config);
                self.stream(stream).settings.add(number, fact);
            }
            AccountFact::ConsumerCreated { stream, .. }
            | AccountFact::ConsumerUpdated { stream, .. }
            | AccountFact::ConsumerDeleted { stream, .. }
            | AccountFact::InitialConsumer { stream, .. }
            | AccountFact::DeliveryGap { stream, .. } => {
                self.stream(stream).settings.add(number, fact);
            }
            AccountFact::PayloadSize { stream, bytes } => {
                self.stream(stream).settings.payload_bytes = Some(*bytes);
            }
            AccountFact::InitialSize { stream, bytes } => {
                let stream = self.stream(stream);
                let initial = &stream.settings.initial;
                let (messages, last) =
                    (initial.len() as u64, initial.last().map_or(0, |own| own.0));
                stream.sizes.add(last, messages, *bytes);
            }
            AccountFact::InitialMessage {
                stream,
                message,
                age_us,
                ttl,
            } => {
                self.initial_ids.insert(&message.id);
                let at_us = self.events[number].at_us;
                self.stream(stream)
                    .add_initial(number, at_us, message, *age_us, ttl.as_deref());
            }
            _ => {}
        }
    }

    fn add_out_of_scope(&mut self, text: &'a str) {
        self.out_of_scope.push(text);
        if let Some((stream, reason)) = parse_unjudged(text) {
            self.obstacles.entry(stream).or_insert(reason);
        }
    }

    fn replica(&mut self, stream: &'a str, node: &'a str) -> &mut Replica<'a> {
        self.stream(stream).replicas.entry(node).or_default()
    }
}
