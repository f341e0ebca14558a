//! What the writer of a system reports about a round.

use std::collections::BTreeMap;

use super::point::SystemPoint;
use crate::repository::Repository;
use crate::writer::Round;

/// The result of reading a system once.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct SystemRound {
    /// The newest point.
    pub point: SystemPoint,
    /// Whether this round has added it. If not, it still equals the system.
    pub is_new: bool,
    /// The accounts that were read, by name.
    pub accounts: BTreeMap<String, (Repository, Round)>,
}

impl SystemRound {
    /// Returns sentences of all accounts, each after the name of its account.
    fn of_accounts(&self, texts: fn(&Round) -> &[String]) -> Vec<String> {
        let accounts = self.accounts.iter();
        accounts
            .flat_map(|(name, (_, round))| {
                texts(round)
                    .iter()
                    .map(move |text| format!("account {name}: {text}"))
            })
            .collect()
    }

    /// Returns additional information, in sentences.
    pub fn notes(&self) -> Vec<String> {
        [
            self.point.record.notes.clone(),
            self.of_accounts(|round| &round.notes),
        ]
        .concat()
    }

    /// Returns the incidents of this round, and the chains that had to start again, in sentences.
    pub fn warnings(&self) -> Vec<String> {
        let mut all = Vec::new();
        for (name, (repository, round)) in &self.accounts {
            for text in &round.warnings {
                let incident = round.incidents.iter().find(|one| one.to_string() == *text);
                let own = incident.map(|one| one.describe(Some(repository.location())));
                all.push(format!("account {name}: {}", own.as_ref().unwrap_or(text)));
            }
        }
        all
    }

    /// Describes everything that the system has and the point lacks.
    pub fn missing(&self) -> Vec<String> {
        [
            self.point.record.missing.clone(),
            self.point
                .describe_gone()
                .map(|text| text + "; if it was deleted, pass --exclude-account")
                .collect(),
            self.of_accounts(|round| &round.missing),
        ]
        .concat()
    }
}
