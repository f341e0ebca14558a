//! Finds the moment at which a stream had recovered, in what the nodes reported during the drill.
//!
//! These reports only date a recovery. Whether the replicas are really complete is decided from their disks. So no step has
//! to wait for a recovery in order to measure it.

use crate::checker::index::{EventNumber, Fault, HistoryIndex, StreamIndex};
use crate::history::{
    Event, NodeStatus, Observation, ReplicaObservation, StepResult, StreamObservation,
};
use lifeboat_model::internal::config::StreamConfig;

/// What an observation shows of a stream.
#[derive(Clone, Copy)]
enum Health {
    /// It has a leader, and all replicas had caught up at this time.
    Complete(u64),
    /// It lacks a leader or a replica, or a replica lacks messages.
    Broken,
    /// A node did not respond in time. After a fault that is its effect; later, the machine may just be busy.
    Silent,
    Unknown,
}

pub(super) struct StreamTimeline<'a> {
    index: &'a HistoryIndex<'a>,
    stream: &'a StreamIndex<'a>,
    fault: &'a Fault,
    replicas: usize,
    /// The newest message from before the fault that the stream has at the end.
    needed_sequence: u64,
}

impl<'a> StreamTimeline<'a> {
    pub(super) fn new(
        index: &'a HistoryIndex<'a>,
        fault: &'a Fault,
        stream: &'a StreamIndex<'a>,
        replicas: usize,
    ) -> Self {
        let stored = stream.stored();
        let wall = index.wall_time_ns(fault.start_us);
        let earlier = stored.filter(|message| {
            let sent = stream.sent.get(message.id.as_str());
            sent.is_some_and(|sent| sent.event < fault.start_event)
                || wall
                    .is_some_and(|fault_ns| index.is_foreign(message) && message.time_ns < fault_ns)
        });
        Self {
            needed_sequence: earlier.map(|message| message.sequence).max().unwrap_or(0),
            index,
            stream,
            fault,
            replicas,
        }
    }

