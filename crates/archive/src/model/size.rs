//! Parses sizes as users write them.

/// The prefixes of units, by their power.
const PREFIXES: [&str; 7] = ["", "k", "m", "g", "t", "p", "e"];
/// Later decimal places are worth less than a byte in every unit.
const MAX_DECIMAL_PLACES: usize = 19;

/// The meaning of units without an `i`, such as `KB` and `M`. `KiB` and `Mi` are always powers of 1024.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum SizeUnits {
    /// `1KB` is 1000 bytes.
    Decimal,
    /// `1KB` is 1024 bytes, as in the `nats` CLI.
    Binary,
}

/// Parses a number of bytes, such as `512`, `1.5GiB`, `1Gi` or `1 gb`. Fractions of a byte are dropped.
///
/// Returns `None` if the text is no size, or the size needs more than 64 bits.
pub fn parse_size(text: &str, units: SizeUnits) -> Option<u64> {
    let text = text.trim().to_ascii_lowercase();
    let text = text.strip_prefix('+').unwrap_or(&text);
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
    let number = text.strip_suffix(unit)?;
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    // A fraction without a unit is more likely a thousands separator.
    if fraction.contains('.') || (unit.is_empty() && whole != number) {
        return None;
    }
    let unit = unit.trim_start();
    let unit = unit.strip_suffix('b').unwrap_or(unit);
    let (prefix, base) = match (unit.strip_suffix('i'), units) {
        (Some(""), _) => return None,
        (Some(prefix), _) => (prefix, 1024_u128),
        (None, SizeUnits::Binary) => (unit, 1024),
        (None, SizeUnits::Decimal) => (unit, 1000),
    };
    let (power, _) = (0..).zip(PREFIXES).find(|(_, name)| *name == prefix)?;
    let fraction = fraction.get(..MAX_DECIMAL_PLACES).unwrap_or(fraction);
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let scale = 10_u128.pow(u32::try_from(fraction.len()).ok()?);
    u64::try_from(digits.checked_mul(base.pow(power))? / scale).ok()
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
            (".5k", 500, 512),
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
            "", "KiB", ".k", "1.000", "1,5GB", "1.2.3k", "-1k", "1iB", "1kbit", "1ü", "16EiB",
        ] {
            assert_eq!(parse_size(text, SizeUnits::Binary), None, "{text}");
        }
    }
}
