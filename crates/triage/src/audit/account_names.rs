//! Names the accounts that servers or backups have, for findings and for the patterns of users.

use std::collections::BTreeMap;

use super::system_backups::SystemBackups;
use lifeboat_engine::internal::survey::{Health, Survey, SystemConnection, unique_names};

/// Returns the names of the accounts that servers or backups have, by id.
pub(crate) fn account_names(
    survey: &Survey,
    health: &Health,
    backups: Option<&SystemBackups>,
) -> BTreeMap<String, String> {
    let ids = health
        .accounts()
        .chain(backups.iter().flat_map(|one| one.accounts.keys()));
    let mut names = BTreeMap::from_iter(ids.map(|id| (id.clone(), id.clone())));
    let systems = backups.iter().flat_map(|one| &one.systems);
    for (id, entry) in systems.flat_map(|one| &one.record.accounts) {
        names
            .entry(id.clone())
            .and_modify(|name| name.clone_from(&entry.name));
    }
    unique_names(names.into_iter().chain(survey.accounts.clone()))
}

impl SystemBackups {
    /// Calls [`SavedAccount::dismiss`](super::SavedAccount::dismiss) for each account.
    pub fn dismiss(&mut self, system: &SystemConnection, patterns: &[glob::Pattern]) {
        let names = self.names(system);
        for (id, saved) in &mut self.accounts {
            saved.dismiss(names.get(id).map(String::as_str), patterns);
        }
        self.dismissed.extend_from_slice(patterns);
    }

    /// Stops reporting the messages and consumers that matching streams lose.
    pub fn allow_deletions(&mut self, system: &SystemConnection, patterns: &[glob::Pattern]) {
        let names = self.names(system);
        for (id, saved) in &mut self.accounts {
            saved
                .found
                .allow_deletions(names.get(id).map(String::as_str), patterns);
        }
    }

    fn names(&self, system: &SystemConnection) -> BTreeMap<String, String> {
        let known = Survey {
            accounts: system.roll_call.accounts(),
            ..Survey::default()
        };
        account_names(&known, &Health::default(), Some(self))
    }
}
