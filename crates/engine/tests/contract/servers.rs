//! Starts the servers that the cases of a test share.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use lifeboat_client::internal::{ConnectSettings, Connection, Login};
use lifeboat_harness::{Cluster, Credentials, Runtime, ServerRequest};
use semver::Version;
use tempfile::TempDir;

use crate::client::{Client, Result, SECOND_ACCOUNT, TIMEOUT};

/// The prefixes with which the second account copies the streams of the first.
pub(crate) const IMPORTED_API: &str = "app.API";
pub(crate) const DELIVERIES: &str = "copies";

pub(crate) struct Servers {
    pub(crate) cluster: Cluster,
    pub(crate) client: Client,
    pub(crate) version: Version,
    pub(crate) nodes: usize,
    _launcher: TempDir,
}

impl Servers {
    /// Without a version, the environment selects it.
    pub(crate) async fn start(version: Option<&str>, nodes: usize) -> Self {
        let mut request = ServerRequest::from_env().unwrap();
        if let Some(version) = version {
            (request.path, request.version) = (None, Some(version.parse().unwrap()));
        }
        let binary = request.locate().unwrap();
        // A snapshot reads one MiB ahead for each thread. With one thread, little ballast stalls it on any machine.
        let launcher = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let path = launcher.path().join("nats-server");
        let program = shlex::try_quote(binary.path.to_str().unwrap()).unwrap();
        fs::write(
            &path,
            format!("#!/bin/sh\nGOMAXPROCS=1 exec {program} \"$@\"\n"),
        )
        .unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        let request = ServerRequest {
            path: Some(path),
            ..ServerRequest::default()
        };
        let builder = Cluster::builder()
            .nodes(nodes)
            .runtime(Runtime::Process)
            .accounts(["APP", SECOND_ACCOUNT])
            .import_streams(SECOND_ACCOUNT, "APP", IMPORTED_API, DELIVERIES);
        let cluster = builder.server(request).start().await.unwrap();
        Self {
            client: Client::connect(&cluster).await.unwrap(),
            version: binary.version,
            cluster,
            nodes,
            _launcher: launcher,
        }
    }

    /// Whether the version is at least 2.`minor`.
    pub(crate) fn is_since(&self, minor: u64) -> bool {
        (self.version.major, self.version.minor) >= (2, minor)
    }

    pub(crate) fn url(&self) -> String {
        self.cluster.client_urls().remove(0)
    }

    pub(crate) async fn connect_engine(&self, url: String) -> Result<Connection> {
        let settings = settings(self.cluster.credentials(), url);
        Connection::open(&settings)
            .await
            .map_err(|error| error.to_string())
    }

    /// Lets the replicas of one node of a cluster lag behind the others.
    pub(crate) async fn delay_last_node(&self) {
        if self.nodes > 1 {
            let network = self.cluster.around(&[&format!("n{}", self.nodes)]).unwrap();
            network
                .set_latency(Duration::from_millis(20))
                .await
                .unwrap();
        }
    }

    pub(crate) async fn restart(&self) -> Result<Client> {
        let failed = |error| format!("restarting the servers: {error}");
        self.cluster.stop_all().await.map_err(failed)?;
        for node in self.cluster.nodes() {
            node.start().await.map_err(failed)?;
        }
        self.cluster.wait_ready(2 * TIMEOUT).await.map_err(failed)?;
        Client::connect(&self.cluster).await
    }
}

pub(crate) fn settings(user: &Credentials, url: String) -> ConnectSettings {
    ConnectSettings {
        servers: vec![url],
        login: Login::Password {
            user: user.user.clone(),
            password: user.password.clone(),
        },
        // The proxy holds requests for as long as the operations take.
        timeout: Some(TIMEOUT),
        ..ConnectSettings::default()
    }
}
