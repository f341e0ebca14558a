//! What a published message asks its stream to do, and the batches that wait for their commit.

use std::collections::HashMap;

use crate::history::{AppEvent, AppPublish, AppRemoval, PublishOutcome};
use lifeboat_archive::internal::protocol::{Message, text};
use lifeboat_model::internal::Digest;

/// Receives the events.
pub(super) type Sink<'a> = &'a mut dyn FnMut(AppEvent);

/// Mirrors, and some servers, remove the headers that begin like this.
const CONDITIONS: [&[u8]; 2] = [b"Nats-Expected-", b"Nats-Batch-"];
/// Servers can add or change headers of a message that has one of these.
const REWRITTEN: [&str; 5] = [
    "Nats-Incr",
    "Nats-Request-Info",
    "Nats-Schedule",
    "Nats-Schedule-Next",
    "Nats-Trace-Dest",
];
/// Some servers store this name in lower case, however a client spells it.
const TRACE_PARENT: &str = "traceparent";

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Publish {
    pub(super) event: AppPublish,
    /// The subject whose earlier messages it replaces. `>` stands for all.
    replaces: Option<String>,
}

impl Publish {
    fn of(now_us: u64, message: &Message<'_>) -> Self {
        let (subject, header) = (text(message.subject), |name| message.header(name).map(text));
        let schedule = header("Nats-Schedule");
        let replaces = match header("Nats-Rollup") {
            Some(rollup) if rollup.eq_ignore_ascii_case("all") => Some(String::from(">")),
            Some(_) => Some(subject.clone()),
            None if schedule.is_some() => Some(subject.clone()),
            // It cancels a schedule (ADR-51).
            None => header("Nats-Scheduler")
                .filter(|_| message.header("Nats-Schedule-Next") == Some(b"purge")),
        };
        let is_rewritten = REWRITTEN.iter().any(|name| message.header(name).is_some())
            || message.has_header_in_any_case(TRACE_PARENT);
        let event = AppPublish {
            sent_at_us: now_us,
            subject,
            payload: Digest::of(message.payload),
            headers: (!is_rewritten).then(|| header_digests(message.headers)),
            bytes: Some(
                (message.subject.len() + message.headers.len() + message.payload.len()) as u64,
            ),
            is_counter: message.header("Nats-Incr").is_some(),
            due: schedule.and_then(|own| Some(own.strip_prefix("@at ")?.trim().to_owned())),
            target: header("Nats-Schedule-Target"),
            is_unplaced: false,
            id: header("Nats-Msg-Id"),
            ttl: header("Nats-TTL"),
            is_duplicate: false,
            outcome: unknown("no response"),
        };
        Self { event, replaces }
    }

    /// Whether it repeats an earlier attempt. The response can then be that of the first one.
    pub(super) fn repeats(&mut self, earlier: &Self) -> bool {
        let sent_at_us = std::mem::replace(&mut self.event.sent_at_us, earlier.event.sent_at_us);
        let is_equal = self == earlier;
        if !is_equal {
            self.event.sent_at_us = sent_at_us;
        }
        is_equal
    }

    /// Records it with its outcome, or as unknown.
    pub(super) fn finish(
        mut self,
        outcome: Option<PublishOutcome>,
        is_duplicate: bool,
        sink: Sink<'_>,
    ) {
        if let (Some(subject), Some(PublishOutcome::Acknowledged(ack)), false) =
            (self.replaces, &outcome, is_duplicate)
        {
            sink(AppEvent::Removed(AppRemoval {
                stream: ack.stream.clone().unwrap_or_default(),
                filter: Some(subject).filter(|subject| subject != ">"),
                first: 0,
                last: ack.sequence.saturating_sub(1),
                is_rollup: true,
                certain_until_us: None,
                keep: None,
            }));
        }
        self.event.is_duplicate = is_duplicate;
        self.event.outcome = outcome.unwrap_or(self.event.outcome);
        sink(AppEvent::Published(self.event));
    }
}

fn unknown(reason: &str) -> PublishOutcome {
    let reason = reason.to_owned();
    PublishOutcome::Unknown { reason }
}

