//! `[cluster]` and `[recovery_cluster]`: the clusters of a drill.

use std::collections::{BTreeMap, BTreeSet};

use lifeboat_harness::{Capability, parse_version};
use schemars::JsonSchema;
use semver::Version;
use serde::Deserialize;

use super::at::{At, Result};
use super::config_file::ConfigFile;
use super::release::{ReleaseSpec, ReleaseTable};
use super::values::{ServerVersion, Size};
use crate::values::MAX_CLUSTER_NODES;
use lifeboat_model::internal::did_you_mean;

const NODES: u64 = 3;
const ACCOUNT: &str = "APP";
/// Node names start with it, in the first cluster and in the recovery cluster.
const PREFIX: &str = "n";
const RECOVERY_PREFIX: &str = "r";

/// A cluster.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClusterTable {
    /// Number of nodes [default: 3]
    #[schemars(range(min = 1, max = MAX_CLUSTER_NODES))]
    nodes: Option<At<u64>>,
    /// Regions and their numbers of nodes, instead of `nodes`: clusters that gateways connect. Their nodes, at most 15 together, are called `REGION-1`, `REGION-2` and so on
    #[serde(default)]
    regions: BTreeMap<At<String>, At<u64>>,
    /// Server version. For the first cluster, only `drill run` and `lab up` use it, and `--server-version` takes precedence
    server: Option<At<ServerVersion>>,
    /// Server versions of single nodes, by node name
    #[serde(default)]
    node_servers: BTreeMap<At<String>, ServerVersion>,
    /// Your own builds, by the version under which the scenario uses them. A suffix tells builds apart: `{ "2.15.1+fix" = "bin/nats-server" }`
    #[serde(default)]
    binaries: BTreeMap<At<String>, String>,
    /// Your nats-server configuration file, from which the servers get limits, timing, users and TLS. Other fields take precedence
    #[schemars(title = "path")]
    config: Option<String>,
    /// Credentials files of your users, whose permissions apply. Each user has the name of its file, without the extension
    #[serde(default)]
    credentials: Vec<String>,
    /// Require TLS, with new certificates [default: for the commands of steps, if `config` requires it]
    tls: Option<bool>,
    /// Require the options for TLS from a command that passes its own login, because your environment supplies none
    #[serde(default)]
    explicit_tls: bool,
    /// Account of the streams that name no other [default: APP]
    account: Option<At<String>>,
    /// Run in operator mode: accounts are JWTs, which each node keeps in a resolver on its disk
    pub operator: Option<At<bool>>,
    /// How often servers sync to disk, such as `always` or `10s` [default: 2m, the server's own]
    #[schemars(title = "duration")]
    sync_interval: Option<String>,
    /// Disk size of each node, for steps that fill it
    disk: Option<Size>,
    /// Give the nodes disks that can fail and lose their power, also if no step needs them, such as for a lab
    #[serde(default)]
    disk_faults: bool,
    /// Encrypt the stores [default: if `config` has a key]
    encrypted: Option<bool>,
    /// Lists of server tags, one for each node, such as `[["zone:a"], ["zone:b"]]`
    #[serde(default)]
    tags: Vec<At<Vec<String>>>,
    /// Keep the replicas of a stream on nodes with different tags that start with this prefix, such as `zone:`
    unique_tag: Option<At<String>>,
}

/// What a scenario adds to the users and the TLS of its server configuration.
#[derive(Debug, Clone)]
pub struct AccessSpec {
    pub credentials: Vec<String>,
    pub tls: Option<bool>,
    pub needs_tls_options: bool,
}

impl AccessSpec {
    pub fn is_set(&self) -> bool {
        !self.credentials.is_empty() || self.tls == Some(true)
    }
}

