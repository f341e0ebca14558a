//! The connections of all clients of a drill. Steps can move them to another cluster or region.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use lifeboat_harness::{Cluster, Credentials};
use lifeboat_wait::{Probe, until};
use tokio::sync::{RwLock, RwLockReadGuard, watch};

use super::switches::Switches;
use lifeboat_client::internal::{ConnectSettings, Connection, KeyFile, Login, RequestError};

const CONNECTED_WITHIN: Duration = Duration::from_secs(30);

/// The current connections. Clones share them.
#[derive(Clone)]
pub(crate) struct Clients {
    current: Arc<watch::Sender<ClientSet>>,
    /// Read while a client must not switch to the other cluster.
    in_use: Arc<RwLock<()>>,
    switches: Arc<Switches>,
    /// The index of the account whose connections it returns.
    account: usize,
}

#[derive(Clone)]
pub(crate) struct ClientSet {
    accounts: Vec<AccountClients>,
    /// Whether all clients are in one region. Requests then show what that region sees.
    is_regional: bool,
}

#[derive(Clone)]
struct AccountClients {
    /// For consumers and requests to the API.
    admin: Connection,
    /// For publishers: one for each of the first nodes, so that a hanging node blocks only its own clients.
    publishing: Arc<[Connection]>,
}

impl ClientSet {
    /// Connects to every node of a region, or of the whole cluster. A client reconnects to another node only if it loses its
    /// own.
    pub(crate) async fn open(cluster: &Cluster, region: Option<&str>) -> Result<Self, String> {
        let mut urls = match region {
            Some(name) => {
                let region = cluster.region(name).map_err(|error| error.to_string())?;
                region.client_urls()
            }
            None => cluster.client_urls(),
        };
        let mut accounts = Vec::new();
        for user in cluster.accounts() {
            let admin = connect_as(user, urls.clone()).await?;
            let mut publishing = Vec::new();
            for _ in 0..urls.len() {
                publishing.push(connect_as(user, urls.clone()).await?);
                urls.rotate_left(1);
            }
            accounts.push(AccountClients {
                admin,
                publishing: publishing.into(),
            });
        }
        Ok(Self {
            accounts,
            is_regional: region.is_some(),
        })
    }
}

impl Clients {
    pub(crate) fn new(set: ClientSet) -> Self {
        let (current, _) = watch::channel(set);
        Self {
            current: Arc::new(current),
            in_use: Arc::default(),
            switches: Arc::default(),
            account: 0,
        }
    }

    /// Returns the clients of another account.
    pub(crate) fn of(&self, account: usize) -> Self {
        Self {
            account,
            ..self.clone()
        }
    }

    /// Returns the connections of all accounts to each node, each after the index of its account.
    pub(crate) fn all(&self) -> Vec<(usize, Connection)> {
        let mut all = Vec::new();
        for (index, account) in self.current.borrow().accounts.iter().enumerate() {
            all.extend(account.publishing.iter().map(|one| (index, one.clone())));
        }
        all
    }

    pub(crate) fn switches(&self) -> &Switches {
        &self.switches
    }

    pub(crate) fn admin(&self) -> Connection {
        self.current.borrow().accounts[self.account].admin.clone()
    }

    pub(crate) fn are_regional(&self) -> bool {
        self.current.borrow().is_regional
    }

    pub(crate) fn publishing(&self) -> Arc<[Connection]> {
        Arc::clone(&self.current.borrow().accounts[self.account].publishing)
    }

    /// Notifies when other connections replace these.
    pub(crate) fn subscribe(&self) -> watch::Receiver<ClientSet> {
        self.current.subscribe()
    }

    /// Prevents that other connections replace these as long as the guard lives.
    pub(super) async fn keep(&self) -> RwLockReadGuard<'_, ()> {
        self.in_use.read().await
    }

    /// Lets all clients reconnect to a new node when they lose their own.
    pub(crate) async fn add_server(&self, url: &str) -> Result<(), RequestError> {
        let mut set = self.current.borrow().clone();
        let connections = set.accounts.iter_mut().flat_map(|account| {
            Arc::make_mut(&mut account.publishing)
                .iter_mut()
                .chain([&mut account.admin])
        });
        try_join_all(connections.map(|connection| connection.add_server(url))).await?;

        // The connections are the same ones, so their users are not notified.
        self.current.send_if_modified(|current| {
            *current = set;
            false
        });
        Ok(())
    }

    /// Replaces the connections once no client is in the middle of an exchange.
    pub(crate) async fn replace(&self, set: ClientSet) {
        let _idle = self.in_use.write().await;
        self.current.send_replace(set);
    }
}

/// Connects with the cluster's credentials to the first server that responds.
pub(crate) async fn connect(cluster: &Cluster, servers: Vec<String>) -> Result<Connection, String> {
    connect_as(cluster.credentials(), servers).await
}

pub(crate) fn connect_settings(user: &Credentials, servers: Vec<String>) -> ConnectSettings {
    let login = match &user.creds {
        Some(creds) => Login::Credentials(KeyFile::Text(creds.clone())),
        None => Login::Password {
            user: user.user.clone(),
            password: user.password.clone(),
        },
    };
    ConnectSettings {
        servers,
        keep_server_order: true,
        login,
        ..ConnectSettings::default()
    }
}

/// Like [`connect`], as the user of any account.
pub(crate) async fn connect_as(
    user: &Credentials,
    servers: Vec<String>,
) -> Result<Connection, String> {
    let settings = connect_settings(user, servers);
    // On a busy machine, a server may not respond within the timeout of one attempt.
    let connected = until(CONNECTED_WITHIN, || async {
        match Connection::open(&settings).await {
            Ok(connection) => Probe::Ready(connection),
            Err(error) => Probe::Pending(error.to_string()),
        }
    });
    connected.await.map_err(|timed_out| timed_out.to_string())
}