/// See [`AppPublish::headers`].
fn header_digests(block: &[u8]) -> [Digest; 2] {
    let lines = || block.split_inclusive(|byte| *byte == b'\n');
    let is_condition = |line: &&[u8]| CONDITIONS.iter().any(|prefix| line.starts_with(prefix));
    let whole = Digest::of_headers(block);
    if !lines().any(|line| is_condition(&line)) {
        return [whole; 2];
    }
    let others: Vec<_> = lines().filter(|line| !is_condition(line)).collect();
    [whole, Digest::of_headers(&others.concat())]
}

/// The messages of atomic and fast batches (ADR-50), of which only the commit gets an acknowledgement.
#[derive(Debug, Default)]
pub(super) struct Batches {
    /// By id, each with the size of its messages. A fast batch keeps only its newest one.
    open: HashMap<Box<[u8]>, (Vec<Publish>, usize)>,
    pub(super) bytes: usize,
}

impl Batches {
    /// Adds a published message. Returns the messages for which its response counts, and their size. They get consecutive
    /// sequences.
    pub(super) fn add(
        &mut self,
        now_us: u64,
        message: &Message<'_>,
        sink: Sink<'_>,
    ) -> Option<(Vec<Publish>, usize)> {
        let size = size_of::<Publish>() + message.subject.len() + message.headers.len();
        let fast = message.reply.and_then(fast_batch);
        let (id, is_stored, is_commit) = match (fast, message.header("Nats-Batch-Id")) {
            (Some((id, operation)), _) => (id, operation <= b'2', b"23".contains(&operation)),
            (None, Some(id)) => {
                let commit = message.header("Nats-Batch-Commit");
                (id, commit != Some(b"eob"), commit.is_some())
            }
            (None, None) if message.reply.is_none() => {
                sink(AppEvent::Sent(Publish::of(now_us, message).event));
                return None;
            }
            (None, None) => return Some((vec![Publish::of(now_us, message)], size)),
        };
        let (mut members, mut bytes) = self.open.remove(id).unwrap_or_default();
        self.bytes -= bytes;
        if is_stored && (fast.is_some() || message.header("Nats-Batch-Sequence") == Some(b"1")) {
            // Other messages can come between those of a fast batch. An atomic one starts again.
            for mut earlier in members.drain(..).filter(|_| fast.is_some()) {
                earlier.event.is_unplaced = true;
                earlier.finish(
                    Some(unknown("a fast batch names no sequence for it")),
                    false,
                    sink,
                );
            }
            bytes = 0;
        }
        if is_stored {
            members.push(Publish::of(now_us, message));
            bytes += size + id.len();
        } else if let Some(last) = members.last_mut().filter(|_| fast.is_none()) {
            // The server marks it as the commit.
            last.event.headers = None;
        }
        if is_commit {
            return Some((members, bytes));
        }
        self.bytes += bytes;
        self.open.insert(id.into(), (members, bytes));
        None
    }

    /// Gives up the batches that got no message after a time.
    pub(super) fn give_up_until(&mut self, until_us: u64, sink: Sink<'_>) {
        let is_old = |members: &[Publish]| {
            members
                .last()
                .is_none_or(|last| last.event.sent_at_us <= until_us)
        };
        let mut old: Vec<_> = (self.open.extract_if(|_, (members, _)| is_old(members))).collect();
        old.sort_by(|one, other| one.0.cmp(&other.0));
        for (_, (members, bytes)) in old {
            self.bytes -= bytes;
            members
                .into_iter()
                .for_each(|one| one.finish(None, false, sink));
        }
    }
}

/// Returns the id and the operation of a fast batch from its reply subject: `ID.FLOW.GAP.SEQUENCE.OPERATION.$FI`. The
/// operations are start, append, commit, commit without this message, and ping.
fn fast_batch(reply: &[u8]) -> Option<(&[u8], u8)> {
    let mut tokens = reply
        .strip_suffix(b".$FI")?
        .rsplitn(5, |byte| *byte == b'.');
    let &[operation] = tokens.next()? else {
        return None;
    };
    Some((tokens.nth(3)?, operation))
}
