//! States what a drill has checked of a stream.

use std::collections::BTreeMap;

use super::part::{Coverage, UNKNOWN_CONFIGURATION};
use crate::checker::draft::{Draft, Subject};
use crate::checker::state::{Reason, StreamCheck, stricter_setting};
use crate::history::{CommandRecord, OBSERVED};
use crate::model::StreamSource;
use lifeboat_model::internal::count;

const UNKNOWN_BACKUP: &str =
    "whether its newest backup was restored, because it has several and no step names one";

pub(super) fn of_stream(check: StreamCheck<'_>) -> Coverage {
    let stream = check.stream;
    let mut part = Coverage::new(format!("stream {}", stream.name), Some(stream.name));
    if stream.is_unread() {
        part.unchecked
            .push(String::from("its messages, because no replica was read"));
        return part;
    }
    for reason in check.fates().filter_map(|(_, fate)| fate.reason()) {
        *part.absent.entry(reason).or_default() += 1;
    }
    let foreign = check.state.unrecorded;
    let is_fed = check.upstreams().any(|one| one.stream.published() > 0);
    let mut facts = facts_of(check, &part.absent, is_fed.then_some(foreign));
    if facts.is_empty() && !stream.is_deleted() {
        part.unchecked
            .push(format!("its messages, because {}", why_empty(check)));
        return part;
    }
    if let lost @ 1.. = check.lost_copies().count() as u64 {
        *part.absent.entry(Reason::Lost).or_default() += lost;
        facts.push(format!("at least {lost} lost"));
    }
    part.unchecked.extend(recovery_gaps(check));
    let replicas = count(check.replicas.len() as u64, "replica");
    facts.push(
        match stream
            .replicas
            .values()
            .filter(|one| one.reported.is_some())
            .count()
        {
            _ if stream.is_missing => String::from("it does not exist"),
            0 => format!("{replicas} read"),
            more => format!("{replicas} read, and the counts of {more} more"),
        },
    );
    part.checked = facts.join("; ");
    let is_watched = !stream.has_object_steps && !is_fed;
    if let Some(others @ 1..) = is_watched.then(|| check.messages_of_others()) {
        let messages = count(others, "message");
        part.unchecked.push(format!(
            "the losses of other clients, because the drill saw no publish of {messages}"
        ));
    }
    part.unchecked.extend(
        check.inventory_gap().map(|why| {
            format!("whether it had lost messages before it removed them, because {why}")
        }),
    );
    if !check.is_declared() && stream.requests.is_empty() && !stream.is_deleted() {
        part.unchecked.push(String::from(UNKNOWN_CONFIGURATION));
    }
    if stream.settings.upstreams > check.stream_rules.source.upstreams().len() {
        part.unchecked.push(String::from(
            "a source, because it is no stream of the drill",
        ));
    }
    part
}

/// Whether another program has restored a stream from one of several backups.
fn is_backup_unknown(check: StreamCheck<'_>) -> bool {
    let stream = check.stream;
    let unnamed = (stream.restores.last()).filter(|last| last.backup == OBSERVED);
    // A restore saves the stream that it replaces, so a snapshot of the same step does not count.
    let step_at = |event| check.index.step_at(event);
    (unnamed.zip(stream.other_backup))
        .is_some_and(|(restore, other)| step_at(other) < step_at(restore.start))
}

/// Without the backup, the drill can require only the messages of the oldest one.
pub(super) fn require_known_backup(check: StreamCheck<'_>, report: &mut Draft) {
    if is_backup_unknown(check) {
        Subject::stream(report, check.stream.name)
            .not_checked(&format!("not checked: {UNKNOWN_BACKUP}"));
    }
}

