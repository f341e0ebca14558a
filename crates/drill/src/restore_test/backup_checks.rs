//! The checks of a whole backup: an account backup is complete and undamaged, and the limits of the policy are
//! kept.

use std::time::Duration;

use time::OffsetDateTime;

use super::backup_input::{BackupInput, StreamInput};
use super::check::{Check, CheckName};
use super::settings::Policy;
use lifeboat_archive::internal::{Defect, Severity};
use lifeboat_model::internal::count;

/// The most defects that a check lists. `lifeboat verify` lists all.
const MAX_DEFECTS: usize = 3;

/// Lists the first defects and counts the others. Returns nothing if there are none.
pub(super) fn summarize<'a>(defects: impl Iterator<Item = &'a Defect>) -> Option<String> {
    let texts: Vec<String> = defects.map(ToString::to_string).collect();
    if texts.is_empty() {
        return None;
    }
    let more = texts.len().saturating_sub(MAX_DEFECTS);
    let mut text = texts[..texts.len() - more].join("; ");
    if more > 0 {
        text.push_str("; and ");
        text.push_str(&more.to_string());
        text.push_str(" more");
    }
    Some(text)
}

pub(super) fn check_account(backup: &BackupInput) -> Vec<Check> {
    if !backup.is_account {
        return Vec::new();
    }
    let defects_of = |severity: Severity| {
        let defects = backup.defects.kept().iter();
        summarize(defects.filter(move |defect| defect.severity == severity))
    };
    let streams = count(backup.streams.len() as u64, "stream");
    let sound = match defects_of(Severity::Damage) {
        Some(damage) => Check::fail(CheckName::Sound, damage),
        None => Check::pass(
            CheckName::Sound,
            defects_of(Severity::Note).unwrap_or_else(|| String::from("no unexpected files")),
        ),
    };
    let complete = match defects_of(Severity::Missing) {
        Some(missing) => Check::fail(CheckName::Complete, missing),
        None if backup.has_record => Check::pass(
            CheckName::Complete,
            "the record of the backup lists no missing streams",
        ),
        None => Check::pass(
            CheckName::Complete,
            format!("{streams}; without a record, streams can be missing"),
        ),
    };
    vec![sound, complete]
}

/// Checks the limits of the policy. `recovery` is the recovery time, if all streams were restored.
pub(super) fn check_policy(
    policy: Policy,
    streams: &[StreamInput],
    began_at: OffsetDateTime,
    is_sample: bool,
    recovery: Option<Duration>,
) -> Vec<Check> {
    let mut checks = Vec::new();
    if let Some(limit) = policy.max_age {
        checks.push(check_age(streams, limit, began_at));
    }
    if let Some(limit) = policy.max_recovery_time {
        checks.push(check_recovery_time(limit, is_sample, recovery));
    }
    checks
}

fn check_recovery_time(limit: Duration, is_sample: bool, recovery: Option<Duration>) -> Check {
    let name = CheckName::InTime;
    let Some(recovery) = recovery else {
        return Check::inconclusive(name, "not all streams were restored");
    };
    let detail = format!(
        "{:.1} s; the limit is {}",
        recovery.as_secs_f64(),
        duration_text(limit)
    );
    if recovery > limit {
        Check::fail(name, detail)
    } else if is_sample {
        Check::inconclusive(
            name,
            format!(
                "{detail}; this is the time for a sample, and the whole backup can take longer"
            ),
        )
    } else {
        Check::pass(name, detail)
    }
}

/// Checks that no stream was backed up longer ago than the limit.
fn check_age(streams: &[StreamInput], limit: Duration, now: OffsetDateTime) -> Check {
    let name = CheckName::Fresh;
    let mut oldest: Option<(Duration, &StreamInput)> = None;
    let mut unknown = Vec::new();
    for stream in streams {
        match age_of(stream, limit, now) {
            Some(age) if oldest.is_none_or(|(oldest, _)| age > oldest) => {
                oldest = Some((age, stream));
            }
            Some(_) => {}
            None => unknown.push(stream.name.as_str()),
        }
    }
    let limit_text = format!("the limit is {}", duration_text(limit));
    if let Some((age, stream)) = oldest.filter(|(age, _)| *age > limit) {
        let age = duration_text(age);
        let detail = format!("the backup of {} is {age} old; {limit_text}", stream.name);
        return Check::fail(name, detail);
    }
    if !unknown.is_empty() {
        let detail = format!("the backup time is unknown for {}", unknown.join(", "));
        return Check::inconclusive(name, detail);
    }
    let age = oldest.map_or(Duration::ZERO, |(age, _)| age);
    let detail = format!("at most {} old; {limit_text}", duration_text(age));
    Check::pass(name, detail)
}

/// Returns the age of a stream's backup. Without a manifest, only bounds are known. The backup is not older than
/// its last message. It is at least as old as its file, because copying a file can only make its timestamp newer.
/// A bound is returned if it decides the comparison with the limit.
fn age_of(stream: &StreamInput, limit: Duration, now: OffsetDateTime) -> Option<Duration> {
    // Times in the future come from a wrong clock and are ignored.
    let age = |time: OffsetDateTime| Duration::try_from(now - time).ok();
    if let Some(taken_at) = stream.taken_at {
        return age(taken_at);
    }
    let at_most = stream.last_message_at.and_then(age);
    let at_least = stream.modified_at.and_then(age);
    at_most
        .filter(|at_most| *at_most <= limit)
        .or_else(|| at_least.filter(|at_least| *at_least > limit))
}

/// Formats a duration in whole seconds, such as `2h 5m`.
fn duration_text(duration: Duration) -> String {
    humantime::format_duration(Duration::from_secs(duration.as_secs())).to_string()
}

#[cfg(test)]
mod tests {
    use super::super::check::CheckResult;
    use super::*;
    use crate::model::TestResult;

    const HOUR: Duration = Duration::from_secs(3600);

    /// Checks a backup against a limit of 24 hours. The arguments are ages in hours.
    fn check_ages(taken: Option<i32>, last_message: Option<i32>, file: Option<i32>) -> CheckResult {
        let now = OffsetDateTime::from_unix_timestamp(1_000_000_000).unwrap();
        let time = |age: Option<i32>| age.map(|hours| now - time::Duration::hours(hours.into()));
        let stream = StreamInput {
            taken_at: time(taken),
            last_message_at: time(last_message),
            modified_at: time(file),
            ..StreamInput::unknown("S")
        };
        check_age(&[stream], HOUR * 24, now).result
    }

    #[test]
    fn the_age_is_inconclusive_if_it_is_unknown() {
        assert_eq!(
            check_ages(Some(23), None, None),
            CheckResult::Ran(TestResult::Pass)
        );
        assert_eq!(
            check_ages(Some(25), Some(1), Some(1)),
            CheckResult::Ran(TestResult::Fail)
        );
        // Without a manifest, the last message or the file can prove that the backup is new or old enough.
        assert_eq!(
            check_ages(None, Some(2), Some(1)),
            CheckResult::Ran(TestResult::Pass)
        );
        assert_eq!(
            check_ages(None, Some(90), Some(80)),
            CheckResult::Ran(TestResult::Fail)
        );
        let inconclusive = CheckResult::Ran(TestResult::Inconclusive);
        assert_eq!(check_ages(None, Some(90), Some(1)), inconclusive);
        assert_eq!(check_ages(None, None, None), inconclusive);
    }

    #[test]
    fn a_backup_time_in_the_future_is_inconclusive() {
        assert_eq!(
            check_ages(Some(-1), None, None),
            CheckResult::Ran(TestResult::Inconclusive)
        );
    }
}
