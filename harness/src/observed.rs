//! Clusters whose servers another system runs, such as Kubernetes. They have no host: requests and monitoring work as in any
//! cluster, and everything that starts, stops or reads a node fails.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use crate::api_client::ApiClient;
use crate::binary::ServerBinary;
use crate::cluster::Cluster;
use crate::config::ClusterSettings;
use crate::error::{Result, io_error};
use crate::monitor::{Monitor, http_client};
use crate::runtime_thread::RuntimeThread;
use crate::server_config::FileSettings;
use crate::temp_dir::{TempDir, temp_dir, write_private};
use crate::topology::Topology;
use crate::users::credentials::Credentials;
use crate::users::imports::Imports;

impl Cluster {
    /// Creates an observed cluster without nodes, with the users of an account and of the system account.
    pub fn observed(
        name: &str,
        binary: ServerBinary,
        [user, system]: [Credentials; 2],
        is_standalone: bool,
    ) -> Result<Self> {
        let thread = RuntimeThread::start().map_err(io_error("starting a thread"))?;
        let client = |user: &Credentials| ApiClient::new(user.clone(), thread.handle().clone());
        let (system_client, users) = (client(&system), vec![client(&user)]);
        let settings = ClusterSettings {
            extra_users: Vec::new(),
            name: name.to_owned(),
            node_prefix: String::new(),
            standalone: is_standalone,
            system,
            accounts: vec![user],
            imports: Imports::default(),
            stream_accounts: BTreeMap::new(),
            operator: None,
            route_password: String::new(),
            sync_interval: None,
            server_variables: &[],
            domain: None,
            accepts_leaf_nodes: false,
            hub: Vec::new(),
            unique_tag: None,
            common_tag: None,
            encryption_key: None,
            storage_limits: None,
            file: FileSettings::default(),
        };
        Ok(Self {
            system: system_client,
            users,
            topology: Topology::new(settings, String::new(), binary, None, thread, Vec::new())?,
            temp_dir: TempDir::create(&temp_dir())?,
        })
    }

    /// Sets the name of an observed node, and its addresses for clients and monitoring if its server runs. The next index
    /// adds a node.
    pub async fn observe(
        &self,
        index: usize,
        name: &str,
        addresses: Option<(SocketAddr, SocketAddr)>,
    ) -> Result<()> {
        self.topology.observe(index, name, addresses).await
    }

    /// Returns the index of the node that has a name, or else had it.
    pub fn index_of(&self, name: &str) -> Option<usize> {
        self.topology.index_of(name)
    }
}

/// A directory that only this user can read. It is removed with this value, or with this program.
#[derive(Debug)]
pub struct PrivateDirectory(TempDir);

impl PrivateDirectory {
    /// Creates it among the temporary files.
    pub fn create() -> Result<Self> {
        TempDir::create(&temp_dir()).map(Self)
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        self.0.path()
    }

    /// Writes a file, and returns its path.
    pub fn write(&self, name: &str, text: &str) -> io::Result<PathBuf> {
        let path = self.path().join(name);
        write_private(&path, text).map(|()| path)
    }
}

/// Returns the login of a user with a password.
pub fn credentials(account: &str, user: &str, password: &str) -> Credentials {
    Credentials {
        account: account.to_owned(),
        account_id: account.to_owned(),
        user: user.to_owned(),
        password: password.to_owned(),
        creds: None,
    }
}

/// Returns a letter, and 128 random bits in hexadecimal.
pub fn new_password() -> String {
    crate::users::credentials::new_password()
}

/// Returns a client for the monitoring port of a server.
pub fn monitor_at(node: &str, address: SocketAddr) -> Monitor {
    Monitor::new(node, address, http_client())
}

/// Returns the first message of a panic in a log.
pub fn find_panic(log: &str) -> Option<&str> {
    log.lines().find(|line| crate::server_log::is_panic(line))
}
