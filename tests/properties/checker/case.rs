//! One mutation of one stream: its random choices, the changed history, and the verdict.

use std::borrow::Cow;
use std::fmt::Debug;

use lifeboat_check::checker::{FindingKind, StreamRules};
use lifeboat_check::history::{Event, TimedEvent};
use lifeboat_model::internal::Fingerprint;

use super::sample::{Sample, Stream};

pub(super) type Choices = [u16; 5];

/// Changes the history. Returns nothing if it does not apply, or if the history does not decide whether it is harmful.
pub(super) type Mutation = fn(&mut Case<'_>) -> Option<Verdict>;

#[derive(Debug, PartialEq)]
pub(super) enum Verdict {
    /// The drill must fail, with a finding of each group.
    Harmful(Vec<&'static [FindingKind]>),
    /// The drill must pass.
    Harmless,
}

/// The drill must fail with one of these findings.
pub(super) fn harmful(kinds: &'static [FindingKind]) -> Option<Verdict> {
    Some(Verdict::Harmful(vec![kinds]))
}

pub(super) const LOST: &[FindingKind] = &[
    FindingKind::LostPrefix,
    FindingKind::LostMiddle,
    FindingKind::LostSuffix,
];

pub(super) struct Case<'a> {
    pub(super) sample: &'a Sample,
    pub(super) name: &'a str,
    pub(super) stream: &'a Stream,
    pub(super) rules: &'a StreamRules,
    pub(super) events: Cow<'a, [TimedEvent]>,
    /// What was chosen, for the message of a failure.
    pub(super) notes: Vec<String>,
    choices: Choices,
}

impl<'a> Case<'a> {
    pub(super) fn new(sample: &'a Sample, name: &'a str, choices: Choices) -> Self {
        Self {
            sample,
            name,
            stream: &sample.streams[name],
            rules: &sample.rules.streams[name],
            events: Cow::Borrowed(&sample.events),
            notes: Vec::new(),
            choices,
        }
    }

    /// Chooses an item. In a long list, the first and the last one are more likely, because checks go wrong at the ends.
    pub(super) fn choose<T: Debug>(&mut self, items: impl IntoIterator<Item = T>) -> Option<T> {
        let mut items: Vec<T> = items.into_iter().collect();
        let last = items.len().checked_sub(1)?;
        let choice = usize::from(self.choices[self.notes.len()]);
        let item = items.swap_remove(match choice % 8 {
            0 if last > 8 => 0,
            1 if last > 8 => last,
            _ => choice / 8 % (last + 1),
        });
        self.notes.push(format!("{item:?}"));
        Some(item)
    }

    /// Chooses an event, and returns it to be changed.
    pub(super) fn choose_event(&mut self, fits: impl Fn(&Event) -> bool) -> Option<&mut Event> {
        let events = self.sample.events.iter().enumerate();
        let fitting = events.filter(|(_, timed)| fits(&timed.event));
        let at = self.choose(fitting.map(|(at, _)| at))?;
        Some(self.event(at))
    }

    pub(super) fn event(&mut self, at: usize) -> &mut Event {
        &mut self.events.to_mut()[at].event
    }

    pub(super) fn all_events(&mut self) -> impl Iterator<Item = &mut Event> {
        let events = self.events.to_mut().iter_mut();
        events.map(|timed| &mut timed.event)
    }

    pub(super) fn insert(&mut self, at: usize, event: Event) {
        let at_us = self.events[at].at_us;
        self.events.to_mut().insert(at, TimedEvent { at_us, event });
    }

    /// Whether a message had reached the maximum age when the replicas were read.
    pub(super) fn is_expired(&self, id: &str) -> bool {
        let age = self.rules.retention.age_ns;
        let publish = self.sample.publishes.get(id);
        age.zip(publish).is_some_and(|(age_ns, publish)| {
            self.sample.events[publish.started].at_us + age_ns / 1000 <= self.stream.read_at_us
        })
    }

    /// The stored messages that have not expired.
    pub(super) fn stored(&self) -> Vec<&'a Fingerprint> {
        let messages = self.stream.replicas.values().take(1).flatten();
        messages.filter(|one| !self.is_expired(&one.id)).collect()
    }

    /// Whether a consumer received a message from the stream as it is at the end.
    pub(super) fn was_delivered(&self, id: &str) -> bool {
        let mut deliveries = self.stream.deliveries.iter();
        deliveries.any(|(at, _, message)| message.id == id && *at > self.stream.rebuilt)
    }

    /// Changes the messages of one replica, or of all. If all change, the servers also report the new state.
    pub(super) fn change_replicas(
        &mut self,
        only: Option<&str>,
        change: impl Fn(&mut Vec<Fingerprint>),
    ) {
        let (name, replicas) = (self.name, &self.stream.replicas);
        let is_changed =
            |stream: &str, node: &str| stream == name && only.is_none_or(|only| only == node);
        let changed = |node: &str| {
            let mut messages = replicas[node].clone();
            change(&mut messages);
            messages.sort_by_key(|message| message.sequence);
            messages
        };
        let mut events = Vec::new();
        for mut timed in std::mem::take(self.events.to_mut()) {
            if matches!(&timed.event, Event::ReplicaMessage { stream, node, .. } if is_changed(stream, node))
            {
                continue;
            }
            if let Event::ReplicaRead {
                stream,
                node,
                messages,
                ..
            } = &mut timed.event
                && is_changed(stream, node)
            {
                let stored = changed(node);
                *messages = stored.len() as u64;
                events.extend(stored.into_iter().map(|message| TimedEvent {
                    at_us: timed.at_us,
                    event: Event::ReplicaMessage {
                        stream: stream.clone(),
                        node: node.clone(),
                        message,
                    },
                }));
            }
            events.push(timed);
        }
        self.events = Cow::Owned(events);
        if let (None, Some((node, old))) = (only, replicas.first_key_value()) {
            self.report_state(old, &changed(node));
        }
    }

    fn report_state(&mut self, old: &[Fingerprint], new: &[Fingerprint]) {
        let name = self.name;
        let move_ends = |first: &mut u64, last: &mut u64| {
            *last = new.last().map_or(*last, |one| one.sequence.max(*last));
            *first = new.first().map_or(*last + 1, |one| one.sequence);
        };
        for event in self.all_events() {
            if let Event::StreamBounds {
                stream,
                first_sequence,
                last_sequence,
                bytes,
            } = event
                && stream == name
            {
                move_ends(first_sequence, last_sequence);
                *bytes = bytes.map(|bytes| bytes * new.len() as u64 / old.len().max(1) as u64);
            } else if let Event::ReplicaReported {
                stream,
                messages,
                first_sequence,
                last_sequence,
                ..
            } = event
                && stream == name
            {
                move_ends(first_sequence, last_sequence);
                *messages = new.len() as u64;
            }
        }
    }
}
