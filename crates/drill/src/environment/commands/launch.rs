//! What a command starts with: its addresses and its user.

use std::path::PathBuf;

use lifeboat_harness::{Cluster, Credentials, Node};

use crate::environment::context::DrillContext;
use crate::environment::entrance::Entrance;
use crate::environment::step_error::{Outcome, not_run};
use lifeboat_spec::internal::CommandSpec;

pub(crate) struct Launch<'a> {
    /// The output is appended to `commands/LABEL.log` in the artifacts.
    pub(crate) label: &'a str,
    pub(crate) command: &'a CommandSpec,
    pub(crate) addresses: &'a Addresses<'a>,
    /// More variables.
    pub(crate) paths: &'a [(String, PathBuf)],
    /// Whether `confine` of the scenario applies to it.
    pub(crate) is_script: bool,
}

/// The URLs at which a command reaches the clusters.
pub(crate) struct Addresses<'a> {
    pub(super) current: Vec<String>,
    pub(super) first: Vec<String>,
    pub(super) recovery: Vec<String>,
    /// Set if the URLs are those of the entrance.
    pub(super) entrance: Option<&'a Entrance>,
}

impl<'a> DrillContext<'a> {
    /// Returns the login of a user of production, or else the drill's own.
    pub(crate) fn login_of(&self, user: Option<&str>) -> Result<&'a Credentials, String> {
        let access = &self.setup.access;
        match (user, &access.substitute) {
            (Some(name), _) => access.login_of(name),
            (None, Some(substitute)) => Ok(&substitute.login),
            (None, None) => Ok(self.cluster().credentials()),
        }
    }

    /// `urls` are those of the application's own proxies.
    pub(crate) fn addresses_of_app(&self, urls: Vec<String>) -> Addresses<'a> {
        Addresses {
            current: urls,
            first: self.clusters.first().client_urls(),
            recovery: self
                .clusters
                .recovery()
                .map(Cluster::client_urls)
                .unwrap_or_default(),
            entrance: None,
        }
    }

    pub(crate) async fn addresses_of_step(&self) -> Outcome<Addresses<'a>> {
        let mut nodes = self.cluster().reachable();
        nodes.retain(|node| matches!(node.is_removed(), Ok(false)));
        if nodes.is_empty() {
            nodes = self.cluster().nodes();
        }
        let first = self.clusters.first();
        Ok(Addresses {
            current: self.urls_of(self.cluster(), nodes).await?,
            first: self.urls_of(first, first.nodes()).await?,
            recovery: match self.clusters.recovery() {
                Some(recovery) => self.urls_of(recovery, recovery.nodes()).await?,
                None => Vec::new(),
            },
            entrance: self.clusters.entrance.as_ref(),
        })
    }

    async fn urls_of(&self, cluster: &Cluster, nodes: Vec<Node<'_>>) -> Outcome<Vec<String>> {
        let mut urls = Vec::new();
        for node in nodes {
            urls.push(match &self.clusters.entrance {
                Some(entrance) => entrance.url_of(cluster, node).await?,
                None => node.client_url().map_err(not_run)?,
            });
        }
        Ok(urls)
    }
}
