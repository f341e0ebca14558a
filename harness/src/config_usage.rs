//! Decides which settings of a configuration file a cluster uses.

use std::collections::{BTreeMap, BTreeSet};

use crate::binary::{ServerBinary, sha256};
use crate::builder::ClusterBuilder;
use crate::error::Error;
use crate::server_config::{ConfigError, FileSettings, Key, Kind, ServerConfig};

const ACCOUNTS: &str = "accounts";

/// What a cluster does with the settings of a [`ServerConfig`]. The lists have names such as `jetstream.domain`.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct ConfigUsage {
    /// The settings that the servers get.
    pub used: Vec<String>,
    /// The settings for which the harness or the builder has its own values.
    pub replaced: Vec<String>,
    /// The settings that are left out.
    pub not_used: Vec<String>,
    pub(crate) settings: FileSettings,
}

impl ConfigUsage {
    /// Returns the number that servers get for a key, such as `["jetstream", "limits", "max_ack_pending"]`. Accounts
    /// have the names of [`ClusterBuilder::accounts`].
    pub fn number(&self, key: &[&str]) -> Option<i64> {
        self.settings.get(key)?.parse().ok()
    }

    /// Like [`ConfigUsage::number`], for a text such as `["jetstream", "domain"]`.
    pub fn text(&self, key: &[&str]) -> Option<&str> {
        self.settings.text(key)
    }
}

impl ServerConfig {
    /// Returns a SHA-256 digest of the settings that servers can get. Comments, addresses and secrets do not change it.
    pub fn digest(&self) -> String {
        let used = self.settings.all.iter().filter_map(|(key, setting)| {
            let Kind::Used(value) = &setting.kind else {
                return None;
            };
            Some((key, value))
        });
        let text = serde_json::json!([Vec::from_iter(used), self.is_encrypted()]);
        sha256(text.to_string().as_bytes())
    }
}

impl ClusterBuilder {
    /// Uses the settings of a production configuration that affect behaviour: limits, timing, compression, the
    /// `JetStream` domain, and the limits of accounts.
    ///
    /// Servers never get its listeners, routes, gateways, remotes, resolvers, paths, certificates, logins or keys. If
    /// it has an encryption key, they get a random one. [`ClusterBuilder::config_usage`] lists what is used.
    ///
    /// Other methods of the builder take precedence, except for [`ClusterBuilder::storage_limits`]. An
    /// [account](ClusterBuilder::accounts) gets the limits of the one with its name. If the file has only one account
    /// with `JetStream`, and so has the cluster, the names may differ.
    ///
    /// ```no_run
    /// # async fn example() -> lifeboat_harness::Result<()> {
    /// use lifeboat_harness::{Cluster, ServerConfig};
    ///
    /// let config = ServerConfig::read("deploy/nats-server.conf")?;
    /// let cluster = Cluster::builder().server_config(config).start().await?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn server_config(mut self, config: ServerConfig) -> Self {
        self.server_config = Some(config);
        self
    }

    /// Returns what the cluster will do with the settings of [`ClusterBuilder::server_config`].
    ///
    /// # Errors
    /// If a setting that is used has a variable without a value, or the accounts of the file do not fit.
    pub fn config_usage(&self) -> Result<ConfigUsage, ConfigError> {
        let Some(config) = &self.server_config else {
            return Ok(ConfigUsage::default());
        };
        let accounts = self.match_accounts(config)?;
        let mut usage = ConfigUsage::default();
        let mut not_used = BTreeSet::new();
        for (key, setting) in &config.settings.all {
            let (name, mut own_key) = (key.join("."), key.clone());
            if let [block, account, ..] = &mut own_key[..]
                && block == ACCOUNTS
            {
                let Some(own) = accounts.get(account.as_str()) else {
                    not_used.insert(format!("{block}.{account}"));
                    continue;
                };
                (*own).clone_into(account);
            }
            match &setting.kind {
                Kind::Replaced => usage.replaced.push(name),
                // Every cluster has JetStream.
                Kind::Checked(value) if value == "false" || value.contains("disable") => {
                    usage.replaced.push(name);
                }
                Kind::Checked(_) => {}
                Kind::Used(_) | Kind::Missing(_) if self.overrides(key) => {
                    usage.replaced.push(name);
                }
                Kind::Used(value) if self.has_place_for(key, config) => {
                    usage.used.push(name);
                    usage.settings.values.insert(own_key, value.clone());
                }
                Kind::Missing(reason) if self.has_place_for(key, config) => {
                    return Err(setting.origin.error(format!("`{name}`: {reason}")));
                }
                Kind::Used(_) | Kind::Missing(_) | Kind::NotUsed | Kind::Unknown => {
                    not_used.insert(name);
                }
            }
        }
        usage.not_used = Vec::from_iter(not_used);
        Ok(usage)
    }

    /// Lets the servers of all nodes check the file, and returns the settings that they get.
    pub(crate) async fn check_config(&self, server: &ServerBinary) -> Result<FileSettings, Error> {
        if let Some(config) = &self.server_config {
            for server in self.node_servers.values().chain([server]) {
                config.check(server).await?;
            }
        }
        Ok(self.config_usage()?.settings)
    }

    /// Whether another method of the builder sets this key.
    fn overrides(&self, key: &Key) -> bool {
        match &*key.join(".") {
            "jetstream.sync_interval" => self.sync_interval.is_some(),
            "jetstream.domain" => self.domain.is_some(),
            "jetstream.unique_tag" => self.unique_tag.is_some(),
            _ => false,
        }
    }

    /// Whether the cluster has what a setting belongs to.
    fn has_place_for(&self, key: &Key, config: &ServerConfig) -> bool {
        match key.first().map(String::as_str) {
            Some("cluster") => self.nodes > 1,
            Some("gateway") => self.regions.len() > 1,
            Some("leafnodes") => self.accepts_leaf_nodes || self.hub.is_some(),
            Some(_) if *key == ["jetstream", "cipher"] => {
                let own = self.encryption_key.as_ref();
                own.map_or(config.is_encrypted(), |own| !own.is_empty())
            }
            Some(_) | None => true,
        }
    }

    /// Returns the accounts of the cluster, by the names that they have in the file.
    fn match_accounts<'a>(
        &'a self,
        config: &'a ServerConfig,
    ) -> Result<BTreeMap<&'a str, &'a str>, ConfigError> {
        let theirs = &config.settings.accounts;
        let has_jetstream = theirs.iter().filter(|(_, has_jetstream)| **has_jetstream);
        let candidates: Vec<_> = has_jetstream.map(|(name, _)| name.as_str()).collect();
        let has_limits = config.settings.all.iter().any(|(key, setting)| {
            key[0] == ACCOUNTS && matches!(setting.kind, Kind::Used(_) | Kind::Missing(_))
        });
        let is_single = self.accounts.len() == 1;
        let mut matched = BTreeMap::new();
        for own in &self.accounts {
            let error = |reason: &str| {
                let (file, names) = (config.path().display(), candidates.join(", "));
                let message = format!("{file}: the account {own} {reason}; choose one of {names}");
                Err(ConfigError::new(message))
            };
            let name = match (theirs.get(own), &*candidates) {
                (Some(false), [_, ..]) => return error("has no JetStream"),
                (Some(_), _) => own.as_str(),
                (None, [only]) if is_single => only,
                // Without its limits, a test would pass where production fails.
                (None, [_, _, ..]) if is_single && has_limits => {
                    return error("is not in this file");
                }
                (None, _) => continue,
            };
            matched.insert(name, own.as_str());
        }
        Ok(matched)
    }
}
