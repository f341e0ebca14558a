//! The environment variables and contexts with which an unchanged script reaches the clusters of a drill.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::{env, io};

use lifeboat_harness::internal::PrivateDirectory;
use lifeboat_harness::{Cluster, Credentials};

use super::confinement::Enclosure;
use super::contexts::{DrillLogin, TlsFiles, creds_path, select_context};
use super::host_tools;
use super::launch::{Addresses, Launch};
use super::wrappers::{DrillServers, OwnOptions, PROGRAM, SERVERS, WRITABLE, Wrappers};
use crate::environment::context::DrillContext;
use crate::environment::entrance::Entrance;

/// Inherited variables with these prefixes could lead to other servers, or to another lab.
const REMOVED: [&str; 6] = [
    STORE_DIR,
    "LIFEBOAT_SYS_",
    "NATS_",
    "LIFEBOAT_NODE_",
    "LIFEBOAT_BACKUP_",
    "LIFEBOAT_RECOVERY_",
];
pub(super) const STORE_DIR: &str = "LIFEBOAT_STORE_DIR";

/// The environment of a command, and the files that it refers to.
pub(super) struct Surroundings {
    pub(super) variables: BTreeMap<OsString, OsString>,
    pub(super) home: PrivateDirectory,
    pub(super) enclosure: Option<Enclosure>,
}

