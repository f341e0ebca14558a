//! Mutations of conditional publishes, atomic batches, the jobs of workers, and power failures.

use lifeboat_check::checker::FindingKind::{LostUpdate, Redelivered, TornBatch, Undelivered};
use lifeboat_check::history::{ClientEvent, DiskEvent, Event, PublishOutcome};

use super::case::{Case, LOST, Mutation, Verdict, harmful};

pub(super) const MUTATIONS: &[(&str, Mutation)] = &[
    ("expect another revision", change_revision),
    ("store a part of a batch", tear_stored),
    ("interleave two batches", interleave),
    ("back up a part of a batch", tear_backup),
    ("forget a returned job", forget_job),
    ("ignore the delay of a job", shorten_delay),
    ("exceed max_deliver", exceed_attempts),
    ("promise to sync more", promise_sync),
];

/// Chooses an event of the clients of the stream, and returns its position.
fn choose_client<'a>(
    case: &mut Case<'a>,
    fits: impl Fn(&ClientEvent) -> bool,
) -> Option<(usize, &'a ClientEvent)> {
    let name = case.name;
    let own = (case.sample.events.iter().enumerate()).filter_map(|(at, timed)| {
        let Event::Client { stream, what } = &timed.event else {
            return None;
        };
        (stream == name && fits(what)).then_some((at, what))
    });
    case.choose(own)
}

fn client_event<'a>(case: &'a mut Case<'_>, at: usize) -> Option<&'a mut ClientEvent> {
    let Event::Client { what, .. } = case.event(at) else {
        return None;
    };
    Some(what)
}

fn choose_batch<'a>(case: &mut Case<'a>) -> Option<&'a [String]> {
    let (_, ClientEvent::Batch { ids }) =
        choose_client(case, |what| matches!(what, ClientEvent::Batch { .. }))?
    else {
        return None;
    };
    Some(ids)
}

/// The winner has read an older revision than the last one. A loser may have read anything.
fn change_revision(case: &mut Case<'_>) -> Option<Verdict> {
    let (at, _) = choose_client(
        case,
        |what| matches!(what, ClientEvent::Condition { revision, .. } if *revision > 0),
    )?;
    let (sample, divisor) = (case.sample, case.choose([1, 2, u64::MAX])?);
    let ClientEvent::Condition { id, revision, .. } = client_event(case, at)? else {
        return None;
    };
    *revision = (*revision - 1) / divisor;
    match sample.promise(id) {
        Some(_) => harmful(&[LostUpdate]),
        None => Some(Verdict::Harmless),
    }
}

/// Without a response, a batch may be missing, but only as a whole.
fn tear_stored(case: &mut Case<'_>) -> Option<Verdict> {
    let ids = choose_batch(case)?;
    let kept = case.choose(0..ids.len())?;
    for id in ids {
        let finished = case.sample.publishes[id].finished;
        if let Event::PublishFinished { outcome, .. } = case.event(finished) {
            let reason = String::from("no response");
            *outcome = PublishOutcome::Unknown { reason };
        }
    }
    let gone = case.choose([&ids[kept..], &ids[..ids.len() - kept]])?;
    case.change_replicas(None, |stored| stored.retain(|one| !gone.contains(&one.id)));
    match kept {
        0 => Some(Verdict::Harmless),
        _ => harmful(&[TornBatch]),
    }
}

fn interleave(case: &mut Case<'_>) -> Option<Verdict> {
    let ids = choose_batch(case)?;
    let last = case.sample.promise(ids.last()?)?.1.sequence;
    case.stored().iter().find(|next| next.sequence > last)?;
    case.change_replicas(None, |stored| {
        for one in stored
            .iter_mut()
            .filter(|one| one.sequence.wrapping_sub(last) < 2)
        {
            one.sequence = 2 * last + 1 - one.sequence;
        }
    });
    harmful(&[TornBatch])
}

fn tear_backup(case: &mut Case<'_>) -> Option<Verdict> {
    let (at, _) = choose_client(case, |what| matches!(what, ClientEvent::BackupRead { .. }))?;
    let ids = choose_batch(case)?;
    let kept = case.choose(0..ids.len())?;
    let ClientEvent::BackupRead { messages, .. } = client_event(case, at)? else {
        return None;
    };
    let has_part = kept > 0 && messages.iter().any(|(id, _)| *id == ids[0]);
    messages.retain(|(id, _)| !ids[kept..].contains(id));
    match has_part {
        true => harmful(&[TornBatch]),
        false => Some(Verdict::Harmless),
    }
}

fn forget_job(case: &mut Case<'_>) -> Option<Verdict> {
    let (at, returned) =
        choose_client(case, |what| matches!(what, ClientEvent::JobReturned { .. }))?;
    let ClientEvent::JobReturned { consumer, id, .. } = returned else {
        return None;
    };
    let job = (consumer, id);
    let mut positions = 0..;
    case.events.to_mut().retain(|timed| {
        let is_later = positions.next() > Some(at);
        let is_of_job = matches!(&timed.event,
            Event::MessageDelivered { consumer, message, .. } if (consumer, &message.id) == job)
            || matches!(&timed.event,
                Event::MessageAcked { consumer, id, .. }
                | Event::Client { what: ClientEvent::JobReturned { consumer, id, .. }, .. }
                    if (consumer, id) == job);
        !(is_later && is_of_job)
    });
    harmful(&[Undelivered])
}

/// A job may come later than its worker has asked for, but not earlier.
fn shorten_delay(case: &mut Case<'_>) -> Option<Verdict> {
    let (at, _) = choose_client(case, |what| matches!(what, ClientEvent::JobReturned { .. }))?;
    let requested = case.choose([0, 3_600_000_000])?;
    if let ClientEvent::JobReturned { delay_us, .. } = client_event(case, at)? {
        *delay_us = Some(requested);
    }
    match requested {
        0 => Some(Verdict::Harmless),
        _ => harmful(&[Redelivered]),
    }
}

fn exceed_attempts(case: &mut Case<'_>) -> Option<Verdict> {
    let name = case.name;
    choose_client(case, |what| matches!(what, ClientEvent::JobReturned { .. }))?;
    let fits = |event: &Event| matches!(event, Event::MessageDelivered { stream, consumer, .. } if stream == name && consumer == "thrice");
    if let Event::MessageDelivered { attempt, .. } = case.choose_event(fits)? {
        *attempt = 4;
    }
    harmful(&[Redelivered])
}

/// The same loss is a defect if the servers sync every write, or if the disks were synced just before.
fn promise_sync(case: &mut Case<'_>) -> Option<Verdict> {
    let is_failure = |event: &Event| {
        matches!(
            event,
            Event::Disk {
                what: DiskEvent::PowerOff,
                ..
            }
        )
    };
    let at = (case.sample.events.iter()).position(|timed| is_failure(&timed.event))?;
    let now_us = case.sample.events[at].at_us;
    let promise = case.choose([DiskEvent::SyncInterval(0), DiskEvent::Synced(now_us)])?;
    let nodes = vec![String::from("n1")];
    case.insert(
        at,
        Event::Disk {
            nodes,
            what: promise,
        },
    );
    harmful(LOST)
}