#[derive(Debug, Clone)]
pub struct ClusterSpec {
    pub access: AccessSpec,
    /// The server version of `drill run`, unless an option selects one.
    pub default_server: Option<Version>,
    pub nodes: usize,
    /// The regions and their numbers of nodes. Most clusters have none.
    pub regions: Vec<(String, usize)>,
    /// Node names start with it, if there are no regions.
    pub node_prefix: &'static str,
    /// The server version. Unset means the one that the drill runs with.
    pub server: Option<Version>,
    /// Server versions of single nodes, by number from 1.
    pub node_servers: BTreeMap<usize, Version>,
    /// The paths of the user's builds, relative to the scenario.
    pub binaries: BTreeMap<Version, String>,
    pub account: String,
    /// The further accounts that streams name.
    pub other_accounts: Vec<String>,
    pub has_operator: bool,
    /// How often servers sync to disk. Unset means the server's default.
    pub sync_interval: Option<String>,
    pub disk_bytes: Option<u64>,
    pub encrypted: bool,
    /// Whether the stores stay unencrypted even if the configuration has a key.
    pub is_never_encrypted: bool,
    pub config: Option<ConfigFile>,
    /// The server tags of each node, in order. There can be fewer than nodes.
    pub tags: Vec<Vec<String>>,
    /// The prefix of the tags that must differ between the replicas of a stream.
    pub unique_tag: Option<String>,
    /// What the steps need from the runtime.
    pub requires: BTreeSet<Capability>,
    /// The release that provides the nodes, on Kubernetes.
    pub release: Option<ReleaseSpec>,
}

impl ClusterTable {
    pub fn resolve(&self) -> Result<ClusterSpec> {
        let mut spec = self.resolve_with(PREFIX)?;
        spec.default_server = spec.server.take();
        Ok(spec)
    }

    /// Like [`Self::resolve`], for the pods of a release.
    pub fn resolve_release(&self, table: &At<ReleaseTable>) -> Result<ClusterSpec> {
        let fields = [
            ("regions", !self.regions.is_empty()),
            ("node_servers", !self.node_servers.is_empty()),
            ("binaries", !self.binaries.is_empty()),
            ("server", self.server.is_some()),
            ("config", self.config.is_some()),
            ("credentials", !self.credentials.is_empty()),
            ("tls", self.tls.is_some()),
            ("operator", self.operator.is_some()),
            ("sync_interval", self.sync_interval.is_some()),
            ("disk", self.disk.is_some()),
            ("disk_faults", self.disk_faults),
            ("encrypted", self.encrypted.is_some()),
            ("tags", !self.tags.is_empty()),
            ("unique_tag", self.unique_tag.is_some()),
        ];
        if let Some((field, _)) = fields.iter().find(|(_, is_set)| *is_set) {
            return Err(table.error(format!("on Kubernetes, the values of the chart configure the servers: remove `{field}` from [cluster]")));
        }
        let release = Some(table.resolve(self.account.as_deref())?);
        Ok(ClusterSpec {
            release,
            ..self.resolve()?
        })
    }

    pub fn resolve_recovery(&self) -> Result<ClusterSpec> {
        if let Some(operator) = self.operator.as_ref().filter(|is_set| ***is_set) {
            return Err(
                operator.error("`operator` does not work in a [recovery_cluster]: remove it")
            );
        }
        self.resolve_with(RECOVERY_PREFIX)
    }

