//! The accounts in the plan of a system's restore, their logins, and the copies that it leaves as they are.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::logins::Logins;
use crate::backup::AccountPlan;
use crate::copies::{StreamKey, UpstreamName};
use crate::jetstream::Connection;
use crate::survey::{Imports, Survey, SystemConnection};
use lifeboat_archive::model::copy_configs;

/// An account whose restore is planned.
#[derive(Debug)]
pub(super) struct PlannedAccount {
    pub(super) name: String,
    pub(super) connection: Connection,
    pub(super) plan: AccountPlan,
}

/// Returns the logins of these accounts, also of those that the restore leaves out.
pub(super) async fn connect(
    (system, logins): (&SystemConnection, &Logins),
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
    pub(super) config: &'a Value,
    pub(super) name: UpstreamName<'a>,
    pub(super) upstream: StreamKey,
}

/// Returns those whose upstreams are in the system.
pub(super) fn existing_links<'a>(
    (survey, imports): (&'a Survey, &'a Imports),
    restored: &'a BTreeSet<StreamKey>,
) -> impl Iterator<Item = ExistingLink<'a>> {
    let copies = (survey.streams.iter()).filter(|(key, _)| !restored.contains(key));
    copies.flat_map(move |(key, copy)| {
        let configs = copy.config().into_iter().flat_map(copy_configs);
        configs.filter_map(move |config| {
            let name = UpstreamName::of(config)?;
            let upstream = imports.resolve(&key.account, name)?;
            Some(ExistingLink {
                key,
                config,
                name,
                upstream,
            })
        })
    })
}
