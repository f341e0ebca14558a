//! Formats the end of a recovery: what came back, what is still missing, and what no source shows.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Value, json};

use super::layout::elapsed_text;
use super::tally::{TallyRow, tally_json, tally_text};
use super::triage::brief_triage_text;
use lifeboat_archive::internal::model::parse_time_ns;
use lifeboat_archive::internal::time_text;
use lifeboat_engine::internal::triage::recovery::{Recovery, Remedy, StreamRecord, remedy_for};
use lifeboat_engine::internal::triage::{StreamTriage, Triage};

const NANOSECONDS: i64 = 1_000_000_000;

pub(crate) fn recovery_text(recovery: &Recovery, healthy: &Triage, elapsed: Duration) -> String {
    let rows = rows_of(recovery);
    let mut lines: Vec<_> = (!rows.is_empty())
        .then(|| tally_text(&rows))
        .into_iter()
        .collect();
    lines.extend(remarks_of(recovery, healthy));
    // The word "healthy" must not stand above a loss.
    lines.push(brief_triage_text(healthy));

    let elapsed = elapsed_text(elapsed);
    lines.push(format!("The recovery took {elapsed}."));
    if (recovery.journal.streams.values()).any(|record| record.remedy == Remedy::Restored) {
        lines.push(String::from(
            "Now run `sync` on each server, and take a backup. Then start the clients and the scheduled backups.",
        ));
    }
    lines.join("\n")
}

/// `error` says why the recovery is not finished.
pub(crate) fn recovery_json(recovery: &Recovery, error: Option<&str>, elapsed: Duration) -> Value {
    let healthy = recovery.triage.as_ref().filter(|_| error.is_none());
    json!({
        "recovered": error.is_none(),
        "error": error,
        "tally": tally_json(&rows_of(recovery)),
        "notes": healthy.map(|healthy| remarks_of(recovery, healthy)).unwrap_or_default(),
        "seconds": elapsed.as_secs(),
        "triage": recovery.triage,
    })
}

/// Returns the streams of the last tally.
pub(crate) fn rows_of(recovery: &Recovery) -> Vec<TallyRow> {
    let streams = recovery.triage.iter().flat_map(|triage| &triage.streams);
    let rows = streams.filter_map(|stream| {
        let label = stream.label();
        let record = recovery.journal.streams.get(&label)?;
        let count = recovery.counts.get(&label)?.clone();
        Some(TallyRow::new(label, count, |lack| {
            remedy_for(stream, record, lack)?.command
        }))
    });
    rows.collect()
}

fn remarks_of(recovery: &Recovery, healthy: &Triage) -> Vec<String> {
    let existing: BTreeSet<_> = healthy.streams.iter().map(StreamTriage::label).collect();
    let mut remarks = BTreeMap::<Remark, Vec<&str>>::new();
    for (label, record) in &recovery.journal.streams {
        let is_counted = recovery.counts.contains_key(label);
        for remark in Remark::about(record, existing.contains(label), is_counted) {
            remarks.entry(remark).or_default().push(label);
        }
    }
    let sentences = remarks.iter();
    sentences
        .map(|(remark, labels)| remark.describe(&labels.join(", ")))
        .collect()
}

/// What the table does not say about a stream. Streams with the same remark share a line.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Remark {
    BackWithServers,
    ConsumersRestored,
    Gone,
    Accepted(String),
    AcceptedLoss,
    AcceptedUnknown,
    IncompleteStep,
    GapAfterBackup(String),
    GapBeforeFailure,
    OnlyOnLostServers,
}

impl Remark {
    fn about(record: &StreamRecord, exists: bool, is_counted: bool) -> impl Iterator<Item = Self> {
        let outcome = match record.remedy {
            _ if !exists => record.accepted.is_none().then_some(Self::Gone),
            Remedy::ConsumersRestored => Some(Self::ConsumersRestored),
            Remedy::Servers if !is_counted && record.accepted.is_none() => {
                Some(Self::BackWithServers)
            }
            Remedy::Servers | Remedy::Republished | Remedy::Restored => None,
        };
        let gap = match &record.backup_time {
            Some(time) if record.remedy == Remedy::Restored => {
                let second_ns = parse_time_ns(time).map(|time_ns| time_ns - time_ns % NANOSECONDS);
                Some(Self::GapAfterBackup(time_text(second_ns)))
            }
            Some(_) | None if record.has_lost_quorum => Some(Self::OnlyOnLostServers),
            Some(_) | None => {
                (record.remedy >= Remedy::Republished).then_some(Self::GapBeforeFailure)
            }
        };
        let accepted = record.accepted.clone().map(Self::Accepted);
        let accepted_loss = record.accepted_loss.map(|_| {
            if record.accepts_unknown {
                Self::AcceptedUnknown
            } else {
                Self::AcceptedLoss
            }
        });
        let incomplete = (record.is_incomplete && record.remedy == Remedy::Restored)
            .then_some(Self::IncompleteStep);
        [outcome, accepted, accepted_loss, incomplete, gap]
            .into_iter()
            .flatten()
    }

    fn describe(&self, streams: &str) -> String {
        match self {
            Self::BackWithServers => {
                format!("Healthy again without a repair, and not counted: {streams}.")
            }
            Self::ConsumersRestored => format!("Consumers restored from the backup: {streams}."),
            Self::Gone => format!("Lost, because no server and no backup has them: {streams}."),
            Self::Accepted(finding) => format!("Accepted for {streams}: {finding}."),
            Self::AcceptedLoss => format!("Accepted for {streams}: what the table shows."),
            Self::AcceptedUnknown => format!(
                "Accepted for {streams}: an incomplete count, so more can be missing than the table shows."
            ),
            Self::IncompleteStep => format!(
                "Unknown: whether the lines with `incomplete` above still apply to {streams}. Read them, and run the triage again in two minutes."
            ),
            Self::GapAfterBackup(time) => {
                format!(
                    "Unknown: whatever was published to {streams} between {time} and the failure. Consumers can receive again what was finished in that time."
                )
            }
            Self::GapBeforeFailure => format!(
                "Unknown: whatever was published to {streams} before the failure, and no backup or disk has."
            ),
            Self::OnlyOnLostServers => {
                format!(
                    "Unknown: the messages of {streams} that had reached only the lost servers."
                )
            }
        }
    }
}
