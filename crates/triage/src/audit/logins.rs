//! What the login of an account adds to a comparison through the system account. Only messages show a rollback that a stream has
//! outgrown.

use super::absences::find_absences;
use super::facts::{Facts, StreamFacts};
use super::unchecked::Unchecked;
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::losses::{Absence, AbsenceKind, AccountBackups, Reader};

#[derive(Default)]
pub(crate) struct LoginLosses {
    losses: Vec<Absence>,
    unchecked: Vec<Unchecked>,
}

impl LoginLosses {
    /// Compares the streams that `is_compared` selects.
    pub(crate) async fn read(
        login: &Connection,
        account: &str,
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
        let reader = Reader::Account {
            login,
            name: Some(account),
        };
        let mut losses = find_absences(reader, &mut facts, &found.contents).await;
        losses.retain(|loss| loss.kind == AbsenceKind::MessagesGone);
        Self {
            losses,
            unchecked: facts.unchecked,
        }
    }

    /// Adds its losses to those that the system account has found. Returns what the login has not checked.
    pub(crate) fn add_to(self, absences: &mut Vec<Absence>) -> Vec<Unchecked> {
        for loss in self.losses {
            merge(loss, absences);
        }
        self.unchecked
    }
}

/// Only a login lists the sequences of a stream with gaps. So if 70 messages were purged and 40 have arrived, it finds 70 where
/// the counts show 30.
fn merge(loss: Absence, absences: &mut Vec<Absence>) {
    let mut is_known = false;
    let alike = absences
        .iter_mut()
        .filter(|known| known.stream == loss.stream && known.kind == loss.kind);
    for known in alike {
        let is_from_counts = known.evidence.is_some();
        if is_from_counts && known.severity == loss.severity && known.extent <= loss.extent {
            known.clone_from(&loss);
        }
        known.remainder.clone_from(&loss.remainder);
        is_known |= (known.extent, known.severity) == (loss.extent, loss.severity);
    }
    if !is_known {
        absences.push(loss);
    }
}
