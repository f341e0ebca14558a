//! The environment variables and contexts with which an unchanged script reaches the clusters of a drill.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::{env, io};

use lifeboat_harness::observed::PrivateDirectory;
use lifeboat_harness::{Cluster, Credentials};

use super::contexts::{creds_path, select_context, write_login};
use super::wrappers::{DrillServers, PROGRAM, SERVERS, Wrappers};
use crate::environment::context::DrillContext;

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
    _home: PrivateDirectory,
}

impl DrillContext<'_> {
    pub(super) fn surroundings(&self, urls: &[String]) -> io::Result<Surroundings> {
        let home = PrivateDirectory::create().map_err(io::Error::other)?;
        self.write_contexts(home.path(), urls)?;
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
        set("LIFEBOAT_WORK", work.into());
        let (cluster, login) = (self.cluster(), self.cluster().credentials());
        // Not all client libraries accept a list.
        let first = urls.get(..1).unwrap_or_default();
        let url = with_login(first, login);
        let servers = self.drill_servers();
        let wrappers = Wrappers {
            home: home.path(),
            url: &url.to_string_lossy(),
            servers: &servers,
        };
        set("PATH", wrappers.write()?);
        set(SERVERS, servers.to_string().into());
        set("NATS_URL", url);
        if login.creds.is_some() {
            set("NATS_CREDS", creds_path(home.path(), login).into());
            set("LIFEBOAT_USER_CREDS", creds_path(home.path(), login).into());
        } else {
            set("NATS_USER", login.user.as_str().into());
            set("NATS_PASSWORD", login.password.as_str().into());
        }
        set("LIFEBOAT_URL", with_login(first, login));
        set("LIFEBOAT_URLS", with_login(urls, login));
        let system = cluster.system_credentials();
        set("LIFEBOAT_SYSTEM_URL", with_login(first, system));
        if let Some(recovery) = self.clusters.recovery() {
            let url = with_login(&recovery.client_urls(), recovery.credentials());
            set("LIFEBOAT_RECOVERY_URL", url);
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
        Ok(Surroundings {
            variables,
            _home: home,
        })
    }

    fn drill_servers(&self) -> DrillServers {
        let mut urls = self.apps.urls();
        urls.extend(self.clusters.all().flat_map(Cluster::client_urls));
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
    fn write_contexts(&self, home: &Path, urls: &[String]) -> io::Result<()> {
        let current = self.cluster();
        let urls_of = |cluster: &Cluster| match std::ptr::eq(cluster, current) {
            true => urls.to_vec(),
            false => cluster.client_urls(),
        };
        let mut all = vec![
            (PROGRAM, urls.to_vec(), current.credentials()),
            (
                "lifeboat-system",
                urls.to_vec(),
                current.system_credentials(),
            ),
        ];
        for login in current.accounts() {
            all.insert(0, (&login.account, urls.to_vec(), login));
        }
        for (name, target) in &self.setup.contexts {
            let recovery = self.clusters.recovery().filter(|_| target.is_recovery());
            let cluster = recovery.unwrap_or(self.clusters.first());
            let login = match target.is_system() {
                true => cluster.system_credentials(),
                false => cluster.credentials(),
            };
            all.push((name, urls_of(cluster), login));
        }
        for (name, urls, login) in all {
            write_login(home, name, &urls, login)?;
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
