//! The addresses of a lab for the user's own clients, which come and go. All of them are recorded as one application.

use std::collections::BTreeMap;
use std::sync::Arc;

use lifeboat_harness::{Cluster, Node, ProxyLogin, Result, TappedProxies};
use parking_lot::Mutex;

use super::app::App;
use super::recording::{Declarations, Recording, Wiring};
use lifeboat_spec::internal::AppSpec;

pub(crate) struct Guests {
    /// Its address leads to any running node.
    pub(super) app: Arc<App>,
    recording: Arc<Recording>,
    /// Not set if the cluster has the users of production, whose logins have to stay as they are.
    login: Option<ProxyLogin>,
    /// An address for each node, by the node's own URL, which outlasts restarts and new names.
    addresses: Mutex<BTreeMap<String, TappedProxies>>,
}

impl Guests {
    pub(crate) async fn bind(
        cluster: &Cluster,
        login: Option<ProxyLogin>,
        declarations: Declarations,
        wiring: Wiring,
    ) -> Result<Self> {
        let spec = AppSpec::of_client(AppSpec::GUESTS);
        let recording = Recording::new(&spec, declarations, wiring);
        let proxies = bind_address(&recording, login.clone(), &cluster.nodes()).await?;
        Ok(Self {
            app: Arc::new(App::new(spec, None, Arc::clone(&recording), proxies)),
            recording,
            login,
            addresses: Mutex::default(),
        })
    }

    /// Returns the URL that leads to any running node, also after a failover.
    pub(crate) fn shared_url(&self) -> String {
        self.app.urls().concat()
    }

    /// Returns all URLs that exist so far.
    pub(super) fn urls(&self) -> Vec<String> {
        let mut urls = self.app.urls();
        urls.extend(self.addresses.lock().values().flat_map(TappedProxies::urls));
        urls
    }

    /// Returns a URL for each node. A node that is new gets its address now.
    pub(crate) async fn node_urls(&self, cluster: &Cluster) -> Result<Vec<String>> {
        let mut urls = Vec::new();
        for node in cluster.nodes() {
            let own_url = node.client_url()?;
            if !self.addresses.lock().contains_key(&own_url) {
                let address = bind_address(&self.recording, self.login.clone(), &[node]).await?;
                self.addresses.lock().insert(own_url.clone(), address);
            }
            urls.extend(self.addresses.lock()[&own_url].urls());
        }
        Ok(urls)
    }

    /// Closes the addresses of the nodes, and their connections.
    pub(super) fn close(&self) {
        self.addresses.lock().clear();
    }
}

async fn bind_address(
    recording: &Arc<Recording>,
    login: Option<ProxyLogin>,
    nodes: &[Node<'_>],
) -> Result<TappedProxies> {
    let recording = Arc::clone(recording);
    let new_tap = move || recording.tap();
    let proxies = match login {
        Some(login) => TappedProxies::bind_with_login(1, login, new_tap).await?,
        None => TappedProxies::bind(1, new_tap).await?,
    };
    proxies.lead_to(nodes)?;
    Ok(proxies)
}
