//! Parses sizes as users write them.

/// The meaning of units without an `i`, such as `KB` and `M`. `KiB` and `Mi` are always powers of 1024.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SizeUnits {
    /// `1KB` is 1000 bytes.
    Decimal,
    /// `1KB` is 1024 bytes, as in the `nats` CLI.
    Binary,
}

/// Parses a number of bytes, such as `512`, `1.5GiB`, `1Gi` or `1 gb`. Fractions of a byte are rounded.
///
/// Returns `None` if the text is no size, or the size needs more than 64 bits.
pub fn parse_size(text: &str, units: SizeUnits) -> Option<u64> {
    let text = text.trim();
    // A fraction without a unit is more likely a thousands separator.
    if text.contains('.') && !text.ends_with(char::is_alphabetic) {
        return None;
    }
    let config = match units {
        SizeUnits::Decimal => parse_size::Config::new().with_decimal(),
        SizeUnits::Binary => parse_size::Config::new().with_binary(),
    };
    config.parse_size(text).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_units_without_an_i_have_two_meanings() {
        for (text, decimal, binary) in [
            ("512", 512, 512),
            ("512B", 512, 512),
            ("1KB", 1000, 1024),
            ("2m", 2_000_000, 2 << 20),
            (" 1 gb ", 1_000_000_000, 1 << 30),
            ("1Gi", 1 << 30, 1 << 30),
            ("1.5GiB", 3 << 29, 3 << 29),
            ("0.5k", 500, 512),
            ("1.001kB", 1001, 1025),
            ("15EiB", 15 << 60, 15 << 60),
        ] {
            let parse = |units| parse_size(text, units);
            assert_eq!(parse(SizeUnits::Decimal), Some(decimal), "{text}");
            assert_eq!(parse(SizeUnits::Binary), Some(binary), "{text}");
        }
    }

    #[test]
    fn rejects_other_texts_and_overflows() {
        for text in [
            "", "KiB", ".k", "1.000", "1,5GB", "1.2.3k", "-1k", "1kbit", "1ü", "16EiB",
        ] {
            assert_eq!(parse_size(text, SizeUnits::Binary), None, "{text}");
        }
    }
}
