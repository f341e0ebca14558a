//! `cat`: prints the messages of a backup.

use std::io::{self, Write as _};

use time::format_description::well_known::Rfc3339;
use time::{Duration, OffsetDateTime};

use super::offline::{read_store_keys, run_with_progress};
use super::output::{report_missing, report_notes};
use super::{Failure, Outcome};
use crate::cli::Cat;
use crate::{report, ui};
use lifeboat_archive::ArchiveError;
use lifeboat_archive::offline::{
    BackupFiles, MessageFilter, OfflineError, ReadSummary, read_messages, read_notes,
};

pub(super) async fn run(options: Cat) -> Outcome {
    let filter = filter(&options)?;
    let keys = read_store_keys(&options.keys, None)?;
    let backup = options.backup;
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
    Ok(report_missing(&summary.missing))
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

/// The day, minute, second or instant that a text names.
#[derive(Debug, PartialEq)]
struct Period {
    start: OffsetDateTime,
    length: Duration,
    has_zone: bool,
}

impl Period {
    fn parse(text: &str) -> Option<Self> {
        if let Ok(start) = OffsetDateTime::parse(text, &Rfc3339) {
            return Some(Self {
                start,
                length: Duration::NANOSECOND,
                has_zone: true,
            });
        }
        let (date, rest) = text.split_at_checked("2026-11-25".len())?;
        let rest = rest.trim_start_matches([' ', 'T', 't']);
        let zone = rest.trim_start_matches(|c: char| c.is_ascii_digit() || c == ':' || c == '.');
        let (time, length) = match rest.strip_suffix(zone)? {
            "" => (String::from("00:00:00"), Duration::DAY),
            time if time.len() == "08:00".len() => (format!("{time}:00"), Duration::MINUTE),
            time if time.contains('.') => (time.to_owned(), Duration::NANOSECOND),
            time => (time.to_owned(), Duration::SECOND),
        };
        let offset = match zone.trim() {
            "" | "UTC" | "utc" => String::from("Z"),
            zone => match zone.split_at_checked("+01".len()) {
                Some((hours, minutes)) if minutes.len() == 2 => format!("{hours}:{minutes}"),
                Some(_) | None => zone.to_owned(),
            },
        };
        Some(Self {
            start: OffsetDateTime::parse(&format!("{date}T{time}{offset}"), &Rfc3339).ok()?,
            length,
            has_zone: !zone.is_empty(),
        })
    }
}

#[cfg(test)]
mod tests {
    use time::macros::datetime;

    use super::*;

    #[test]
    fn times_name_a_day_a_minute_a_second_or_an_instant() {
        let noon = datetime!(2026-12-25 12:00 UTC);
        for (text, length, has_zone) in [
            ("2026-12-25T12:00:00Z", Duration::NANOSECOND, true),
            ("2026-12-25 12:00:00.000", Duration::NANOSECOND, false),
            ("2026-12-25 12:00:00", Duration::SECOND, false),
            ("2026-12-25 12:00:00 UTC", Duration::SECOND, true),
            ("2026-12-25 13:00:00 +0100", Duration::SECOND, true),
            ("2026-12-25T07:00-05:00", Duration::MINUTE, true),
            ("2026-12-25 -12:00", Duration::DAY, true),
        ] {
            let expected = Period {
                start: noon,
                length,
                has_zone,
            };
            assert_eq!(Period::parse(text), Some(expected), "{text}");
        }
        for text in [
            "",
            "12/25/2026",
            "2026-12-32",
            "2026-12-25 12",
            "2026-12-25 12:00 CET",
            "2026-12-2ö",
        ] {
            assert_eq!(Period::parse(text), None, "{text}");
        }
    }
}
