//! Times as people type them.

use time::format_description::well_known::Rfc3339;
use time::{Duration, OffsetDateTime};

/// The day, minute, second or instant that a text names.
#[derive(Debug, PartialEq)]
pub(crate) struct Period {
    pub(crate) start: OffsetDateTime,
    pub(crate) length: Duration,
    pub(crate) has_zone: bool,
}

impl Period {
    pub(crate) fn parse(text: &str) -> Option<Self> {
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
            // Go prints the offset and the name of the zone.
            "+0000 UTC" => String::from("Z"),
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
