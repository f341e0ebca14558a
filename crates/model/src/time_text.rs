//! Times as servers write them.

use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// Returns the time that Go writes if it has none.
pub fn zero_time() -> String {
    String::from("0001-01-01T00:00:00Z")
}

/// Formats a time in nanoseconds since 1970 as RFC 3339. Without a time, returns Go's zero time.
pub fn time_text(time_ns: Option<i64>) -> String {
    time_ns
        .and_then(|time| OffsetDateTime::from_unix_timestamp_nanos(i128::from(time)).ok())
        .and_then(|time| time.format(&Rfc3339).ok())
        .unwrap_or_else(zero_time)
}
