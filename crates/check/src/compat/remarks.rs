//! Reads the remarks that histories, results and released types have only as sentences. No other module searches them.
//!
//! The phrases here belong to those formats, like keys.

// These introduce the parts of `ExpectedResult::because`. Every release stores and shows that text, so it also judges and
// explains the records of later ones correctly.
pub(crate) const LAST_MEASURED: &str = "; last measured on nats-server ";
pub(crate) const NOT_EXCUSED: &str = "; not excused: ";

/// Begins the message about a file of a later release.
pub(crate) const UNSUPPORTED: &str = "unsupported format";

/// The parts of `ExpectedResult::because`.
pub(crate) struct Because<'a> {
    /// The cause of the known failure, with the last measured version if that is older.
    pub(crate) cause: &'a str,
    pub(crate) is_unmeasured: bool,
    /// The bounds that the run broke.
    pub(crate) broken_bounds: Option<&'a str>,
}

impl<'a> Because<'a> {
    pub(crate) fn parse(text: &'a str) -> Self {
        let (cause, broken_bounds) = match text.split_once(NOT_EXCUSED) {
            Some((cause, bounds)) => (cause, Some(bounds)),
            None => (text, None),
        };
        Self {
            cause,
            is_unmeasured: cause.contains(LAST_MEASURED),
            broken_bounds,
        }
    }
}

/// Returns the stream and the reason in a remark about messages that are not judged. Histories up to format 4 have only that
/// sentence.
pub(crate) fn parse_unjudged(text: &str) -> Option<(&str, &str)> {
    let (stream, note) = text.strip_prefix("stream ")?.split_once(": ")?;
    Some((stream, note.split_once("are not checked: ")?.1))
}

/// Whether the message of a scenario's error is about a later format. The released type of that error has no cause.
pub fn is_about_newer_format(message: &str) -> bool {
    message.starts_with(UNSUPPORTED)
}

/// Returns the text of the finding about a step that has failed.
pub(crate) fn step_failure(step: &str, reason: &str) -> String {
    format!("{step}: {reason}")
}

/// Whether the text of a finding is about a step. It is not if an earlier release has described the step in other words.
pub fn is_failure_of(finding: &str, step: &str) -> bool {
    finding.starts_with(&step_failure(step, ""))
}
