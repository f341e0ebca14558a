//! The accounts of streams. Names of streams are unique in a scenario, so histories and checkers need no accounts.

use serde_json::{Map, Value, json};

use super::{StreamSpec, StreamTable};
use crate::at::Result;
use crate::cluster::ClusterSpec;
use lifeboat_model::internal::config::links_mut;

/// The system account, and the default contexts of commands. Each account gets a context with its own name.
const RESERVED: [&str; 3] = ["SYS", "lifeboat", "lifeboat-system"];

/// Returns the prefixes of the API and of the deliveries with which one account copies the streams of another.
pub fn import_prefixes(importer: &str, exporter: &str) -> (String, String) {
    (
        format!("$FROM.{exporter}.API"),
        format!("$TO.{importer}.{exporter}"),
    )
}

impl StreamTable {
    /// Adds the account of the stream to a cluster that lacks it.
    pub fn add_account(&self, cluster: &mut ClusterSpec) -> Result<()> {
        let Some(name) = &self.account else {
            return Ok(());
        };
        name.check_name("account name")?;
        if cluster.accounts().any(|known| known == **name) {
            return Ok(());
        }
        // Names of users are in lower case, and some file systems ignore the case of directories.
        let is_alike = |other: &&str| other.eq_ignore_ascii_case(name);
        if let Some(other) = cluster.accounts().chain(RESERVED).find(is_alike) {
            return Err(name.error(format!(
                "the drill already uses the name `{other}`; choose another one"
            )));
        }
        cluster.other_accounts.push((**name).clone());
        Ok(())
    }

    /// Sets the account of a stream, and adds `external` to its upstreams in other accounts.
    pub(super) fn set_account(
        &self,
        spec: &mut StreamSpec,
        cluster: &ClusterSpec,
        earlier: &[StreamSpec],
    ) {
        let name = self.account.as_deref().unwrap_or(&cluster.account);
        let own = cluster.accounts().position(|one| one == name).unwrap_or(0);
        spec.details.account = own;
        for entry in links_mut(&mut spec.config) {
            let upstream = entry.get("name").and_then(Value::as_str);
            let upstream = earlier.iter().find(|one| Some(&*one.name) == upstream);
            if let Some(upstream) = upstream.filter(|one| one.details.account != own) {
                let exporter = cluster.account_of(upstream.details.account);
                let (api, deliver) = import_prefixes(name, exporter);
                entry.insert(
                    String::from("external"),
                    json!({ "api": api, "deliver": deliver }),
                );
                spec.details.exporters.push(exporter.to_owned());
            }
        }
    }
}

impl StreamSpec {
    /// Returns the configuration from which checkers learn what it copies. They would skip an external upstream.
    pub fn config_for_checkers(&self) -> Map<String, Value> {
        let mut config = self.config.clone();
        if !self.details.exporters.is_empty() {
            for entry in links_mut(&mut config) {
                entry.remove("external");
            }
        }
        config
    }
}