/// Describes what the drill has not proved of the way in which a stream came back.
fn recovery_gaps(check: StreamCheck<'_>) -> impl Iterator<Item = String> {
    let gaps = [
        (is_backup_unknown(check), UNKNOWN_BACKUP),
        (
            check.has_restarted_without_loss(),
            "whether its messages survive, because it came back as a new stream when it had none to lose",
        ),
    ];
    // A restore that has failed is a finding already.
    let has_failed = |(_, command): &(_, &CommandRecord)| {
        command.restores.is_some() && command.failure.is_some()
    };
    let idle = check
        .find_idle_restore()
        .filter(|_| !check.index.commands.iter().any(has_failed));
    let idle = idle.map(|restore| {
        format!(
            "its restore, because {} with `restores` changed no stream, as far as their messages show; if it restores files, publish messages between the backup and the restore",
            check.command_of(restore)
        )
    });
    let gaps = gaps.into_iter().filter(|(applies, _)| *applies);
    let gaps = gaps.map(|(_, text)| String::from(text));
    gaps.chain(idle)
        .chain(check.earlier_recovery_gap())
        .chain(archive_gap(check))
}

/// In a short drill, an upstream still has all messages, so its archive looks complete after a new start. In production it is not.
fn archive_gap(check: StreamCheck<'_>) -> Option<String> {
    let mut upstreams = check
        .upstreams()
        .filter(|_| check.is_left_out_of_restore() && !check.stream.is_missing);
    upstreams.find_map(|upstream| {
        let setting = stricter_setting(
            &upstream.stream_rules.retention,
            &check.stream_rules.retention,
        )?;
        let (name, upstream) = (check.stream.name, upstream.stream.name);
        Some(format!(
            "the messages that only {name} keeps, because the runbook has created it again, and {upstream} removes messages by {setting}; restore {name} from a backup"
        ))
    })
}

/// Describes what was compared of a stream. `foreign` is the number of its other messages, if it has copies of upstreams.
fn facts_of(
    check: StreamCheck<'_>,
    absent: &BTreeMap<Reason, u64>,
    foreign: Option<u64>,
) -> Vec<String> {
    let (stream, state) = (check.stream, check.state);
    let total = stream.acknowledged.len() as u64 + stream.thinned;
    let own = (total > 0).then(|| {
        let stored = format!("{} stored", total - absent.values().sum::<u64>());
        let absent = (absent.iter()).map(|(reason, number)| format!("{number} {}", reason.text()));
        let numbers: Vec<_> = [stored].into_iter().chain(absent).collect();
        format!(
            "{}: {}",
            count(total, "acknowledged message"),
            numbers.join(", ")
        )
    });
    let copies = foreign.map(|foreign| {
        let copies = count(state.stored.len() as u64 - foreign, "message");
        format!(
            "{copies} compared with {}",
            check.stream_rules.source.upstreams().join(", ")
        )
    });
    let objects = (stream.has_object_steps).then(|| String::from("its objects, read by a client"));
    let readers =
        (state.consumers.values()).filter(|one| one.is_ephemeral() && !one.deliveries.is_empty());
    let readers = Some(readers.count() as u64).filter(|readers| *readers > 0);
    let readers = readers
        .map(|readers| format!("the deliveries of {}", count(readers, "ephemeral consumer")));
    [own, copies, objects, readers]
        .into_iter()
        .flatten()
        .collect()
}

/// Explains why a stream has no message that the drill knows.
fn why_empty(check: StreamCheck<'_>) -> String {
    let obstacle = check.index.obstacles.get(check.stream.name);
    match (&check.stream_rules.source, obstacle) {
        (_, Some(reason)) => (*reason).to_owned(),
        (StreamSource::Objects, _) => String::from("no step or application put an object"),
        (StreamSource::Publishers, _) => String::from("it acknowledged none in the drill"),
        (StreamSource::Sources(all), _) if all.is_empty() && !check.is_declared() => {
            String::from("it copies other streams, and the scenario does not declare it")
        }
        (StreamSource::Mirror(_) | StreamSource::Sources(_), _) => {
            String::from("its upstreams acknowledged none in the drill")
        }
    }
}
