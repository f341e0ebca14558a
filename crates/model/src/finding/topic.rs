//! The names of findings, and what they mean for a result.

use serde::Serialize;

/// What a finding means for the result of a command. Later variants are more serious.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// Nothing is missing, and nothing is in danger.
    Information,
    /// A check that could reveal a loss has not run.
    Unchecked,
    /// The running system has lost data, or is about to.
    Loss,
    /// The backup or restore lacks something that its source had.
    Incomplete,
    /// The command would damage data. It is refused, unless the user allows the harm.
    Harm,
    /// The command can't work.
    Obstacle,
}

impl Kind {
    /// Whether a finding of this kind keeps a command from starting.
    pub fn is_refusal(self) -> bool {
        matches!(self, Self::Harm | Self::Obstacle)
    }

    /// Whether `--allow` takes the topics of this kind.
    pub fn can_be_allowed(self) -> bool {
        !matches!(self, Self::Information | Self::Obstacle)
    }
}

/// What a finding is about. All topics are constants in [`topics`](super::topics).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Topic {
    pub(super) name: &'static str,
    pub(super) kind: Kind,
    pub(super) meaning: &'static str,
}

impl Topic {
    /// Returns the name that the output shows, and that `--allow` takes.
    pub fn name(self) -> &'static str {
        self.name
    }

    /// Returns what findings of this topic mean for a result.
    pub fn kind(self) -> Kind {
        self.kind
    }

    /// Returns the sentence that explains the topic in the manual.
    pub fn meaning(self) -> &'static str {
        self.meaning.trim()
    }
}
