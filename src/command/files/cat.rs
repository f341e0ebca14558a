//! `cat`: prints the messages of a backup, or of a stream at a restore point.

use std::io::{self, Write as _};

use crate::cli::{Cat, Period};
use crate::command::offline::{read_store_keys, run_with_progress};
use crate::command::output::{report_missing, report_notes};
use crate::command::repo_source::Source;
use crate::command::{Failure, Outcome, interruption};
use crate::{report, ui};
use lifeboat_archive::ArchiveError;
use lifeboat_archive::offline::{
    BackupFiles, MessageFilter, OfflineError, ReadSummary, read_messages, read_notes,
};
use lifeboat_engine::backup::BackupError;

pub(crate) async fn run(options: Cat) -> Outcome {
    let filter = filter(&options)?;
    let keys = read_store_keys(&options.keys, None)?;
    let source = tokio::select! {
        source = Source::of_stream(&options.backup, &options.source) => source?,
        () = interruption() => return Err(BackupError::Interrupted.into()),
    };
    source.announce(false)?;
    let backup = source.path.clone();
    let notes = read_notes(&backup);
    // On a terminal, the progress bar would overwrite messages.
    let no_progress = options.no_progress || ui::output_is_terminal();
    let summary = run_with_progress("reading", no_progress, move |on_read| {
        let mut output = ui::output();
        let read = read_messages(
            &BackupFiles::open_with_keys(&backup, &keys)?,
            &filter,
            Some(&on_read),
            &mut |message| {
                let line = report::message_line(message)?;
                output.write_all(line.as_bytes())?;
                output.write_all(b"\n")
            },
        );
        let flushed = output.flush().map_err(|error| {
            OfflineError::from(ArchiveError::Io {
                what: String::from("writing a message"),
                source: error,
            })
        });
        match read.and_then(|summary| flushed.map(|()| summary)) {
            // Readers such as `head` stop early.
            Err(error) if is_closed_pipe(&error) => Ok(ReadSummary::default()),
            result => result,
        }
    })
    .await?;
    report_notes(&notes);
    Ok(source.exit(report_missing(&summary.missing)))
}

fn is_closed_pipe(error: &OfflineError) -> bool {
    matches!(error, OfflineError::Archive(ArchiveError::Io { source, .. })
        if source.kind() == io::ErrorKind::BrokenPipe)
}

fn filter(options: &Cat) -> Result<MessageFilter, Failure> {
    let subjects = options.subject.iter().map(|subject| {
        let parsed = subject.parse();
        parsed.map_err(|reason: &str| OfflineError::InvalidArgument {
            what: format!("--subject {subject}"),
            reason: reason.to_owned(),
        })
    });
    let since = period("--since", options.since.as_deref())?.map(|(first, _)| first);
    let until = period("--until", options.until.as_deref())?.map(|(_, last)| last);
    Ok(MessageFilter {
        subjects: subjects.collect::<Result<_, _>>()?,
        sequences: options.from.unwrap_or(0)..=options.to.unwrap_or(u64::MAX),
        times_ns: since.unwrap_or(i64::MIN)..=until.unwrap_or(i64::MAX),
        limit: options.limit.unwrap_or(u64::MAX),
    })
}

/// Returns the first and the last nanosecond since 1970 of the time in an option. Names the zone if it was assumed.
fn period(option: &str, text: Option<&str>) -> Result<Option<(i64, i64)>, OfflineError> {
    let Some(text) = text else {
        return Ok(None);
    };
    let period = Period::parse(text.trim()).ok_or_else(|| OfflineError::InvalidArgument {
        what: format!("{option} {text}"),
        reason: String::from(
            "expected a time such as 2026-11-25, '2026-11-25 08:00:00' or 2026-11-25T08:00:00+01:00",
        ),
    })?;
    if !period.has_zone {
        report_notes(&[format!("{option} {text} has no time zone; using UTC")]);
    }
    let clamp =
        |time: i128| i64::try_from(time).unwrap_or(if time < 0 { i64::MIN } else { i64::MAX });
    let first = period.start.unix_timestamp_nanos();
    let last = first + period.length.whole_nanoseconds() - 1;
    Ok(Some((clamp(first), clamp(last))))
}