    /// Returns when the stream became complete for the last time. If it never was incomplete, that is the end of the first
    /// fault.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "other events show nothing of the replicas"
    )]
    pub(super) fn recovered_at_us(&self) -> Option<u64> {
        let (events, name) = (self.index.events, self.stream.name);
        let injected = self.fault.end_event.unwrap_or(self.fault.start_event);
        let end = self.confirmation().or_else(|| self.failed_last_step());
        let mut recovered = Some(events[injected].at_us);
        let (mut is_restoring, mut follows_fault) = (false, false);
        for (number, timed) in events.iter().enumerate().skip(self.fault.start_event) {
            let health = match &timed.event {
                Event::ClusterObserved { seen } if !is_restoring => {
                    // An isolated leader reports that it leads until another one is elected.
                    recovered.take_if(|_| self.has_new_leader(number, seen));
                    self.health(number, seen)
                }
                Event::RestoreStarted { stream, .. } if stream == name => {
                    is_restoring = true;
                    Health::Broken
                }
                Event::Recovered { stream } if stream == name => {
                    is_restoring = false;
                    Health::Complete(timed.at_us)
                }
                Event::RestoreFinished { stream, .. } if stream == name => {
                    is_restoring = false;
                    Health::Unknown
                }
                Event::FaultStarted { .. } => {
                    follows_fault = true;
                    Health::Unknown
                }
                Event::MirrorPromoted { stream, .. } if stream == name => {
                    recovered = None;
                    Health::Complete(timed.at_us)
                }
                Event::WorkloadStopped if recovered.is_some() && !follows_fault => break,
                _ => Health::Unknown,
            };
            match health {
                Health::Complete(at_us) => {
                    (recovered, follows_fault) = (recovered.or(Some(at_us)), false);
                }
                Health::Broken => recovered = None,
                Health::Silent if follows_fault => recovered = None,
                Health::Silent | Health::Unknown => {}
            }
            if end == Some(number) {
                break;
            }
        }
        // Another program can delete and restore a stream between two polls.
        let restore = (self.stream.restores.last()).filter(|restore| restore.outside.is_some());
        let restored = restore.and_then(|restore| restore.end);
        let deletion = self.stream.outside_deletion;
        if deletion.is_some_and(|event| {
            self.stream.restores.last().and_then(|last| last.end) < Some(event)
        }) {
            return None;
        }
        recovered.map(|at_us| at_us.max(restored.map_or(0, |end| events[end].at_us)))
    }

    /// Whether a time is later than the failed step that ended the runbook before any step found the stream complete.
    pub(super) fn is_after_failure(&self, at_us: u64) -> bool {
        let failed = self
            .failed_last_step()
            .filter(|_| self.confirmation().is_none());
        failed.is_some_and(|event| at_us > self.index.events[event].at_us)
    }

    /// Whether the scenario expects fewer replicas than the stream is configured for, and no step takes that as its recovery.
    pub(super) fn stays_degraded(&self) -> bool {
        let intended = self.stream.account.intended;
        let configured = intended.map(|stream| StreamConfig::of(&stream.config).replicas());
        configured.is_some_and(|configured| configured > self.replicas as u64)
            && self.confirmation().is_none()
    }

    /// Returns the last step after all faults that found the stream complete. Later elections are no part of the recovery.
    fn confirmation(&self) -> Option<EventNumber> {
        let is_confirmation = |event: &Event| matches!(event, Event::Recovered { stream } if stream == self.stream.name);
        let last = (self.index.events.iter()).rposition(|timed| is_confirmation(&timed.event))?;
        (last > self.index.faults.last()?.start_event).then_some(last)
    }

    /// Returns the end of the last step if it failed. The drill then heals the network, which is no recovery either.
    fn failed_last_step(&self) -> Option<EventNumber> {
        let mut events = self.index.events.iter().enumerate().rev();
        let (number, result) = events.find_map(|(number, timed)| {
            let Event::StepFinished { result, .. } = &timed.event else {
                return None;
            };
            Some((number, result))
        })?;
        matches!(
            result,
            StepResult::Failed { .. } | StepResult::NotRun { .. }
        )
        .then_some(number)
    }

    fn has_new_leader(&self, number: EventNumber, seen: &'a Observation) -> bool {
        let leader = |seen: &'a Observation| Some(&seen.stream(self.stream.name)?.leader()?.node);
        let mut earlier = self.index.observations.range(..number).rev();
        let before = earlier.find_map(|(_, seen)| leader(seen));
        (before.zip(leader(seen))).is_some_and(|(before, now)| before != now)
    }

    fn health(&self, number: EventNumber, seen: &Observation) -> Health {
        let (events, name) = (self.index.events, self.stream.name);
        let stream = seen.stream(name);
        let complete = stream.filter(|stream| stream.replicas.len() >= self.replicas);
        let Some((stream, leader)) = complete.and_then(|stream| Some((stream, stream.leader()?)))
        else {
            let mut nodes = seen.nodes.iter();
            return match nodes.any(|node| node.state == NodeStatus::Unresponsive) {
                true => Health::Silent,
                false => Health::Broken,
            };
        };
        let has_old = |replica: &&ReplicaObservation| replica.last_sequence >= self.needed_sequence;
        if !has_old(&leader) || stream.replicas.iter().filter(has_old).count() < self.replicas {
            return Health::Broken;
        }
        if self.have_caught_up(stream, stream) {
            return Health::Complete(events[number].at_us);
        }
        // Under load, followers are always a little behind. They have caught up if they have these messages next time.
        let Some((next, later)) = self.index.observations.range(number + 1..).next() else {
            return Health::Unknown;
        };
        match (later.stream(name)).is_some_and(|later| self.have_caught_up(stream, later)) {
            true => Health::Complete(events[*next].at_us),
            false => Health::Broken,
        }
    }

    /// Whether enough replicas have the messages `later` that the leader had `earlier`, unless it has removed them.
    fn have_caught_up(&self, earlier: &StreamObservation, later: &StreamObservation) -> bool {
        let (Some(before), Some(now)) = (earlier.leader(), later.leader()) else {
            return false;
        };
        let removed = now.last_sequence.saturating_sub(now.messages);
        let complete = later.replicas.iter().filter(|replica| {
            let earlier = earlier.replicas.iter().find(|old| old.node == replica.node);
            // A replica that has skipped messages reports the last sequence too.
            let lacked = earlier.map(|old| old.last_sequence.saturating_sub(old.messages));
            replica.last_sequence >= before.last_sequence
                && lacked.is_some_and(|lacked| lacked <= removed)
        });
        complete.count() >= self.replicas
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;
    use crate::checker::{Model, Rules, StreamRules, recovery_span};
    use crate::history::{LossScope, NodeObservation, PublishOutcome, TimedEvent};
    use lifeboat_model::internal::Digest;

    fn finished(id: &str, outcome: PublishOutcome) -> Event {
        Event::PublishFinished {
            stream: String::from("S"),
            id: id.to_owned(),
            region: None,
            outcome,
        }
    }

    /// Parses one event per second. An observation has the last sequence of each node's replica: `*` marks the leader, `-` a
    /// stopped node, `?` one that did not respond, and `/` precedes a lower number of messages.
    fn event(text: &str) -> Event {
        let stream = String::from("S");
        let (mut nodes, mut replicas) = (Vec::new(), Vec::new());
        match text {
            "fault" => {
                let (fault, node) = (String::from("kill"), String::from("n1"));
                return Event::FaultStarted { fault, node };
            }
            "done" => {
                let result = StepResult::Done;
                return Event::StepFinished { number: 1, result };
            }
            "failed" => {
                let reason = String::new();
                let result = StepResult::Failed { reason };
                return Event::StepFinished { number: 2, result };
            }
            "waited" => return Event::Recovered { stream },
            "aborted" => return Event::DrillAborted { reason: stream },
            "sent" | "next" => {
                return Event::PublishStarted {
                    stream,
                    id: text.to_owned(),
                    subject: String::new(),
                    headers: Digest::of(b""),
                    payload: Digest::of(b""),
                };
            }
            "acked" => return finished("next", PublishOutcome::acknowledged(8)),
            "too large" | "maximum bytes exceeded" => {
                let reason = text.to_owned();
                return finished("sent", PublishOutcome::Rejected { reason });
            }
            "restore" => {
                let backup = String::from("b");
                return Event::RestoreStarted { stream, backup };
            }
            _ => {}
        }
        for (number, word) in text.split(' ').enumerate() {
            let node = format!("n{number}");
            let state = match word {
                "-" => NodeStatus::Stopped,
                "?" => NodeStatus::Unresponsive,
                _ => NodeStatus::Running,
            };
            let numbers = word.trim_start_matches('*');
            let (last, messages) = numbers.split_once('/').unwrap_or((numbers, numbers));
            replicas.extend(last.parse().map(|last_sequence| ReplicaObservation {
                node: node.clone(),
                leads: word.starts_with('*'),
                messages: messages.parse().unwrap(),
                first_sequence: 1,
                last_sequence,
            }));
            nodes.push(NodeObservation {
                node,
                state,
                leads_meta: false,
            });
        }
        let streams = vec![StreamObservation { stream, replicas }];
        Event::ClusterObserved {
            seen: Observation { nodes, streams },
        }
    }

    #[rstest]
    #[case::without_a_wait("- *5 5, 0 *7 7, 9 *9 9, 11 *11 11", Some(4))]
    #[case::late_wait("- *5 5, 9 *9 9, 11 *11 11, 13 *13 13, waited", Some(3))]
    #[case::wait_before_the_next_poll("- *5 5, 0 *7 7, waited", Some(4))]
    #[case::followers_under_load("- *5 5, 8 *9 8, 10 *11 10, 12 *13 12", Some(4))]
    #[case::replica_skipped_messages("- *5 5, 7/0 *7 7, 9/2 *9 9, 11 *11 11", Some(5))]
    #[case::no_leader("5 5 5, 5 5 5, *5 5 5", Some(4))]
    #[case::second_outage("- *5 5, 7 *7 7, fault, done, 7 - *8, 9 9 *9", Some(7))]
    #[case::isolated_follower("5 *5 5, 5 *7 7, 5 *9 9, 5 *11 11, 13 *13 13", Some(6))]
    #[case::slow_poll_afterwards("- *5 5, 7 *7 7, ? *9 9, 11 *11 11", Some(3))]
    #[case::election_after_the_wait("- *5 5, 7 *7 7, waited, 9 9 9, *9 9 9", Some(3))]
    #[case::harmless_fault("5 *5 5, 7 *7 7", Some(1))]
    #[case::empty_stream_is_replaced("- - -, *0 0 0, restore, *5 5 5, waited", Some(6))]
    #[case::crashed_at_its_start("? *5 5, ? *7 7", None)]
    #[case::isolated_leader("*5 5 5, *5 5 5, 5 *5 5", Some(4))]
    #[case::new_replica_is_seen_empty("0 *5 5, 3 *7 7, 9 *9 9", Some(4))]
    #[case::caught_up_after_the_drill_healed("- *5 5, 5 *7 7, failed, 9 *9 9", None)]
    #[case::before_another_step_failed("- *5 5, 7 *7 7, failed, 9 *9 9", Some(3))]
    #[case::aborted("- *5 5, 7 *7 7, aborted", None)]
    #[case::rejected_at_first("- *5 5, 7 *7 7, sent, too large", Some(3))]
    #[case::rejected_until_the_end("- *5 5, 7 *7 7, 7 *7 7, 7 *7 7, sent, too large", None)]
    #[case::full(
        "- *5 5, 7 *7 7, 7 *7 7, 7 *7 7, sent, maximum bytes exceeded",
        Some(3)
    )]
    #[case::accepted_later("- *5 5, 7 *7 7, 7 *7 7, sent, too large, next, acked", Some(8))]
    #[case::full_for_a_while(
        "- *5 5, 7 *7 7, 7 *7 7, sent, maximum bytes exceeded, next, acked",
        Some(3)
    )]
    #[case::never("- *5 5, - *7 7", None)]
    fn recovery_ends_when_the_replicas_are_complete(
        #[case] after_fault: &str,
        #[case] seconds: Option<u64>,
    ) {
        let texts = ["fault", "done"].into_iter().chain(after_fault.split(", "));
        let timed = |(second, text): (u64, _)| TimedEvent {
            at_us: second * 1_000_000,
            event: event(text),
        };
        let mut events: Vec<_> = (0..).zip(texts).map(timed).collect();
        // The index knows a stream only from events of its own.
        events.push(TimedEvent {
            at_us: u64::MAX,
            event: Event::StreamPurged {
                stream: String::from("S"),
                below: 0,
            },
        });
        let rules = StreamRules {
            replicas: 3,
            consumers: Vec::new(),
            retention: Default::default(),
            source: Default::default(),
        };
        let rules = Rules {
            lost: LossScope::Nothing,
            recovery_time: None,
            write_outage: None,
            min_acknowledged: 0,
            streams: [(String::from("S"), rules)].into(),
        };
        let span = recovery_span(&Model::new(&rules, &HistoryIndex::new(&events)));
        assert_eq!(span, seconds.map(|seconds| (0, seconds * 1_000_000)));
    }
}