impl DrillContext<'_> {
    pub(super) fn surroundings(&self, launch: &Launch<'_>) -> io::Result<Surroundings> {
        let home = PrivateDirectory::create().map_err(io::Error::other)?;
        let work = std::path::absolute(self.artifacts.work())?;
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&work)?;
        let is_kept = |name: &OsString| {
            let name = name.to_string_lossy();
            !REMOVED.iter().any(|prefix| name.starts_with(prefix))
        };
        let mut variables: BTreeMap<_, _> =
            env::vars_os().filter(|(name, _)| is_kept(name)).collect();

        let mut set = |name: &str, value: OsString| variables.insert(name.into(), value);
        set("XDG_CONFIG_HOME", home.path().into());
        set("LIFEBOAT_WORK", work.clone().into());
        for (name, value) in self.prepare_connections(launch, home.path())? {
            set(name, value);
        }
        for (name, value) in host_tools::hide(
            launch.command.host_tools,
            home.path(),
            self.setup.is_on_kubernetes(),
        )? {
            set(name, value.into());
        }
        for (name, node) in self.names.all(self.cluster()) {
            set(&variable("LIFEBOAT_NODE_", &name), node.into());
        }
        for name in self.backups.names() {
            let path = std::path::absolute(self.artifacts.backup(&name))?;
            set(&variable("LIFEBOAT_BACKUP_", &name), path.into());
        }
        if let Some(release) = self.clusters.release() {
            variables.extend(self.pod_variables(&release.pods()));
            release.prepare_command(&mut variables, &home.path().join("bin"))?;
        }
        variables.extend(
            launch
                .paths
                .iter()
                .map(|(name, path)| (name.into(), path.into())),
        );
        let mut enclosure = None;
        if launch.is_script {
            enclosure = self.enclosure(home.path())?;
        }
        if enclosure.is_some() {
            let temporary = std::path::absolute(self.artifacts.temporary())?;
            variables.insert("TMPDIR".into(), temporary.into());
            variables.insert(WRITABLE.into(), work.into());
        }
        Ok(Surroundings {
            variables,
            home,
            enclosure,
        })
    }

    /// Writes the certificates, contexts and wrappers of a command. Returns the variables that lead to the clusters.
    fn prepare_connections(
        &self,
        launch: &Launch<'_>,
        home: &Path,
    ) -> io::Result<Vec<(&'static str, OsString)>> {
        let addresses = launch.addresses;
        let login = self
            .login_of(launch.command.user.as_deref())
            .map_err(io::Error::other)?;
        let certificates = addresses
            .entrance
            .and_then(|entrance| entrance.certificates.as_ref());
        let tls = certificates
            .map(|certificates| TlsFiles::write(home, certificates))
            .transpose()?;
        let selected = DrillLogin {
            urls: &addresses.current,
            login,
            tls: tls.as_ref(),
            inbox_prefix: None,
        };
        self.write_contexts(home, addresses, selected)?;

        // Not all client libraries accept a list.
        let first = addresses.current.get(..1).unwrap_or_default();
        let url = with_login(first, login);
        let servers = self.drill_servers();
        let own_options = match addresses.entrance {
            None => OwnOptions::Unchanged,
            Some(_) if self.setup.cluster.access.needs_tls_options => OwnOptions::Required,
            Some(_) => OwnOptions::Adapted,
        };
        let wrappers = Wrappers {
            home,
            url: &url.to_string_lossy(),
            servers: &servers,
            login,
            tls: tls.as_ref(),
            own_options,
        };

        let mut variables = vec![
            ("PATH", wrappers.write()?),
            (SERVERS, servers.to_string().into()),
            ("NATS_URL", url.clone()),
            ("LIFEBOAT_URL", url),
            ("LIFEBOAT_URLS", with_login(&addresses.current, login)),
            (
                "LIFEBOAT_SYSTEM_URL",
                with_login(first, self.cluster().system_credentials()),
            ),
        ];
        variables.extend(match login.creds {
            Some(_) => ["NATS_CREDS", "LIFEBOAT_USER_CREDS"]
                .map(|name| (name, creds_path(home, login).into())),
            None => [
                ("NATS_USER", (&login.user).into()),
                ("NATS_PASSWORD", (&login.password).into()),
            ],
        });
        if let Some(recovery) = self.clusters.recovery() {
            let login = if launch.command.user.is_some() {
                login
            } else {
                recovery.credentials()
            };
            variables.push((
                "LIFEBOAT_RECOVERY_URL",
                with_login(&addresses.recovery, login),
            ));
        }
        variables.extend(tls.into_iter().flat_map(TlsFiles::into_variables));
        Ok(variables)
    }

    pub(super) fn drill_servers(&self) -> DrillServers {
        let mut urls = self.apps.urls();
        urls.extend(self.clusters.all().flat_map(Cluster::client_urls));
        urls.extend(self.clusters.entrance.iter().flat_map(Entrance::urls));
        DrillServers::new(&urls)
    }

    /// Returns the servers and the pods of the nodes `n1` and so on, and the pods of the nodes that steps have named.
    fn pod_variables(&self, pods: &BTreeMap<usize, String>) -> Vec<(OsString, OsString)> {
        let (cluster, mut variables) = (self.cluster(), Vec::new());
        let nodes = cluster.nodes().into_iter().zip(1..);
        let numbered = nodes.map(|(node, number)| (format!("n{number}"), node.name().to_owned()));
        for (name, node) in numbered.chain(self.names.all(cluster)) {
            let pod = cluster.index_of(&node).and_then(|index| pods.get(&index));
            variables.extend(pod.map(|pod| (variable("LIFEBOAT_POD_", &name).into(), pod.into())));
            variables.push((variable("LIFEBOAT_NODE_", &name).into(), node.into()));
        }
        variables
    }

    /// Writes the contexts of the accounts, the default ones, and those of the scenario. A later one replaces an earlier one.
    fn write_contexts(
        &self,
        home: &Path,
        addresses: &Addresses<'_>,
        selected: DrillLogin<'_>,
    ) -> io::Result<()> {
        let current = self.cluster();
        for login in current.accounts() {
            DrillLogin { login, ..selected }.write(home, &login.account)?;
        }
        selected.write(home, PROGRAM)?;
        selected.write_address(home)?;
        let login = current.system_credentials();
        DrillLogin { login, ..selected }.write(home, "lifeboat-system")?;

        for (name, context) in &self.setup.context_tables {
            let (cluster, urls) = match self
                .clusters
                .recovery()
                .filter(|_| context.target.is_recovery())
            {
                Some(recovery) => (recovery, &addresses.recovery),
                None => (self.clusters.first(), &addresses.first),
            };
            let is_drill_user = selected.login == current.credentials();
            let named = DrillLogin {
                urls: if std::ptr::eq(cluster, current) {
                    selected.urls
                } else {
                    urls
                },
                login: match &context.user {
                    Some(user) => self.setup.access.login_of(user).map_err(io::Error::other)?,
                    None if context.target.is_system() => cluster.system_credentials(),
                    None if is_drill_user => cluster.credentials(),
                    None => selected.login,
                },
                tls: selected.tls,
                inbox_prefix: context.inbox_prefix.as_deref(),
            };
            named.write(home, name)?;
        }
        select_context(home, PROGRAM)
    }
}

pub(super) fn variable(prefix: &str, name: &str) -> String {
    format!("{prefix}{}", name.to_uppercase().replace('-', "_"))
}

fn with_login(urls: &[String], login: &Credentials) -> OsString {
    if login.creds.is_some() {
        return urls.join(",").into();
    }
    let start = format!("://{}:{}@", login.user, login.password);
    let urls: Vec<_> = (urls.iter().map(|url| url.replacen("://", &start, 1))).collect();
    urls.join(",").into()
}