    fn resolve_with(&self, node_prefix: &'static str) -> Result<ClusterSpec> {
        let regions = self.regions()?;
        let nodes = match &self.nodes {
            Some(nodes) if !regions.is_empty() => {
                return Err(nodes.error("`regions` has the nodes already: remove `nodes`"));
            }
            Some(nodes) => nodes.in_range(1..=MAX_CLUSTER_NODES, "nodes")?,
            None if regions.is_empty() => NODES,
            None => regions.iter().map(|(_, nodes)| *nodes as u64).sum(),
        };
        if let Some(account) = &self.account {
            account.check_name("account name")?;
        }
        let mut spec = ClusterSpec {
            access: AccessSpec {
                credentials: self.credentials.clone(),
                tls: self.tls,
                needs_tls_options: self.explicit_tls,
            },
            default_server: None,
            nodes: usize::try_from(nodes).unwrap_or(usize::MAX),
            regions,
            node_prefix,
            server: self.server.as_ref().map(|server| (***server).clone()),
            node_servers: BTreeMap::new(),
            binaries: self.binaries()?,
            account: self
                .account
                .as_ref()
                .map_or(ACCOUNT, |name| name)
                .to_owned(),
            other_accounts: Vec::new(),
            has_operator: self.operator.as_deref() == Some(&true),
            sync_interval: self.sync_interval.clone(),
            disk_bytes: self.disk.map(Size::bytes),
            encrypted: self.encrypted == Some(true),
            is_never_encrypted: self.encrypted == Some(false),
            config: self.config.as_deref().map(ConfigFile::new),
            tags: self.tags.iter().map(|tags| (**tags).clone()).collect(),
            unique_tag: self.unique_tag.as_ref().map(|prefix| (**prefix).clone()),
            requires: BTreeSet::from_iter(self.disk_faults.then_some(Capability::DiskFailure)),
            release: None,
        };
        if let Some(extra) = self.tags.get(spec.nodes) {
            return Err(extra.error(format!("the cluster has only {nodes} nodes")));
        }
        let is_blank = |tags: &&At<Vec<String>>| tags.iter().any(|tag| tag.trim().is_empty());
        if let Some(tags) = self.tags.iter().find(is_blank) {
            return Err(tags.error("a tag is empty"));
        }
        if let Some(prefix) = &self.unique_tag {
            let mut tags = spec.tags.iter().flatten();
            if !tags.any(|tag| tag.starts_with(&**prefix)) {
                return Err(prefix.error("no node has a tag with this prefix: add `tags`"));
            }
        }
        let names = spec.node_names();
        for (node, server) in &self.node_servers {
            let Some(index) = names.iter().position(|name| *name == **node) else {
                let message = format!(
                    "unknown node `{node}`; expected one of {}{}",
                    names.join(", "),
                    did_you_mean(node, &names)
                );
                return Err(node.error(message));
            };
            spec.node_servers.insert(index + 1, (**server).clone());
            spec.requires.insert(Capability::MixedVersions);
        }
        Ok(spec)
    }

    fn binaries(&self) -> Result<BTreeMap<Version, String>> {
        let binaries = self.binaries.iter().map(|(key, path)| {
            let version = parse_version(key).map_err(|error| key.error(error.to_string()))?;
            Ok((version, path.clone()))
        });
        binaries.collect()
    }

    fn regions(&self) -> Result<Vec<(String, usize)>> {
        let mut regions = Vec::new();
        let mut free = MAX_CLUSTER_NODES;
        for (name, nodes) in &self.regions {
            name.check_name("region name")?;
            if free == 0 {
                let message = format!("a cluster has at most {MAX_CLUSTER_NODES} nodes");
                return Err(name.error(message));
            }
            let nodes = nodes.in_range(1..=free, "nodes")?;
            free -= nodes;
            let nodes = usize::try_from(nodes).unwrap_or(usize::MAX);
            regions.push(((**name).clone(), nodes));
        }
        if let ([_], Some(name)) = (&*regions, self.regions.keys().next()) {
            return Err(name.error("a single region is a cluster: use `nodes`"));
        }
        Ok(regions)
    }
}

impl ClusterSpec {
    pub fn accounts(&self) -> impl Iterator<Item = &str> {
        std::iter::once(&self.account)
            .chain(&self.other_accounts)
            .map(String::as_str)
    }

    /// Returns the name of the account with this index.
    pub fn account_of(&self, index: usize) -> &str {
        self.accounts().nth(index).unwrap_or(&self.account)
    }

    /// The number of nodes that can hold replicas of one stream. They are all in one region.
    pub(crate) fn largest_region(&self) -> usize {
        let regions = self.regions.iter().map(|(_, nodes)| *nodes);
        regions.max().unwrap_or(self.nodes)
    }

    pub fn node_names(&self) -> Vec<String> {
        if self.regions.is_empty() {
            let numbers = 1..=self.nodes;
            return numbers
                .map(|number| format!("{}{number}", self.node_prefix))
                .collect();
        }
        let regions = self.regions.iter();
        let names = regions.flat_map(|(region, nodes)| {
            (1..=*nodes).map(move |number| format!("{region}-{number}"))
        });
        names.collect()
    }

    pub fn servers(&self) -> impl Iterator<Item = &Version> {
        self.server.iter().chain(self.node_servers.values())
    }
}
