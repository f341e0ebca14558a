//! Mutations of the stored messages, on one replica or on all.

use std::collections::BTreeSet;

use lifeboat_check::checker::FindingKind::{
    self, Altered, Damaged, Duplicated, MirrorBehind, Reordered, ReplicaCount, ReplicaDivergence,
    ReplicaIncomplete, Unexpected,
};
use lifeboat_check::history::{Event, LossScope};
use lifeboat_check::model::StreamSource;
use lifeboat_model::internal::{Digest, Fingerprint, RetentionPolicy};

use super::case::{Case, LOST, Mutation, Verdict, harmful};

pub(super) const MUTATIONS: &[(&str, Mutation)] = &[
    ("drop a message on one replica", drop_on_one),
    ("drop messages on all replicas", drop_on_all),
    ("alter a message", alter),
    ("repeat a message", repeat),
    ("reorder two messages", reorder),
    ("invent a message", invent),
    ("add a message of another client", add_foreign),
    ("bring a message back", bring_back),
    ("remove a replica", remove_replica),
    ("damage a replica", damage),
    ("report another state", misreport),
];

/// A sequence after all recorded ones.
const LATER: u64 = 10_000_000;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Field {
    Subject,
    Headers,
    Payload,
    Time,
}

impl Field {
    pub(super) const ALL: [Self; 4] = [Self::Subject, Self::Headers, Self::Payload, Self::Time];

    pub(super) fn alter(self, message: &mut Fingerprint) {
        match self {
            Self::Subject => message.subject.push('x'),
            Self::Headers => message.headers = Digest::of(b"other"),
            Self::Payload => message.payload = Digest::of(b"other"),
            Self::Time => message.time_ns += 1,
        }
    }
}

impl<'a> Case<'a> {
    /// Chooses one of several replicas that store unexpired messages, or an empty one of a stream without a maximum age.
    fn choose_replica(&mut self) -> Option<&'a str> {
        let replicas = &self.stream.replicas;
        let is_over = self.rules.retention.age_ns.is_some() && self.stored().is_empty();
        let nodes = replicas.keys().filter(|_| replicas.len() > 1 && !is_over);
        self.choose(nodes.map(String::as_str))
    }

    /// Chooses one replica, or all of them.
    fn choose_scope(&mut self) -> Option<Option<&'a str>> {
        self.stream.replicas.keys().next()?;
        let is_one = self.choose([true, false])?;
        Some(is_one.then(|| self.choose_replica()).flatten())
    }

    /// What other clients sent is unknown, as are the chunks of objects.
    fn is_own(&self, message: &Fingerprint) -> bool {
        self.sample.publishes.contains_key(&message.id)
    }

    fn is_sourced(&self) -> bool {
        matches!(self.rules.source, StreamSource::Sources(_))
    }

    /// Whether a mirror and its upstream both store a message.
    fn is_mirrored(&self, id: &str) -> bool {
        let mut streams = self.sample.rules.streams.iter();
        streams.any(|(mirror, rules)| {
            matches!(&rules.source, StreamSource::Mirror(upstream)
                if (mirror == self.name || upstream == self.name)
                    && self.sample.stores(mirror, id)
                    && self.sample.stores(upstream, id))
        })
    }
}

/// Replicas that differ are always harmful. `shown` is the finding that the message itself causes.
fn verdict(only: Option<&str>, shown: Option<&'static [FindingKind]>) -> Option<Verdict> {
    let divergence = only.map(|_| &[ReplicaDivergence][..]);
    let groups: Vec<_> = shown.into_iter().chain(divergence).collect();
    Some(match groups.is_empty() {
        true => Verdict::Harmless,
        false => Verdict::Harmful(groups),
    })
}

fn drop_on_one(case: &mut Case<'_>) -> Option<Verdict> {
    let node = case.choose_replica()?;
    let message = case.choose(case.stored())?;
    case.change_replicas(Some(node), |stored| stored.retain(|one| one != message));
    let is_owed = case.rules.source.is_published() && must_be_kept(case, message);
    if case.rules.retention.age_ns.is_some() {
        // Replicas expire their oldest messages at different times, so they may begin at different sequences.
        return harmful(&[ReplicaIncomplete]).filter(|_| is_owed);
    }
    verdict(Some(node), is_owed.then_some(&[ReplicaIncomplete]))
}

/// Whether the stream has promised a message, and no consumer or step can have removed it.
fn must_be_kept(case: &Case<'_>, message: &Fingerprint) -> bool {
    let mut deliveries = case.stream.deliveries.iter();
    let is_received = deliveries.any(|(_, _, one)| one.id == message.id);
    let may_be_consumed = match case.rules.retention.policy {
        RetentionPolicy::Limits => false,
        RetentionPolicy::WorkQueue => is_received,
        RetentionPolicy::Interest => is_received && !case.has_idle_consumer(),
    };
    case.sample.promise(&message.id).is_some()
        && !may_be_consumed
        && !case.stream.has_unknown_deletions
}

