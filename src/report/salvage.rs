//! The result of `salvage` as text.

use std::collections::BTreeSet;

use super::tally::{TallyRow, tally_text};
use lifeboat_archive::internal::offline::{SalvageReport, SalvagedStream, SourceSummary};
use lifeboat_drill::internal::model::quote_path;
use lifeboat_model::internal::count;
use lifeboat_model::internal::finding::topics;
use lifeboat_repair::internal::{Count, Lack, SourceKind, Tally};

/// The defects of a source that are shown.
const SHOWN_DEFECTS: usize = 3;

pub(crate) fn salvage_text(report: &SalvageReport, is_dry_run: bool) -> String {
    let mut lines: Vec<_> = report
        .streams
        .iter()
        .flat_map(|stream| stream_lines(stream, is_dry_run))
        .collect();
    lines.push(tally_text(&salvage_rows(report)));
    let is_complete =
        |stream: &&SalvagedStream| stream.error.is_none() && stream.missing().is_empty();
    let complete = report.streams.iter().filter(is_complete).count();
    let streams = count(report.streams.len() as u64, "stream");
    let has_unsupported_file =
        (report.all_findings().iter()).any(|finding| finding.topic == topics::UNSUPPORTED_FILE);
    lines.push(match report.skipped.len() as u64 {
        0 if has_unsupported_file => {
            String::from("unknown whether it is complete: a source has an unsupported file")
        }
        0 if complete < report.streams.len() => {
            format!("incomplete: only {complete} of {streams} without a loss")
        }
        0 => format!("complete: {complete} of {streams}"),
        paths => format!(
            "unknown whether it is complete: {} not read",
            count(paths, "path")
        ),
    });
    let accounts = report
        .streams
        .iter()
        .filter_map(|one| one.directory.as_ref()?.parent());
    let accounts: BTreeSet<_> = accounts.collect();
    if accounts.is_empty() {
        lines.push(String::from("nothing was written"));
    }
    for account in accounts {
        lines.push(format!(
            "next: lifeboat restore account {} --if-exists skip --dry-run",
            quote_path(account)
        ));
    }
    lines.join("\n")
}

/// A salvage has compared its sources message by message, so its tally needs no further reading.
pub(crate) fn salvage_rows(report: &SalvageReport) -> Vec<TallyRow> {
    let row_of = |stream: &SalvagedStream| {
        let count = if stream.error.is_some() {
            Count::Failed(String::from("the stream was not saved"))
        } else {
            Count::Taken(Box::new(tally_of(stream)))
        };
        TallyRow::new(
            format!("{}/{}", stream.account, stream.stream),
            count,
            |_| None,
        )
    };
    report.streams.iter().map(row_of).collect()
}

fn tally_of(stream: &SalvagedStream) -> Tally {
    let lacks = stream.sources.iter().filter_map(|source| {
        Some(Lack {
            kind: SourceKind::Salvage,
            directory: Some(source.path.clone()),
            missing: source.left_out.len(),
            undecided: 0,
            sequences: source.left_out.min()?..=source.left_out.max()?,
        })
    });
    let mut tally = Tally {
        came_back: stream.messages,
        replaced: stream.replaced,
        deleted: stream.deleted,
        lacks: lacks.collect(),
        ..Tally::default()
    };
    for range in &stream.lost {
        let first = range.first_sequence;
        match range.last_sequence {
            Some(last) => tally.destroyed = tally.destroyed.saturating_add(last - first + 1),
            None => tally
                .unread
                .push(format!("the end of the stream, from sequence {first} on")),
        }
    }
    let unsupported = stream.unsupported.iter();
    tally.unread.extend(
        unsupported.map(|range| format!("sequences {} in an unsupported file", range.sequences())),
    );
    tally
}

fn stream_lines(stream: &SalvagedStream, is_dry_run: bool) -> Vec<String> {
    let outcome = match &stream.error {
        Some(_) => String::from("not saved"),
        None => format!(
            "{} and {} {}",
            messages(stream.messages, stream.first_sequence, stream.last_sequence),
            count(stream.consumers as u64, "consumer"),
            if is_dry_run { "can be saved" } else { "saved" }
        ),
    };
    let mut lines = vec![format!(
        "{} of account {}: {outcome}",
        stream.stream, stream.account
    )];
    lines.extend(stream.sources.iter().flat_map(source_lines));
    lines
}

fn source_lines(source: &SourceSummary) -> Vec<String> {
    let until = source
        .last_time
        .as_ref()
        .map(|time| format!(" until {time}"));
    let mut lines = vec![format!(
        "  source {}: {}{}, {}{}",
        source.path.display(),
        messages(source.messages, source.first_sequence, source.last_sequence),
        until.unwrap_or_default(),
        count(source.consumers as u64, "consumer"),
        if source.has_config {
            ""
        } else {
            ", no configuration"
        }
    )];
    let defects = source.defects.iter().take(SHOWN_DEFECTS);
    lines.extend(defects.map(|defect| format!("    damage: {defect}")));
    lines
}

fn messages(number: u64, first: u64, last: u64) -> String {
    match number {
        0 => String::from("no messages"),
        _ => format!("{} (sequences {first} to {last})", count(number, "message")),
    }
}
