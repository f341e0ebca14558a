//! How serious a finding of an audit is.

use serde::Serialize;

use super::topic::Kind;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Information without a problem.
    Note,
    /// A problem that does not lose data when one node fails.
    Warning,
    /// Data that is lost or unavailable, or would be lost if one node failed.
    Critical,
}

impl Severity {
    pub(super) fn of(kind: Kind) -> Self {
        match kind {
            Kind::Information => Self::Note,
            Kind::Unchecked => Self::Warning,
            Kind::Loss | Kind::Incomplete | Kind::Harm | Kind::Obstacle => Self::Critical,
        }
    }

    /// Parses the name of a severity.
    pub fn named(name: &str) -> Option<Self> {
        let all = [Self::Note, Self::Warning, Self::Critical];
        all.into_iter().find(|severity| severity.name() == name)
    }

    /// Returns the name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Note => "note",
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }
}
