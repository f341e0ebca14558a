//! Formats the end of a recovery: what came back, what is still missing, and what no source shows.

use std::collections::BTreeMap;
use std::time::Duration;

use super::triage::brief_triage_text;
use lifeboat_archive::model::{count, parse_time_ns};
use lifeboat_archive::time_text;
use lifeboat_engine::backup::{Lack, SourceKind, Tally};
use lifeboat_engine::triage::recovery::{Count, Recovery, Remedy, StreamRecord, remedy_for};
use lifeboat_engine::triage::{StreamTriage, Triage};

const NANOSECONDS: i64 = 1_000_000_000;

/// A stream that was counted.
struct Row<'a> {
    stream: &'a StreamTriage,
    record: &'a StreamRecord,
    count: &'a Count,
}

pub(crate) fn recovery_text(recovery: &Recovery, healthy: &Triage, elapsed: Duration) -> String {
    let mut lines = vec![brief_triage_text(healthy)];
    lines.extend((!recovery.counts.is_empty()).then(|| counts_text(recovery)));
    let mut sentences = BTreeMap::<Remark, Vec<&str>>::new();
    for (label, record) in &recovery.journal.streams {
        let exists = (healthy.streams.iter()).any(|stream| stream.label() == *label);
        for remark in Remark::about(record, exists, recovery.counts.contains_key(label)) {
            sentences.entry(remark).or_default().push(label);
        }
    }
    lines.extend(
        sentences
            .iter()
            .map(|(remark, labels)| remark.describe(&labels.join(", "))),
    );

    let elapsed = humantime::format_duration(Duration::from_secs(elapsed.as_secs()));
    lines.push(format!("The recovery took {elapsed}."));
    if (recovery.journal.streams.values()).any(|record| record.remedy == Remedy::Restored) {
        lines.push(String::from(
            "Now run `sync` on each server, and take a backup. Then start the clients and the scheduled backups.",
        ));
    }
    lines.join("\n")
}

/// Formats the table of the counted streams, and what explains their other messages.
pub(crate) fn counts_text(recovery: &Recovery) -> String {
    let streams = recovery.triage.iter().flat_map(|triage| &triage.streams);
    let rows: Vec<_> = streams
        .filter_map(|stream| {
            Some(Row {
                stream,
                record: recovery.journal.streams.get(&stream.label())?,
                count: recovery.counts.get(&stream.label())?,
            })
        })
        .collect();
    let mut cells = vec![["stream", "came back", "kept", "still missing"].map(str::to_owned)];
    cells.extend(rows.iter().flat_map(Row::cells));

    let width = |column: usize| cells.iter().map(|row| row[column].chars().count()).max();
    let [names, returned, kept] = [0, 1, 2].map(|column| width(column).unwrap_or(0));
    let table = cells.iter().map(|[name, came_back, other, missing]| {
        format!("{name:names$}  {came_back:>returned$}  {other:>kept$}  {missing}")
    });
    let notes = rows.iter().flat_map(Row::notes);
    table.chain(notes).collect::<Vec<_>>().join("\n")
}

impl Row<'_> {
    /// Each place with missing messages has a line.
    fn cells(&self) -> Vec<[String; 4]> {
        let (figures, missing) = match self.count {
            Count::Taken(tally) => (
                [tally.came_back, tally.kept].map(|figure| figure.to_string()),
                self.describe_missing(tally),
            ),
            Count::NoLogin if self.record.is_incomplete => {
                unknown("a step was incomplete, and a count needs a --context for its account")
            }
            Count::NoLogin => unknown("a count needs a --context for its account"),
            Count::Failed(reason) => unknown(reason),
        };
        let [came_back, kept] = figures;
        let mut start = [self.stream.label(), came_back, kept];
        let lines = missing.into_iter().map(|text| {
            let [name, came_back, kept] = std::mem::take(&mut start);
            [name, came_back, kept, text]
        });
        lines.collect()
    }

    fn describe_missing(&self, tally: &Tally) -> Vec<String> {
        let mut texts: Vec<_> = tally
            .lacks
            .iter()
            .map(|lack| self.describe_lack(lack))
            .collect();
        let consumers = tally.lost_consumers.iter();
        texts.extend(
            consumers.map(|name| format!("consumer {name}, which the replaced stream had")),
        );
        let unread = tally.unread.iter();
        texts.extend(
            unread.map(|source| format!("unknown, because a source can't be read: {source}")),
        );
        if texts.is_empty() {
            texts.push(String::from("none that a backup or disk has"));
        }
        texts
    }

    fn describe_lack(&self, lack: &Lack) -> String {
        let amount = match lack.undecided {
            0 => lack.missing.to_string(),
            undecided => format!("{} to {}", lack.missing, lack.missing + undecided),
        };
        let directory = lack.directory.display();
        let place = match &lack.kind {
            SourceKind::Mirror(name) => format!("{name} has, saved in {directory}"),
            SourceKind::Replaced | SourceKind::Backup | SourceKind::Salvage => {
                format!("{directory} has")
            }
        };
        let remedy = remedy_for(self.stream, self.record, lack).and_then(|step| step.command);
        let command = remedy.map(|command| format!(": {command}"));
        format!("{amount}, which {place}{}", command.unwrap_or_default())
    }

    fn notes(&self) -> Vec<String> {
        let Count::Taken(tally) = self.count else {
            return Vec::new();
        };
        let label = self.stream.label();
        let reasons = [
            (tally.finished, "finished"),
            (tally.expired, "expired"),
            (tally.replaced, "replaced by newer ones"),
        ];
        let reasons: Vec<_> = reasons
            .iter()
            .filter(|(messages, _)| *messages > 0)
            .map(|(messages, reason)| format!("{} {reason}", count(*messages, "message")))
            .collect();
        let mut notes = Vec::new();
        if !reasons.is_empty() {
            notes.push(format!("Not missing from {label}: {}.", reasons.join(", ")));
        }
        if !tally.changed_settings.is_empty() {
            let settings = tally.changed_settings.join(", ");
            notes.push(format!(
                "Settings of {label} that have changed: {settings}."
            ));
        }
        notes
    }
}

fn unknown(reason: &str) -> ([String; 2], Vec<String>) {
    (
        ["?", "?"].map(str::to_owned),
        vec![format!("unknown: {reason}")],
    )
}

/// What the table does not say about a stream. Streams with the same remark share a line.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Remark {
    BackWithServers,
    ConsumersRestored,
    Gone,
    Accepted(String),
    AcceptedLoss,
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
        let accepted_loss = record.accepted_loss.map(|_| Self::AcceptedLoss);
        [outcome, accepted, accepted_loss, gap]
            .into_iter()
            .flatten()
    }

    fn describe(&self, streams: &str) -> String {
        match self {
            Self::BackWithServers => {
                format!("Back with their servers, and not counted: {streams}.")
            }
            Self::ConsumersRestored => format!("Consumers restored from the backup: {streams}."),
            Self::Gone => format!("Lost, because no server and no backup has them: {streams}."),
            Self::Accepted(finding) => format!("Accepted for {streams}: {finding}."),
            Self::AcceptedLoss => format!("Accepted for {streams}: what the table shows."),
            Self::GapAfterBackup(time) => {
                format!(
                    "Unknown: whatever was published to {streams} between {time} and the failure."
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
