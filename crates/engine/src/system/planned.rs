//! The accounts in the plan of a system's restore, their logins, and the copies that it leaves as they are.

use std::collections::{BTreeMap, BTreeSet};

use super::logins::Logins;
use crate::backup::AccountPlan;
use crate::copies::{StreamKey, UpstreamName};
use crate::links::RunningCopy;
use crate::survey::{Imports, Survey, SystemConnection};
use lifeboat_client::internal::Connection;

/// An account whose restore is planned.
#[derive(Debug)]
pub(super) struct PlannedAccount {
    pub(super) name: String,
    pub(super) connection: Connection,
    pub(super) plan: AccountPlan,
}

/// Returns the logins of these accounts, also of those that the restore leaves out.
pub(super) async fn connect(
    system: &SystemConnection,
    logins: &Logins,
    accounts: &BTreeMap<String, PlannedAccount>,
    mut ids: BTreeSet<String>,
) -> BTreeMap<String, Connection> {
    let planned = accounts.iter().filter(|(id, _)| ids.remove(*id));
    let mut all =
        BTreeMap::from_iter(planned.map(|(id, one)| (id.clone(), one.connection.clone())));
    if !ids.is_empty() {
        let others = logins.connect(system, &ids).await.by_account;
        all.extend(others.into_iter().map(|(id, one)| (id, one.connection)));
    }
    all
}

/// A mirror or a source that exists, and is not restored.
pub(super) struct ExistingLink<'a> {
    pub(super) key: &'a StreamKey,
    /// It has no login yet.
    pub(super) copy: RunningCopy<'a>,
    pub(super) upstream: StreamKey,
}

impl<'a> ExistingLink<'a> {
    /// Returns those whose upstreams are in the system.
    pub(super) fn all(
        survey: &'a Survey,
        imports: &Imports,
        restored: &BTreeSet<StreamKey>,
    ) -> Vec<Self> {
        let mut links = Vec::new();
        for (key, seen) in survey
            .streams
            .iter()
            .filter(|(key, _)| !restored.contains(key))
        {
            links.extend(seen.info.settings().links().filter_map(|config| {
                let name = UpstreamName::of(config)?;
                let upstream = imports.resolve(&key.account, name)?;
                let copy = RunningCopy {
                    label: format!("{}/{}", survey.accounts[&key.account], key.name),
                    account: Some(key.account.clone()),
                    info: &seen.info,
                    config,
                    upstream: name,
                    login: None,
                    last_time_ns: seen.last_time_ns(),
                    can_restart: survey.can_restart_sources(key),
                };
                Some(Self {
                    key,
                    copy,
                    upstream,
                })
            }));
        }
        links
    }

    /// Returns the copy with the login of its account, if there is one.
    pub(super) fn copy_with(&self, logins: &'a BTreeMap<String, Connection>) -> RunningCopy<'a> {
        RunningCopy {
            login: logins.get(&self.key.account),
            ..self.copy.clone()
        }
    }
}
