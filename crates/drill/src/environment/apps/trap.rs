//! A fault that waits for a certain message of an application.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use crate::interception::Candidate;
use lifeboat_spec::internal::MessageKind;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    Drop,
    /// The stream rejects a publish.
    Reject,
    Delay(Duration),
    /// Closes all connections, and lets new ones wait for this time.
    Disconnect(Duration),
    /// Holds back the message, and all publishes, until the drill has injected its fault.
    Hold,
}

/// The messages that a fault hits.
#[derive(Debug, Clone)]
pub(crate) struct Aim {
    /// Not set for any kind.
    pub(crate) kind: Option<MessageKind>,
    pub(crate) stream: Option<String>,
    /// The number of such messages that pass first.
    pub(crate) after: u64,
    pub(crate) messages: u64,
    /// Whether each stream and each consumer has its own count.
    pub(crate) counts_separately: bool,
}

impl Aim {
    /// Aims at one message.
    pub(crate) fn after(after: u64, kind: Option<MessageKind>, stream: Option<&String>) -> Self {
        Self {
            kind,
            stream: stream.cloned(),
            after,
            messages: 1,
            counts_separately: false,
        }
    }

    pub(crate) fn first_of_each(kind: MessageKind) -> Self {
        Self {
            counts_separately: true,
            ..Self::after(0, Some(kind), None)
        }
    }
}

impl fmt::Display for Aim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self
            .kind
            .map_or_else(|| String::from("message"), |kind| kind.to_string());
        write!(f, "{kind} {}", self.after.saturating_add(1))?;
        if self.messages > 1 {
            write!(f, " to {}", self.after.saturating_add(self.messages))?;
        }
        self.stream
            .iter()
            .try_for_each(|stream| write!(f, " of {stream}"))
    }
}

#[derive(Debug)]
pub(super) struct Trap {
    pub(super) aim: Aim,
    pub(super) effect: Effect,
    /// The matching messages so far, by stream and consumer if they count separately.
    seen: BTreeMap<Option<(String, Option<String>)>, u64>,
    /// The stream of the first message that it has hit.
    pub(super) first_hit: Option<String>,
}

impl Trap {
    pub(super) fn new(aim: Aim, effect: Effect) -> Self {
        Self {
            aim,
            effect,
            seen: BTreeMap::new(),
            first_hit: None,
        }
    }

    /// Counts a message, and returns whether the fault hits it.
    pub(super) fn catches(&mut self, candidate: &Candidate) -> bool {
        let aim = &self.aim;
        if aim.kind.is_some_and(|kind| kind != candidate.kind)
            || aim
                .stream
                .as_ref()
                .is_some_and(|stream| *stream != candidate.stream)
        {
            return false;
        }
        let target = aim
            .counts_separately
            .then(|| (candidate.stream.clone(), candidate.consumer.clone()));
        let seen = self.seen.entry(target).or_default();
        let is_hit = seen
            .checked_sub(aim.after)
            .is_some_and(|hits| hits < aim.messages);
        *seen += 1;
        if is_hit {
            self.first_hit
                .get_or_insert_with(|| candidate.stream.clone());
        }
        is_hit
    }

    /// Explains that it has hit nothing.
    pub(super) fn describe_miss(&self) -> Option<String> {
        let seen: u64 = self.seen.values().sum();
        self.first_hit
            .is_none()
            .then(|| format!("it waited for {}, and the clients had {seen}", self.aim))
    }
}
