//! The ways in which a case can fail.

use serde::Deserialize;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Rule {
    MessageLost,
    /// A message that had used up `max_deliver` is lost.
    DeadLetterLost,
    /// A message that a source moved to another stream is in neither.
    MovedLost,
    /// A job that was requeued is lost.
    JobLost,
    KeyLost,
    ObjectLost,
    SubjectLost,
    /// A subject has a value that it did not have during the backup.
    StaleValue,
    Altered,
    Duplicate,
    /// A message that was removed before the backup is back.
    Resurrected,
    /// A restored mirror or sourcing stream does not receive a message of its upstream.
    NotSourced,
    ConsumerLost,
    /// A consumer does not deliver a message that it had not acknowledged.
    Skipped,
    /// A consumer repeats more than the server's format forces.
    Repeated,
    /// A consumer repeats messages, and the plan does not name it.
    Unannounced,
    /// The backup or the restore failed, or reported that something is missing.
    FalseAlarm,
    /// The test could not do its part.
    Inconclusive,
}

#[derive(Debug, Default)]
pub(crate) struct Violations(pub(crate) Vec<(Rule, String)>);

impl Violations {
    pub(crate) fn add(&mut self, rule: Rule, text: String) {
        let violation = (rule, text);
        if !self.0.contains(&violation) {
            self.0.push(violation);
        }
    }

    pub(crate) fn has(&self, rule: Rule) -> bool {
        self.0.iter().any(|violation| violation.0 == rule)
    }
}

impl std::fmt::Display for Violations {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0
            .iter()
            .try_for_each(|(rule, text)| writeln!(f, "{rule:?}: {text}"))
    }
}
