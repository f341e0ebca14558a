//! Turns the options that select messages into a filter.

use super::output::report_notes;
use crate::cli::{MessageSelection, Period};
use lifeboat_archive::internal::offline::{MessageFilter, OfflineError};

pub(super) fn filter(options: &MessageSelection) -> Result<MessageFilter, OfflineError> {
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