fn drop_on_all(case: &mut Case<'_>) -> Option<Verdict> {
    let stored = case.stored();
    let at = case.choose(0..stored.len())?;
    let range = case.choose([at..at + 1, at..at + 1, 0..at + 1, at..stored.len()])?;
    let dropped = &stored[range.clone()];
    let (first, last) = (dropped[0].sequence, dropped.last()?.sequence);
    case.change_replicas(None, |stored| {
        stored.retain(|one| !(first..=last).contains(&one.sequence));
    });
    // The history lacks the sizes of messages, so it does not show how many fit into a limit.
    let may_fit = case.rules.retention.bytes.is_some() && range.start == 0;
    if may_fit && dropped.len() * 3 < stored.len() * 2 || case.stream.is_replaced {
        return None;
    }
    let mut kept = dropped.iter().filter(|one| must_be_kept(case, one));
    let upstreams = case.rules.source.upstreams();
    let is_upstream = |id| upstreams.iter().any(|one| case.sample.stores(one, id));
    if upstreams.is_empty() {
        kept.next().and(harmful(LOST))
    } else if kept.clone().any(|one| is_upstream(&one.id)) {
        harmful(&[MirrorBehind])
    } else {
        // A promoted mirror has acknowledged these itself.
        let is_own = kept.any(|one| is_acknowledged_here(case, one));
        harmful(LOST).filter(|_| is_own)
    }
}

fn is_acknowledged_here(case: &Case<'_>, message: &Fingerprint) -> bool {
    let publish = case.sample.publishes.get(&message.id);
    publish.is_some_and(|publish| {
        let ack = publish.ack.as_ref();
        ack.is_some_and(|ack| ack.stream.as_ref().unwrap_or(&publish.stream) == case.name)
    })
}

fn alter(case: &mut Case<'_>) -> Option<Verdict> {
    let only = case.choose_scope()?;
    let message = case.choose(case.stored())?;
    let field = case.choose(Field::ALL)?;
    case.change_replicas(only, |stored| {
        let mut messages = stored.iter_mut();
        field.alter(messages.find(|one| *one == message).unwrap());
    });
    if !case.is_own(message) {
        return verdict(only, None);
    }
    // Only servers know the time of a message, and the headers that they add. A second copy has to show them.
    let is_from_server = field == Field::Time
        || field == Field::Headers && (case.is_sourced() || case.stream.has_copies);
    let has_copy = case.was_delivered(&message.id) || case.is_mirrored(&message.id);
    match (is_from_server, only) {
        (false, _) => verdict(only, Some(&[Altered])),
        (true, Some(_)) => verdict(only, None),
        (true, None) => harmful(&[Altered]).filter(|_| has_copy && !case.stream.has_copies),
    }
}

fn append(case: &mut Case<'_>, only: Option<&str>, message: &Fingerprint, id: &str) {
    case.change_replicas(only, |stored| {
        stored.push(Fingerprint {
            sequence: LATER,
            id: id.to_owned(),
            ..message.clone()
        });
    });
}

fn repeat(case: &mut Case<'_>) -> Option<Verdict> {
    let only = case.choose_scope()?;
    let message = case.choose(case.stored())?;
    append(case, only, message, &message.id);
    verdict(only, case.is_own(message).then_some(&[Duplicated]))
}

fn invent(case: &mut Case<'_>) -> Option<Verdict> {
    let only = case.choose_scope()?;
    let id = case.choose(case.sample.publishes.keys())?;
    let message = &case.sample.publishes[id].message;
    append(case, only, message, &format!("{id}0000000"));
    let is_recorded = case.rules.source != StreamSource::Objects;
    verdict(only, Some(&[Unexpected])).filter(|_| is_recorded)
}

fn add_foreign(case: &mut Case<'_>) -> Option<Verdict> {
    let only = case.choose_scope()?;
    let id = case.choose(["", "from-another-client"])?;
    let mut message = case.sample.publishes.values().next()?.message.clone();
    message.subject = String::from("another.subject");
    append(case, only, &message, id);
    verdict(only, None)
}

/// Exchanges the sequences of two neighbours. If all replicas have the new order, consumers saw it, too.
fn reorder(case: &mut Case<'_>) -> Option<Verdict> {
    let only = case.choose_scope()?;
    let stored = case.stored();
    let at = case.choose(1..stored.len())?;
    let (a, b) = (stored[at - 1], stored[at]);
    let exchange = |message: &mut Fingerprint| {
        if message == a {
            message.sequence = b.sequence;
        } else if message == b {
            message.sequence = a.sequence;
        }
    };
    case.change_replicas(only, |stored| stored.iter_mut().for_each(exchange));
    if only.is_some() {
        return verdict(only, None);
    }
    let name = case.name;
    for event in case.all_events() {
        if let Event::MessageDelivered {
            stream, message, ..
        } = event
            && stream == name
        {
            exchange(message);
        }
    }
    if !case.is_own(a) && !case.is_own(b) {
        return Some(Verdict::Harmless);
    }
    let (first, second) = (case.sample.promise(&a.id)?.0, case.sample.promise(&b.id)?.0);
    if case.stream.has_copies {
        None
    } else if case.is_sourced() && first.stream != second.stream {
        // Nothing defines the order between two upstreams.
        case.sample.at_risk.is_none().then_some(Verdict::Harmless)
    } else {
        harmful(&[Reordered])
    }
}

