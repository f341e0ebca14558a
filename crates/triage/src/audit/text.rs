//! Formats sizes, durations and lists for findings.

use std::time::Duration;

/// Formats a duration by its two largest units.
pub(crate) fn span_text(span: Duration) -> String {
    let mut seconds = span.as_secs();
    let mut parts = Vec::new();
    for (size, unit) in [(86400, "d"), (3600, "h"), (60, "m"), (1, "s")] {
        if seconds >= size {
            parts.push(format!("{}{unit}", seconds / size));
            seconds %= size;
        }
    }
    if parts.is_empty() {
        return String::from("0s");
    }
    parts.truncate(2);
    parts.join(" ")
}

pub(super) fn size(bytes: u64) -> String {
    bytesize::ByteSize(bytes).to_string()
}

/// Joins names, or returns a replacement if there are none.
pub(super) fn names<'a>(names: impl IntoIterator<Item = &'a str>, if_empty: &str) -> String {
    let names: Vec<_> = names.into_iter().collect();
    if names.is_empty() {
        if_empty.to_owned()
    } else {
        names.join(", ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_durations_with_two_units() {
        for (seconds, expected) in [
            (0, "0s"),
            (59, "59s"),
            (120, "2m"),
            (3700, "1h 1m"),
            (90_061, "1d 1h"),
        ] {
            assert_eq!(span_text(Duration::from_secs(seconds)), expected);
        }
    }
}
