//! What the login of an account adds to a comparison through the system account. Only messages show a rollback that a stream has
//! outgrown.

use super::absence::{Absence, AbsenceKind};
use super::absences::find_absences;
use super::backups::AccountBackups;
use super::facts::{Facts, StreamFacts};
use super::unchecked::Unchecked;
use crate::jetstream::Connection;

#[derive(Default)]
pub(crate) struct LoginLosses {
    losses: Vec<Absence>,
    unchecked: Vec<Unchecked>,
}

impl LoginLosses {
    /// Compares the streams that `is_compared` selects.
    pub(crate) async fn read(
        login: &Connection,
        streams: Vec<StreamFacts>,
        found: &AccountBackups,
        is_compared: impl Fn(&str) -> bool,
    ) -> Self {
        let mut saved = found.backups.clone();
        saved.newest.retain(|name, _| is_compared(name));
        let mut facts = Facts {
            streams,
            backups: Some(saved),
            ..Facts::default()
        };
        let mut losses = find_absences(login, &mut facts, &found.contents).await;
        losses.retain(|loss| loss.kind == AbsenceKind::MessagesGone);
        Self {
            losses,
            unchecked: facts.unchecked,
        }
    }

    /// Adds the losses that the system account has not found. Returns what the login has not checked.
    pub(crate) fn add_to(mut self, absences: &mut Vec<Absence>) -> Vec<Unchecked> {
        for known in absences.iter_mut() {
            let same = self
                .losses
                .iter()
                .find(|loss| loss.stream == known.stream && loss.kind == known.kind);
            // Only the login lists the sequences of a stream with gaps.
            if let Some(loss) = same {
                known.remainder.clone_from(&loss.remainder);
            }
        }
        self.losses.retain(|loss| {
            !absences.iter().any(|known| {
                known.stream == loss.stream
                    && known.kind == loss.kind
                    && (known.extent, known.severity) == (loss.extent, loss.severity)
            })
        });
        absences.extend(self.losses);
        self.unchecked
    }
}
