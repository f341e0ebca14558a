//! Clusters with several accounts.

use std::collections::BTreeSet;

use crate::api_client::ApiClient;
use crate::builder::ClusterBuilder;
use crate::cluster::Cluster;
use crate::config::SYSTEM_ACCOUNT;
use crate::error::{Error, Result};
use crate::users::credentials::Credentials;
use crate::users::extra_user::ExtraUser;

impl ClusterBuilder {
    /// Lets the [account](ClusterBuilder::accounts) `importer` mirror and source the streams of `exporter`, with
    /// `"external": {"api": api_prefix, "deliver": deliver_prefix}` in their configuration.
    ///
    /// With an empty `deliver_prefix`, servers deliver to mirrors on `$JS.M` and to sources on `$JS.S`. Pass one of
    /// these to import only that half. Accounts that import from each other need different prefixes for their
    /// deliveries, because servers do not start with a cycle of imports.
    #[must_use]
    pub fn import_streams(
        mut self,
        importer: impl Into<String>,
        exporter: impl Into<String>,
        api_prefix: impl Into<String>,
        deliver_prefix: impl Into<String>,
    ) -> Self {
        let (api, deliver) = (api_prefix.into(), deliver_prefix.into());
        (self.imports).add_streams(&importer.into(), &exporter.into(), &api, &deliver);
        self
    }

    /// Sets the account in which operations such as [`Cluster::stream_members`] find the stream with this name.
    /// Default: the first account.
    #[must_use]
    pub fn stream_account(mut self, stream: impl Into<String>, account: impl Into<String>) -> Self {
        self.stream_accounts.insert(stream.into(), account.into());
        self
    }

    /// Runs the servers in operator mode, with new keys. Clients log in with [`Credentials::creds`].
    ///
    /// Each node keeps the JWTs of the accounts in a `full` resolver on its disk:
    /// [`StoreArea::Resolver`](crate::StoreArea::Resolver). If all nodes lose it, only the system account remains.
    #[must_use]
    pub fn operator(mut self) -> Self {
        self.has_operator = true;
        self
    }

    /// Adds users with permissions. Operator mode has none.
    #[must_use]
    pub fn extra_users(mut self, users: Vec<ExtraUser>) -> Self {
        self.extra_users = users;
        self
    }

    pub(crate) fn validate_accounts(&self) -> Result<()> {
        let distinct: BTreeSet<_> = self.accounts.iter().collect();
        let is_reserved = distinct.iter().any(|name| *name == SYSTEM_ACCOUNT);
        if distinct.is_empty() || distinct.len() < self.accounts.len() || is_reserved {
            return Err(Error::BadCluster(format!(
                "accounts {:?}; expected one or more different names, without `{SYSTEM_ACCOUNT}`",
                self.accounts
            )));
        }
        if let Some(name) = self.imports.find_unknown(&self.accounts) {
            return Err(Error::BadCluster(format!(
                "`import_streams` names the unknown account `{name}`; add it to `accounts`"
            )));
        }

        if let Some(name) = self
            .stream_accounts
            .values()
            .find(|name| !distinct.contains(name))
        {
            return Err(Error::BadCluster(format!(
                "`stream_account` names the unknown account `{name}`; add it to `accounts`"
            )));
        }
        let shares_keys = self.logins.iter().flatten().any(|one| one.creds.is_some());
        let need_passwords = [
            ("accept_leaf_nodes", self.accepts_leaf_nodes),
            ("leaf_of", self.hub.is_some()),
            ("logins_of", self.logins.is_some()),
            ("server_config", self.server_config.is_some()),
        ];
        match need_passwords.iter().find(|(_, is_set)| *is_set) {
            Some((name, _)) if self.has_operator || shares_keys => Err(Error::BadCluster(format!(
                "`{name}` does not work in operator mode; remove it, or `operator`"
            ))),
            Some(_) | None => Ok(()),
        }
    }
}

impl Cluster {
    /// Returns the credentials for all [accounts](ClusterBuilder::accounts), in their order.
    pub fn accounts(&self) -> &[Credentials] {
        &self.topology.settings.accounts
    }

    /// Returns the credentials for the [account of a stream](ClusterBuilder::stream_account).
    pub fn stream_credentials(&self, stream: &str) -> &Credentials {
        self.client_of(stream).credentials()
    }

    pub(crate) fn client_of(&self, stream: &str) -> &ApiClient {
        let account = self.topology.settings.stream_accounts.get(stream);
        let is_own = |client: &&ApiClient| Some(&client.credentials().account) == account;
        self.users.iter().find(is_own).unwrap_or(&self.users[0])
    }
}
