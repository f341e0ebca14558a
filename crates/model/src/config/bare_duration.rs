//! Recognizes a duration without a unit that was meant as seconds or milliseconds. Servers take it as nanoseconds.

const MILLISECOND: u64 = 1_000_000;
const SECOND: u64 = 1000 * MILLISECOND;
const HOUR_IN_MILLISECONDS: u64 = 3_600_000;

/// Whether people rarely mean this number of nanoseconds.
///
/// A short time is a whole number of milliseconds, unlike 3600 or 604800000. And 2592000000 is rather 30 days in milliseconds
/// than 2.592 seconds.
pub(super) fn is_implausible(number: u64) -> bool {
    let is_fraction = number < SECOND && !number.is_multiple_of(MILLISECOND);
    let is_hours =
        number.is_multiple_of(HOUR_IN_MILLISECONDS) && !number.is_multiple_of(10 * MILLISECOND);
    is_fraction || is_hours
}

/// Says how to write each duration that a number can stand for.
pub(super) fn advise_unit(number: u64) -> String {
    let milliseconds = if number.is_multiple_of(1000) {
        with_largest_unit(number / 1000)
    } else {
        format!("{number}ms")
    };
    format!(
        "a number without a unit means nanoseconds; for {number} seconds, write {}; for milliseconds, {milliseconds}; \
         for nanoseconds, {number}ns",
        with_largest_unit(number)
    )
}

fn with_largest_unit(seconds: u64) -> String {
    match seconds {
        _ if seconds.is_multiple_of(3600) => format!("{}h", seconds / 3600),
        _ if seconds.is_multiple_of(60) => format!("{}m", seconds / 60),
        _ => format!("{seconds}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_times_in_another_unit_are_implausible() {
        for seconds in [
            1,
            30,
            600,
            3600,
            86_400,
            7 * 86_400,
            30 * 86_400,
            365 * 86_400,
        ] {
            assert!(is_implausible(seconds), "{seconds} s");
            assert!(is_implausible(seconds * 1000), "{seconds} s in ms");
            assert!(!is_implausible(seconds * SECOND), "{seconds} s in ns");
        }
        for milliseconds in [0, 1, 25, 100, 180, 450, 1500, 1800] {
            assert!(
                !is_implausible(milliseconds * MILLISECOND),
                "{milliseconds}"
            );
        }
    }
}