/// Stores an acknowledged message again that no replica has.
fn bring_back(case: &mut Case<'_>) -> Option<Verdict> {
    let (sample, stream) = (case.sample, case.stream);
    let only = case.choose_scope()?;
    let stored = stream.replicas.values().flatten();
    let stored: BTreeSet<_> = stored.map(|one| &one.id).collect();
    let absent = sample.publishes.iter().filter(|(id, publish)| {
        publish.stream == case.name && publish.ack.is_some() && !stored.contains(id)
    });
    let absent: Vec<_> = absent.map(|(id, _)| id).collect();
    let publish = &sample.publishes[case.choose(absent)?];
    let mut deliveries = stream.deliveries.iter().map(|(_, _, message)| message);
    let delivered = deliveries.find(|message| message.id == publish.message.id);
    let mut message = delivered.unwrap_or(&publish.message).clone();
    message.sequence = publish.ack.as_ref()?.sequence;
    case.change_replicas(only, |stored| stored.push(message.clone()));
    let is_removed = stream.removed.contains(&message.sequence) && stream.rebuilt == 0;
    if is_removed || is_undone(case, publish.started, publish.finished) {
        harmful(&[Unexpected])
    } else if case.rules.retention.age_ns.is_some() {
        // A server that stops earlier has expired fewer messages.
        let is_oldest = stream.replicas.values().all(|stored| {
            let first = stored.first();
            first.is_some_and(|first| first.sequence == message.sequence + 1)
        });
        (is_oldest && stream.rebuilt == 0).then_some(Verdict::Harmless)
    } else {
        // Servers evict late at times, so only a difference between replicas is harmful.
        only.and(verdict(only, None))
    }
}

/// Whether a publish lies between the only backup or disk copy and the return to it.
fn is_undone(case: &Case<'_>, started: usize, finished: usize) -> bool {
    let positions = |fits: &dyn Fn(&Event) -> bool| -> Vec<usize> {
        let events = case.sample.events.iter().enumerate();
        let fitting = events.filter(|(_, timed)| fits(&timed.event));
        fitting.map(|(at, _)| at).collect()
    };
    let (copies, returns) = match case.sample.rules.lost {
        LossScope::AfterBackup => (
            positions(
                &|event| matches!(event, Event::BackupFinished { stream, .. } if stream == case.name),
            ),
            positions(
                &|event| matches!(event, Event::DeleteStarted { stream } | Event::RestoreStarted { stream, .. } if stream == case.name),
            ),
        ),
        LossScope::AfterCopy => (
            positions(&|event| matches!(event, Event::DiskSnapshotFinished { .. })),
            positions(&|event| matches!(event, Event::DiskRollbackStarted { .. })),
        ),
        LossScope::Nothing | LossScope::BeforeFault | LossScope::Unsynced => return false,
    };
    matches!((&copies[..], &returns[..]), ([copy], [back] | [back, _]) if *copy < started && finished < *back)
}

fn remove_replica(case: &mut Case<'_>) -> Option<Verdict> {
    let (name, removed) = (case.name, case.choose_replica()?);
    case.events.to_mut().retain(|timed| {
        !matches!(&timed.event,
            Event::ReplicaMessage { stream, node, .. } | Event::ReplicaRead { stream, node, .. }
                if stream == name && node == removed)
    });
    harmful(&[ReplicaCount])
}

fn damage(case: &mut Case<'_>) -> Option<Verdict> {
    let name = case.name;
    let fits = |event: &Event| matches!(event, Event::ReplicaRead { stream, .. } if stream == name);
    if let Event::ReplicaRead { defects, .. } = case.choose_event(fits)? {
        defects.push(String::from("1.blk: wrong checksum"));
    }
    harmful(&[Damaged])
}

/// A replica that can't be read from disk reports that it lacks a message.
fn misreport(case: &mut Case<'_>) -> Option<Verdict> {
    let name = case.name;
    let (lacks_first, lacks_last) = case.choose([(1, 0), (0, 1), (0, 0)])?;
    let fits = |event: &Event| matches!(event, Event::ReplicaReported { stream, messages: 1.., .. } if stream == name);
    if let Event::ReplicaReported {
        messages,
        first_sequence,
        last_sequence,
        ..
    } = case.choose_event(fits)?
    {
        *messages -= 1;
        *first_sequence += lacks_first;
        *last_sequence -= lacks_last;
    }
    harmful(&[ReplicaDivergence]).filter(|_| case.rules.retention.age_ns.is_none())
}
