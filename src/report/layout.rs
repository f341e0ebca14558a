//! What all reports for people have in common: the answer first, each cause once, and routine notes on request.

use std::time::Duration;

/// Whether a report has its routine notes. A note about missing data is never routine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Detail {
    Brief,
    Full,
}

pub(crate) fn elapsed_text(elapsed: Duration) -> String {
    match (elapsed + Duration::from_millis(500)).as_secs() {
        0 => String::from("<1s"),
        seconds => humantime::format_duration(Duration::from_secs(seconds)).to_string(),
    }
}
