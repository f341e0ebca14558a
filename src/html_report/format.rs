//! Formats numbers, times and results for the pages.

use time::OffsetDateTime;
use time::format_description::BorrowedFormatItem;
use time::format_description::well_known::Rfc3339;
use time::macros::format_description;

use lifeboat_check::model::TestResult;

/// Formats a duration with two digits below ten seconds, and with one above.
pub(super) fn seconds(seconds: f64) -> String {
    if seconds.is_finite() && seconds.abs() < 9.95 {
        format!("{seconds:.2} s")
    } else {
        format!("{seconds:.1} s")
    }
}

/// Like [`seconds`], with a dash for a duration that was not measured.
pub(super) fn optional_seconds(time: Option<f64>) -> String {
    time.map_or_else(|| String::from("–"), seconds)
}

/// Formats a number with thin spaces between thousands.
pub(super) fn number(number: u64) -> String {
    let digits = number.to_string();
    let mut grouped = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            grouped.push('\u{202f}');
        }
        grouped.push(digit);
    }
    grouped
}

/// Formats a count with its noun: `1 line`, `2 lines`, `2 warnings or errors`.
pub(super) fn pluralize(count: usize, noun: &str) -> String {
    let plural = match noun.split_once(" or ") {
        Some((first, second)) => format!("{first}s or {second}s"),
        None => format!("{noun}s"),
    };
    let noun = if count == 1 { noun } else { &plural };
    format!("{} {noun}", number(count as u64))
}

/// Shortens a text to at most `max` columns. Ends it with an ellipsis if something was cut off.
pub(super) fn truncate(text: &str, max: usize) -> String {
    console::truncate_str(text, max, "…").into_owned()
}

/// Parses a time from the artifacts.
pub(super) fn parse_time(rfc3339: &str) -> Option<OffsetDateTime> {
    OffsetDateTime::parse(rfc3339, &Rfc3339).ok()
}

/// Formats a time in UTC, to the second. Returns invalid times unchanged.
pub(super) fn date(rfc3339: &str) -> String {
    let format = format_description!("[year]-[month]-[day] [hour]:[minute]:[second] UTC");
    in_utc(rfc3339, format)
}

/// Like [`date`], to the minute and without the time zone, for narrow columns.
pub(super) fn short_date(rfc3339: &str) -> String {
    let format = format_description!("[year]-[month]-[day] [hour]:[minute]");
    in_utc(rfc3339, format)
}

fn in_utc(rfc3339: &str, format: &[BorrowedFormatItem<'_>]) -> String {
    let formatted = parse_time(rfc3339)
        .and_then(|time| time.checked_to_offset(time::UtcOffset::UTC))
        .and_then(|time| time.format(format).ok());
    formatted.unwrap_or_else(|| rfc3339.to_owned())
}

/// Converts a count to a coordinate of a plot.
#[expect(
    clippy::cast_precision_loss,
    reason = "a plot has fewer pixels than a float has digits"
)]
pub(super) fn to_f64(number: u64) -> f64 {
    number as f64
}

/// Returns the share of `part` in `total`, in percent.
pub(super) fn percent(part: usize, total: usize) -> f64 {
    if total == 0 {
        return 0.0;
    }
    100.0 * to_f64(part as u64) / to_f64(total as u64)
}

/// Converts microseconds to seconds.
pub(super) fn us_to_seconds(microseconds: u64) -> f64 {
    to_f64(microseconds) / 1e6
}

/// Returns the CSS class of a result.
pub(super) fn result_class(result: TestResult) -> &'static str {
    match result {
        TestResult::Pass => "pass",
        TestResult::Fail => "fail",
        TestResult::Inconclusive => "inconclusive",
    }
}

/// Returns the symbol of a result, which distinguishes results without colour.
pub(super) fn result_symbol(result: TestResult) -> &'static str {
    match result {
        TestResult::Pass => "✓",
        TestResult::Fail => "✗",
        TestResult::Inconclusive => "?",
    }
}

/// Returns the HTML id of a drill in the report of a matrix.
pub(super) fn drill_id(scenario: &str) -> String {
    format!("drill-{}", scenario.replace(char::is_whitespace, "_"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_numbers_nouns_and_times() {
        assert_eq!(number(1_234_567), "1\u{202f}234\u{202f}567");
        assert_eq!(number(999), "999");
        assert_eq!(pluralize(1, "line"), "1 line");
        assert_eq!(pluralize(2, "warning or error"), "2 warnings or errors");
        assert_eq!(truncate("abcdef", 4), "abc…");
        assert_eq!(
            date("2026-11-27T01:36:37.5+01:00"),
            "2026-11-27 00:36:37 UTC"
        );
        assert_eq!(
            short_date("2026-11-27T01:36:37.5+01:00"),
            "2026-11-27 00:36"
        );
        assert_eq!(date("yesterday"), "yesterday");
        assert_eq!(seconds(f64::NAN), "NaN s");
        assert_eq!(optional_seconds(None), "–");
        assert_eq!(drill_id("a b"), "drill-a_b");
    }
}
