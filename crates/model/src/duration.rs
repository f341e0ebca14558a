//! Parses durations as users write them.

use std::time::Duration;

#[derive(Debug, thiserror::Error)]
pub enum DurationError {
    /// The library takes `M` for months, and most users mean minutes.
    #[error("`M` is ambiguous; write `m` for minutes, or `months`")]
    AmbiguousUnit,
    #[error(transparent)]
    Invalid(#[from] humantime::DurationError),
}

/// Parses a duration such as `500ms`, `1h30m` or `7 days`.
pub fn parse_duration(text: &str) -> Result<Duration, DurationError> {
    let mut units = text.split(|letter: char| !letter.is_alphabetic());
    if units.any(|unit| unit == "M") {
        return Err(DurationError::AmbiguousUnit);
    }
    Ok(humantime::parse_duration(text)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn capital_m_is_rejected() {
        for text in ["5M", "1h30M", "5 M 3s"] {
            let parsed = parse_duration(text);
            assert!(
                matches!(parsed, Err(DurationError::AmbiguousUnit)),
                "{text}"
            );
        }
        assert_eq!(parse_duration("1h30m").unwrap(), Duration::from_mins(90));
        assert!(parse_duration("2months").unwrap() > Duration::from_hours(60 * 24));
    }
}
