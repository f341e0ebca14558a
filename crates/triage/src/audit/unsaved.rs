//! Names the accounts about which the backups say nothing, and the JWTs that only they have. Audits and triages share it.

use std::collections::BTreeSet;

use super::facts::Facts;
use super::system_backups::SystemBackups;
use super::text::names;
use super::unchecked::Unchecked;
use lifeboat_engine::internal::losses::is_account_dismissed;
use lifeboat_engine::internal::survey::Survey;

impl SystemBackups {
    /// An account without a backup can have lost anything. The newest record that lists it shows whether it had streams.
    pub(crate) fn note_unsaved_accounts(
        &self,
        survey: &Survey,
        is_selected: impl Fn(&str, &str) -> bool,
        facts: &mut Facts,
    ) {
        let is_saved = |id: &String| {
            let entry = (self.systems.iter().rev()).find_map(|one| one.record.accounts.get(id));
            let was_empty = entry.is_some_and(|one| !one.has_other_streams);
            self.accounts.get(id).is_some_and(|one| !one.is_empty())
                || (was_empty && survey.streams_of(id).next().is_none())
        };
        let unsaved =
            (survey.accounts.iter()).filter(|(id, name)| is_selected(id, name) && !is_saved(id));
        let unsaved = names(unsaved.map(|(_, name)| name.as_str()), "");
        if !unsaved.is_empty() {
            let what = format!(
                "what these accounts have lost, because no backup of theirs was found: {unsaved}"
            );
            // A brief report has only the first lines.
            facts.unchecked.insert(0, Unchecked::skipped(what));
        }
    }

    /// Whether a stream of an account has a backup, or the backup of a system has found the account without streams.
    pub(crate) fn has_account(&self, id: &str) -> bool {
        let entry = (self.systems.iter().rev()).find_map(|system| system.record.accounts.get(id));
        let was_empty =
            entry.is_some_and(|entry| entry.streams.is_empty() && !entry.has_other_streams);
        was_empty || self.accounts.get(id).is_some_and(|saved| !saved.is_empty())
    }

    /// Returns the names of the accounts whose JWTs the servers lack: those of the newest backup, and those of only older ones.
    pub(crate) fn split_lost_jwts(
        &self,
        is_known: impl Fn(&str, &str) -> bool,
    ) -> (Vec<&String>, Vec<&String>) {
        let (mut seen, mut lost, mut earlier) = (BTreeSet::new(), Vec::new(), Vec::new());
        for (age, saved) in self.systems.iter().rev().enumerate() {
            for (id, entry) in &saved.record.accounts {
                if (entry.jwt.is_some() || entry.jwt_issued_at.is_some())
                    && seen.insert(id)
                    && !is_known(id, &entry.name)
                    && !is_account_dismissed(&entry.name, &self.dismissed)
                {
                    if age == 0 { &mut lost } else { &mut earlier }.push(&entry.name);
                }
            }
        }
        (lost, earlier)
    }

    /// Returns the accounts of the newest backup whose JWTs are lost. The others can have been deleted, so they are only noted.
    pub(crate) fn find_lost_jwts(
        &self,
        is_known: impl Fn(&str, &str) -> bool,
        facts: &mut Facts,
    ) -> Vec<&String> {
        let (lost, earlier) = self.split_lost_jwts(is_known);
        if !earlier.is_empty() {
            facts.skip_check(format!(
                "whether these accounts were deleted on purpose, because only older backups have their JWTs: {}",
                names(earlier.into_iter().map(String::as_str), "")
            ));
        }
        lost
    }
}
