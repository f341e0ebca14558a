//! The accounts in the plan of a system's restore, and their logins.

use std::collections::{BTreeMap, BTreeSet};

use super::logins::Logins;
use crate::backup::AccountPlan;
use crate::jetstream::Connection;
use crate::survey::SystemConnection;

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
