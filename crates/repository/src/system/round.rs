//! What the writer of a system reports about a round.

use std::collections::BTreeMap;

use super::point::SystemPoint;
use crate::keys::Identities;
use crate::repository::Repository;
use crate::writer::Round;
use lifeboat_model::internal::finding::{Detail, Findings, topics};

/// The result of reading a system once.
#[derive(Debug, Clone)]
pub struct SystemRound {
    /// The newest point.
    pub point: SystemPoint,
    /// Whether this round has added it. If not, it still equals the system.
    pub is_new: bool,
    /// The accounts that were read, by name.
    pub accounts: BTreeMap<String, (Repository, Round)>,
}

impl SystemRound {
    /// Returns what the round has found apart from [`Self::missing`], such as new incidents.
    pub fn events(&self) -> Findings {
        let mut events = self.point.record.notes.clone().under(topics::POINT_NOTE);
        for (name, (repository, round)) in &self.accounts {
            for mut event in round.events.clone() {
                let mut incidents = round.incidents.iter();
                // The numbers of an account's points differ from those of its system.
                if let Some(incident) = incidents.find(|incident| {
                    event.is(Detail::NewIncident {
                        point: incident.point,
                    }) && event.place.stream.as_ref() == Some(&incident.stream)
                }) {
                    event.text =
                        incident.describe(Some(repository.location()), &Identities::default());
                }
                events.push(event.in_account(name));
            }
        }
        events
    }

    /// Describes everything that the system has and the point lacks.
    pub fn missing(&self) -> Findings {
        let mut missing = self.point.record.missing.clone();
        let gone = self.point.describe_gone();
        missing.add_all(
            topics::INCOMPLETE_BACKUP,
            gone.map(|text| text + "; if it was deleted, pass --exclude-account"),
        );
        for (name, (_, round)) in &self.accounts {
            missing.extend(
                round
                    .missing
                    .iter()
                    .map(|lack| lack.clone().in_account(name)),
            );
        }
        missing
    }

    /// Returns everything that the round has found.
    pub fn findings(&self) -> Findings {
        self.events().into_iter().chain(self.missing()).collect()
    }
}
