//! The addresses at which the commands of steps reach the nodes. Their proxies end TLS, and choose the user of each login.
//!
//! The servers themselves have no TLS, so the same code serves processes and containers.

mod directory;
mod witness;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lifeboat_harness::{Cluster, Credentials, Node, ProxyLogin, TappedProxies};
use parking_lot::Mutex;

use super::step_error::{Outcome, not_run};
use crate::history::Clue;
use directory::Directory;
use lifeboat_spec::internal::access::{Access, Certificates};
use witness::{Clues, Witness};

pub(crate) struct Entrance {
    access: Arc<Access>,
    pub(super) certificates: Option<Certificates>,
    /// An address for each node, by the node's own URL, which outlasts restarts and new names.
    addresses: Mutex<BTreeMap<String, TappedProxies>>,
    clues: Arc<Clues>,
}

impl Entrance {
    pub(super) fn new(access: &Arc<Access>) -> Result<Self, String> {
        Ok(Self {
            access: Arc::clone(access),
            certificates: access.tls.map(Certificates::create).transpose()?,
            addresses: Mutex::default(),
            clues: Arc::default(),
        })
    }

    /// Returns the URL of a node, and opens its address at the first call.
    pub(super) async fn url_of(&self, cluster: &Cluster, node: Node<'_>) -> Outcome<String> {
        let node_url = node.client_url().map_err(not_run)?;
        if !self.addresses.lock().contains_key(&node_url) {
            let (access, clues) = (Arc::clone(&self.access), Arc::clone(&self.clues));
            let system_user = cluster.system_credentials().user.clone();
            let address = TappedProxies::bind_with_login(1, self.login(cluster), move || {
                Box::new(Witness::new(&access, &clues, &system_user))
            });
            let address = address.await.map_err(not_run)?;
            address.lead_to(&[node]).map_err(not_run)?;
            self.addresses.lock().insert(node_url.clone(), address);
        }
        Ok(self.addresses.lock()[&node_url].urls().concat())
    }

    /// Returns all URLs that exist so far.
    pub(super) fn urls(&self) -> Vec<String> {
        self.addresses
            .lock()
            .values()
            .flat_map(TappedProxies::urls)
            .collect()
    }

    /// Returns what the proxies have noticed since the last call.
    pub(crate) fn take_clues(&self) -> BTreeSet<Clue> {
        self.clues.take()
    }

    fn login(&self, cluster: &Cluster) -> ProxyLogin {
        let directory = Directory {
            access: Arc::clone(&self.access),
            drill_user: cluster.credentials().clone(),
            clues: Arc::clone(&self.clues),
        };
        let is_admitted = |login: &&Credentials| self.access.find_barred(&login.user).is_none();
        let admitted = self.access.logins().filter(is_admitted);
        let known = cluster.accounts().iter().chain(admitted);
        let login = ProxyLogin::new(cluster.credentials()).keep(cluster.system_credentials());
        let login = known
            .fold(login, ProxyLogin::keep)
            .directory(Arc::new(directory));
        match &self.certificates {
            Some(certificates) => login.tls(certificates.server.clone()),
            None => login,
        }
    }
}
