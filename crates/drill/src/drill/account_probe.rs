//! Sends a probe message through each stream at the end of a drill: to its consumers, and to the streams that copy it.
//!
//! Probe messages are left out when the replicas are read, so the other checkers do not see them.

use std::time::Duration;

use futures_util::future::join_all;
use lifeboat_wait::{Probe, until};

use super::account_read::{CorrectStream, record};
use super::consumer_probe::probe_consumer;
use super::drain::MAX_MIRROR_PATIENCE;
use super::final_read::{PATIENCE, SettledStream, record_bounds};
use super::subject_probe::probe_subjects;
use crate::environment::{DrillContext, have_same_end, replicas_equal};
use crate::history::{AccountFact, ProbeOutcome, PubAck};
use crate::probe::{NAME, ProbeError, ProbeMessage, RESPONSE_TIMEOUT, receive};
use lifeboat_client::internal::{Connection, Delivery};
use lifeboat_model::internal::Digest;
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_spec::internal::StreamSpec;

/// How long replicas get to store a probe message and its acknowledgement, so that the servers stop while they are idle.
const REPLICATED_WITHIN: Duration = Duration::from_secs(2);

/// Probes the streams that are as intended. Returns the payload digests of the probe messages.
pub(super) async fn probe_account(
    context: &DrillContext<'_>,
    all: &[SettledStream],
    correct: &[CorrectStream<'_>],
) -> Vec<Digest> {
    let available = correct.iter();
    let available = available.filter(|one| one.intended.has_quorum || one.settled.is_settled);
    let streams: Vec<_> = available
        .filter(|one| one.intended.accepts_messages)
        .collect();
    if streams.is_empty() {
        return Vec::new();
    }
    let connections = match context.connections().await {
        Ok(connections) => connections,
        Err(error) => {
            for stream in streams {
                let reason = error.reason().to_owned();
                record_probe(context, stream, None, ProbeOutcome::Unknown { reason });
            }
            return Vec::new();
        }
    };
    let prober = Prober {
        context,
        connections,
        all,
        streams: &streams,
    };
    let settled = streams.iter().filter(|stream| stream.settled.is_settled);
    join_all(settled.map(|stream| prober.try_subjects(stream))).await;
    let origins = streams
        .iter()
        .filter(|one| upstreams_of(context, one.settled).is_empty());
    let digests = join_all(origins.map(|stream| prober.probe(stream))).await;
    digests.into_iter().flatten().collect()
}

/// The streams that a stream copies now. A promoted mirror has none.
fn upstreams_of<'a>(context: &DrillContext<'_>, stream: &'a SettledStream) -> &'a [String] {
    match context.promotions.get(&stream.spec.name) {
        Some(_) => &[],
        None => stream.spec.source.upstreams(),
    }
}

/// Whether a probe message can evict the oldest message.
fn is_limited(stream: &StreamSpec) -> bool {
    stream.retention.messages.is_some() || stream.retention.bytes.is_some()
}

fn record_probe(
    context: &DrillContext<'_>,
    stream: &CorrectStream<'_>,
    consumer: Option<String>,
    outcome: ProbeOutcome,
) {
    let fact = AccountFact::Probed {
        stream: stream.intended.name.clone(),
        consumer,
        outcome,
    };
    record(context, fact);
}

fn outcome_of(error: ProbeError) -> ProbeOutcome {
    match error {
        ProbeError::NotApplicable(reason) => ProbeOutcome::NotApplicable { reason },
        ProbeError::Rejected(reason) => ProbeOutcome::Rejected { reason },
        ProbeError::Unknown(reason) => ProbeOutcome::Unknown { reason },
    }
}

struct Prober<'p, 'a> {
    context: &'p DrillContext<'a>,
    connections: Vec<Connection>,
    all: &'p [SettledStream],
    /// The streams that should pass a probe message on.
    streams: &'p [&'p CorrectStream<'p>],
}

impl Prober<'_, '_> {
    fn connection(&self, stream: &CorrectStream<'_>) -> &Connection {
        &self.connections[stream.settled.spec.details.account]
    }

    async fn try_subjects(&self, stream: &CorrectStream<'_>) {
        if let Err(error) = probe_subjects(self.connection(stream), &stream.intended.config).await {
            record_probe(self.context, stream, None, outcome_of(error));
        }
    }

    /// Returns the digest of the probe message, if one was sent.
    async fn probe(&self, stream: &CorrectStream<'_>) -> Option<Digest> {
        let (context, name) = (self.context, &stream.intended.name);
        let message = match self.prepare(stream).await {
            Ok(message) => message,
            Err(error) => {
                if matches!(error, ProbeError::NotApplicable(_)) {
                    self.pull_consumers(stream, None).await;
                }
                record_probe(context, stream, None, outcome_of(error));
                return None;
            }
        };
        match message.publish(self.connection(stream), name).await {
            Ok(ack) => {
                let ack = PubAck {
                    sequence: ack.sequence,
                    stream: Some(ack.stream).filter(|other| other != name),
                    domain: ack.domain,
                };
                record_probe(context, stream, None, ProbeOutcome::Acknowledged(ack));
                let subject = stream
                    .settled
                    .spec
                    .details
                    .routing
                    .stored(message.subject());
                self.pull_consumers(stream, Some((&message, &subject)))
                    .await;
                self.follow_copies(stream, &message, &subject).await;
            }
            Err(error) => {
                if matches!(error, ProbeError::NotApplicable(_)) {
                    self.pull_consumers(stream, None).await;
                }
                record_probe(context, stream, None, outcome_of(error));
            }
        }
        self.settle(stream.settled).await;
        Some(message.digest())
    }

    /// Creates the probe message, unless it would change what the other checkers find.
    async fn prepare(&self, stream: &CorrectStream<'_>) -> Result<ProbeMessage, ProbeError> {
        let (spec, config) = (&stream.settled.spec, &stream.intended.config);
        let message = ProbeMessage::new(config)?;
        let subject = spec.details.routing.stored(message.subject());
        // A subject without the name of the probe is one that the workload uses, too.
        let replaces = |spec: &StreamSpec, subject: &String| {
            spec.retention.per_subject.is_some() && !subject.contains(NAME)
        };
        let mut copies =
            (self.all.iter()).filter(|one| upstreams_of(self.context, one).contains(&spec.name));
        if replaces(spec, &subject)
            || copies.any(|copy| {
                let subjects = copy.spec.details.routing.copied(&spec.name, &subject);
                subjects.iter().any(|one| replaces(&copy.spec, one))
            })
        {
            let reason = "a probe message would replace a message of the same subject";
            return Err(ProbeError::NotApplicable(reason.to_owned()));
        }
        // A new message makes replicas and mirrors catch up, which would hide that they had not.
        for other in self.all.iter().filter(|other| !other.is_settled) {
            let is_copy = upstreams_of(self.context, other).contains(&spec.name);
            let is_behind = other.spec.name == spec.name
                && (is_limited(spec) || !have_same_end(self.context.cluster(), spec).await);
            if is_behind || is_copy && !other.is_missing {
                let reason = format!("the replicas of {} are incomplete", other.spec.name);
                return Err(ProbeError::Unknown(reason));
            }
        }
        Ok(message)
    }

    /// Waits for the message in the mirrors of a stream and in the streams that source it.
    async fn follow_copies(
        &self,
        upstream: &CorrectStream<'_>,
        message: &ProbeMessage,
        subject: &str,
    ) {
        // Other streams can remove the message before it is copied. The last messages of a continuous workload have
        // just shown that the copies work.
        let is_kept = !StreamConfig::of(&upstream.intended.config).is_queue();
        let name = &upstream.intended.name;
        let copies = self.streams.iter();
        let copies = copies.filter(|copy| upstreams_of(self.context, copy.settled).contains(name));
        let follow = copies.map(|copy| async move {
            // A stream with several sources receives several probe messages. One shows that its consumers deliver.
            let is_first = upstreams_of(self.context, copy.settled).first() == Some(name);
            let spec = &copy.settled.spec;
            // In a copy with limits, the message evicts another one, which all replicas have to do before they stop.
            let is_awaited = is_kept
                && (self.context.setup.workload.rate == 0 || is_limited(spec))
                && !StreamConfig::of(&spec.config).is_queue();
            let copied = spec.details.routing.copied(name, subject);
            let Some(subject) = copied.first().filter(|_| is_awaited) else {
                if is_first {
                    self.pull_consumers(copy, None).await;
                }
                return;
            };
            let received = until(MAX_MIRROR_PATIENCE, || async {
                let name = &copy.intended.name;
                match self.connection(copy).last_message(name, subject).await {
                    Ok(Some(stored)) if message.is(&stored) => Probe::Ready(()),
                    Ok(_) => Probe::Pending(format!("{name} does not have it")),
                    Err(error) => Probe::Pending(error.to_string()),
                }
            });
            if let Err(timed_out) = received.await {
                let reason = format!("copying from {name}: {timed_out}");
                return record_probe(self.context, copy, None, ProbeOutcome::Unknown { reason });
            }
            record_probe(self.context, copy, None, ProbeOutcome::Received);
            if is_first {
                self.pull_consumers(copy, Some((message, subject))).await;
            }
            self.settle(copy.settled).await;
        });
        join_all(follow).await;
    }

    /// Pulls from each consumer that has something to deliver. Idle ones deliver the start of their backlog. Only the probe
    /// message is acknowledged, so that streams remove no other.
    async fn pull_consumers(
        &self,
        stream: &CorrectStream<'_>,
        message: Option<(&ProbeMessage, &str)>,
    ) {
        // A pull would take a message away from the application.
        let external = &stream.settled.spec.external_consumers;
        let consumers = stream.consumers.iter();
        let consumers = consumers.filter(|(intended, _)| !external.contains(&intended.name));
        let consumers = consumers.filter(|(_, state)| message.is_some() || state.backlog > 0);
        let pulls = consumers.map(|(intended, state)| async move {
            let (spec, name) = (&stream.settled.spec, Some(intended.name.clone()));
            if spec.has_settings(&intended.name) {
                let received = probe_consumer(
                    self.connection(stream),
                    &spec.name,
                    intended,
                    state,
                    message,
                );
                let outcome = (received.await).map_or_else(outcome_of, |()| ProbeOutcome::Received);
                return record_probe(self.context, stream, name, outcome);
            }
            let consumer = &self
                .connection(stream)
                .consumer(&stream.intended.name, &intended.name);
            let accept = |delivery: Delivery| async move {
                if message.is_some_and(|(message, _)| message.is(&delivery.message)) {
                    // The delivery is the result.
                    let _confirmed = consumer.acknowledge(&delivery, RESPONSE_TIMEOUT).await;
                }
                Probe::Ready(())
            };
            let received = receive(consumer, accept).await;
            let outcome = received.map_or_else(outcome_of, |()| ProbeOutcome::Received);
            record_probe(self.context, stream, name, outcome);
        });
        join_all(pulls).await;
    }

    /// Waits until all replicas have the probe message. In a stream with limits, it evicts the oldest one.
    async fn settle(&self, stream: &SettledStream) {
        let (context, spec) = (self.context, &stream.spec);
        if !context.clusters.is_on_readable_disks(spec) {
            // Its replicas were read before.
            return;
        }
        let evicts = is_limited(spec);
        let within = if evicts { PATIENCE } else { REPLICATED_WITHIN };
        if stream.nodes.len() > 1 && stream.is_settled {
            let _equal = until(within, || replicas_equal(context.cluster(), &spec.name)).await;
        }
        if evicts {
            record_bounds(context, &spec.name).await;
        }
    }
}
