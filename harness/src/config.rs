//! Writes the `nats-server` configuration of a node.
//!
//! Clients and routes need a random password, because another local user could otherwise add a server and read every stream.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::server_config::{FileSettings, quote};
use crate::users::credentials::Credentials;
use crate::users::extra_user::ExtraUser;
use crate::users::imports::Imports;
use crate::users::operator::Operator;

/// The system account. Servers store the Raft state of the meta group under its name.
pub(crate) const SYSTEM_ACCOUNT: &str = "SYS";

/// The user name for routes and gateways between servers.
const ROUTE_USER: &str = "route";
/// Seconds until a server closes a connection without login. The default of two is too short for busy machines, and for
/// tests with high latency.
pub(crate) const LOGIN_TIMEOUT: u32 = 180;
/// The address that servers advertise to other regions. It refuses connections: a server that waits for one would not
/// try the configured addresses, which are those of proxies.
const NO_GATEWAY: &str = "127.0.0.1:1";

/// A cluster to which others connect as leaf nodes.
#[derive(Debug, Clone)]
pub(crate) struct Hub {
    /// The addresses of its nodes, as the harness reaches them.
    pub(crate) addresses: Vec<SocketAddr>,
    pub(crate) login: Credentials,
}

/// The settings that all nodes of a cluster share.
#[derive(Debug, Clone)]
pub(crate) struct ClusterSettings {
    pub(crate) name: String,
    /// The prefix of generated node names.
    pub(crate) node_prefix: String,
    /// Whether the cluster starts as a single server.
    pub(crate) standalone: bool,
    pub(crate) system: Credentials,
    pub(crate) accounts: Vec<Credentials>,
    pub(crate) extra_users: Vec<ExtraUser>,
    pub(crate) imports: Imports,
    /// The accounts of the streams that are not in the first one.
    pub(crate) stream_accounts: BTreeMap<String, String>,
    pub(crate) operator: Option<Arc<Operator>>,
    /// The password for routes and gateways. Without one, any local process could join the cluster and read every
    /// stream.
    pub(crate) route_password: String,
    pub(crate) sync_interval: Option<String>,
    pub(crate) domain: Option<String>,
    pub(crate) accepts_leaf_nodes: bool,
    /// The URLs of the cluster to which the nodes connect as leaf nodes.
    pub(crate) hub: Vec<String>,
    /// The prefix of the tags that must differ between the replicas of a stream.
    pub(crate) unique_tag: Option<String>,
    /// A tag of all nodes.
    pub(crate) common_tag: Option<String>,
    /// The key for encryption at rest.
    pub(crate) encryption_key: Option<String>,
    /// Maximum number of bytes that streams may reserve on each node, on disk and in memory.
    pub(crate) storage_limits: Option<(u64, u64)>,
    /// The settings from the configuration file of the user.
    pub(crate) file: FileSettings,
    pub(crate) server_variables: Variables,
}

/// The names and values of environment variables.
pub(crate) type Variables = &'static [(&'static str, &'static str)];

/// The settings of one node, independent of the runtime.
#[derive(Debug, Clone)]
pub(crate) struct NodeSettings {
    pub(crate) name: String,
    /// With a `cluster` block but no routes, JetStream would not start.
    pub(crate) is_standalone: bool,
    pub(crate) tags: Vec<String>,
    /// The name of the node's region, which is its cluster.
    pub(crate) region: String,
    /// The addresses of the nodes in this region.
    pub(crate) routes: Vec<String>,
    /// The addresses of the nodes in other regions, by region.
    pub(crate) gateways: BTreeMap<String, Vec<String>>,
    /// The address that the server advertises to other servers. If routes are proxied, this address never
    /// responds, so that servers connect to each other only through their proxies.
    pub(crate) advertise: String,
    /// The server binary, if it differs from that of the cluster.
    pub(crate) binary: Option<PathBuf>,
    /// The key for encryption at rest, if it differs from that of the cluster. An empty key disables encryption.
    pub(crate) encryption_key: Option<String>,
    /// More lines, which are the same for all nodes.
    pub(crate) extra_config: String,
}

/// The address, ports and directory that the runtime assigns to a node.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Placement<'a> {
    /// The address to listen on.
    pub(crate) listen: &'a str,
    pub(crate) store: &'a Path,
    pub(crate) ports: Ports<'a>,
}

/// The ports on which a server listens.
#[derive(Debug, Clone, Copy)]
#[cfg_attr(
    not(feature = "containers"),
    expect(dead_code, reason = "only containers use all variants")
)]
pub(crate) enum Ports<'a> {
    /// The server chooses free ports, and writes them to a file in this directory.
    Random(&'a Path),
    /// Fixed ports, for a node with its own address.
    Fixed {
        client: u16,
        cluster: u16,
        gateway: u16,
        leaf: u16,
        monitor: u16,
    },
}

/// Returns the configuration of one node.
pub(crate) fn render(
    cluster: &ClusterSettings,
    node: &NodeSettings,
    placement: Placement<'_>,
) -> String {
    let Placement {
        listen,
        store,
        ports,
    } = placement;
    let at = |port: &dyn Display| quote(&format!("{listen}:{port}"));
    let [client, routes, gateway, leaf, monitor] = match ports {
        Ports::Random(_) => [-1; 5].map(|port| at(&port)),
        Ports::Fixed {
            client,
            cluster,
            gateway,
            leaf,
            monitor,
        } => [client, cluster, gateway, leaf, monitor].map(|port| at(&port)),
    };
    let mut lines = vec![
        format!("server_name: {}", quote(&node.name)),
        format!("listen: {client}"),
        format!("http: {monitor}"),
        format!("server_tags: [{}]", list(tags(cluster, node))),
    ];
    if cluster.file.lame_duck().is_none() {
        // These are the minimums that servers accept. Tests wait for lame duck mode; the default is two minutes.
        lines.push(String::from("lame_duck_duration: \"30s\""));
        lines.push(String::from("lame_duck_grace_period: \"1s\""));
    }
    lines.extend(cluster.file.lines(&[]));
    lines.extend(jetstream_block(cluster, node, store));
    if let Ports::Random(directory) = ports {
        let directory = quote(&directory.to_string_lossy());
        lines.push(format!("ports_file_dir: {directory}"));
    }
    if !node.is_standalone {
        lines.extend(cluster_block(cluster, node, &routes));
    }
    if !node.gateways.is_empty() {
        lines.extend(gateway_block(cluster, node, &gateway));
    }
    lines.extend(leaf_block(cluster, &leaf));
    lines.extend(accounts(cluster, store));
    lines.push(node.extra_config.clone());
    lines.join("\n")
}

/// Returns the quoted tags of a node. Servers place no stream on a node that lacks the unique tag of a file, so it gets
/// one of its own.
fn tags(cluster: &ClusterSettings, node: &NodeSettings) -> impl Iterator<Item = String> {
    let prefix = cluster.file.text(&["jetstream", "unique_tag"]);
    let prefix = prefix.unwrap_or_default().trim().to_lowercase();
    let has_it = |tag: &String| tag.to_lowercase().starts_with(&prefix);
    let is_missing = !prefix.is_empty() && !node.tags.iter().any(has_it);
    let own = is_missing.then(|| format!("{prefix}{}", node.name));
    let added = own.into_iter().chain(cluster.common_tag.clone());
    node.tags
        .iter()
        .cloned()
        .chain(added)
        .map(|tag| quote(&tag))
}

/// Returns the `jetstream` block of one node.
fn jetstream_block(cluster: &ClusterSettings, node: &NodeSettings, store: &Path) -> Vec<String> {
    let mut lines = vec![format!("  store_dir: {}", quote(&store.to_string_lossy()))];
    if let Some(interval) = &cluster.sync_interval {
        lines.push(format!("  sync_interval: {}", quote(interval)));
    }
    if let Some(domain) = &cluster.domain {
        lines.push(format!("  domain: {}", quote(domain)));
    }
    if let Some(prefix) = &cluster.unique_tag {
        lines.push(format!("  unique_tag: {}", quote(prefix)));
    }
    if let Some((disk, memory)) = cluster.storage_limits {
        lines.push(format!(
            "  max_file_store: {disk}\n  max_memory_store: {memory}"
        ));
    }
    let key = node
        .encryption_key
        .as_ref()
        .or(cluster.encryption_key.as_ref());
    if let Some(key) = key.filter(|key| !key.is_empty()) {
        lines.push(format!("  cipher: chachapoly\n  key: {}", quote(key)));
    }
    block(cluster, "jetstream", lines)
}

/// Returns a block with these lines and those of the file. Of two lines with the same key, servers use the later one.
fn block(
    cluster: &ClusterSettings,
    name: &str,
    own: impl IntoIterator<Item = String>,
) -> Vec<String> {
    let mut lines = vec![format!("{name} {{")];
    lines.extend(own);
    lines.extend(cluster.file.lines(&[name]));
    lines.push(String::from("}"));
    lines
}

/// Returns the `cluster` block of one node.
fn cluster_block(cluster: &ClusterSettings, node: &NodeSettings, listen: &str) -> Vec<String> {
    let own = [
        format!("  name: {}", quote(&node.region)),
        format!("  listen: {listen}"),
        server_login(cluster),
        format!("  advertise: {}", quote(&node.advertise)),
        String::from("  no_advertise: true"),
        format!("  routes: [{}]", server_urls(cluster, &node.routes)),
    ];
    block(cluster, "cluster", own)
}

/// Returns the `gateway` block of one node, which connects its region to the others.
fn gateway_block(cluster: &ClusterSettings, node: &NodeSettings, listen: &str) -> Vec<String> {
    let regions = node.gateways.iter().map(|(region, addresses)| {
        let urls = server_urls(cluster, addresses);
        format!("{{ name: {}, urls: [{urls}] }}", quote(region))
    });
    let own = [
        format!("  name: {}", quote(&node.region)),
        format!("  listen: {listen}"),
        server_login(cluster),
        format!("  advertise: {}", quote(NO_GATEWAY)),
        format!("  gateways: [{}]", list(regions)),
    ];
    block(cluster, "gateway", own)
}

/// Returns the `leafnodes` block, which connects the user accounts of two clusters.
fn leaf_block(cluster: &ClusterSettings, listen: &str) -> Vec<String> {
    let is_connected = cluster.accepts_leaf_nodes || !cluster.hub.is_empty();
    let Some(user) = cluster.accounts.first().filter(|_| is_connected) else {
        return Vec::new();
    };
    let account = quote(&user.account);
    let mut lines = Vec::new();
    if cluster.accepts_leaf_nodes {
        let (name, password) = (quote(&user.user), quote(&user.password));
        lines.extend([
            format!("  listen: {listen}"),
            String::from("  no_advertise: true"),
            format!(
                "  authorization {{ user: {name}, password: {password}, account: {account}, timeout: {LOGIN_TIMEOUT} }}"
            ),
        ]);
    }
    if !cluster.hub.is_empty() {
        let urls = list(cluster.hub.iter().map(|url| quote(url)));
        lines.push(format!(
            "  remotes: [{{ account: {account}, urls: [{urls}] }}]"
        ));
    }
    block(cluster, "leafnodes", lines)
}

/// Returns the login that other servers need.
fn server_login(cluster: &ClusterSettings) -> String {
    let password = quote(&cluster.route_password);
    format!(
        "  authorization {{ user: {ROUTE_USER}, password: {password}, timeout: {LOGIN_TIMEOUT} }}"
    )
}

fn server_urls(cluster: &ClusterSettings, addresses: &[String]) -> String {
    let password = &cluster.route_password;
    let urls = addresses.iter();
    list(urls.map(|address| quote(&format!("nats://{ROUTE_USER}:{password}@{address}"))))
}

/// Returns the accounts and their users.
fn accounts(cluster: &ClusterSettings, store: &Path) -> Vec<String> {
    let mut lines = vec![
        format!("authorization {{ timeout: {LOGIN_TIMEOUT} }}"),
        format!("system_account: {}", quote(&cluster.system.account_id)),
    ];
    if let Some(operator) = &cluster.operator {
        return [lines, operator.config(store)].concat();
    }
    lines.extend([
        String::from("accounts {"),
        account(cluster, &cluster.system, ""),
    ]);
    for user in &cluster.accounts {
        // A `jetstream` block with limits replaces the first line.
        let limits = cluster.file.lines(&["accounts", &user.account]).into_iter();
        let limits: String = limits.flat_map(|line| [line, "\n".into()]).collect();
        let shared = exports_and_imports(&cluster.imports, &user.account);
        let settings = format!("jetstream: enabled, {limits}{shared}");
        lines.push(account(cluster, user, &settings));
    }
    lines.push(String::from("}"));
    lines
}

fn exports_and_imports(imports: &Imports, account: &str) -> String {
    let exports = imports.exports_of(account).into_iter();
    let exports = list(exports.map(|(kind, subject)| format!("{{ {kind}: {} }}", quote(subject))));
    let imports = list(imports.of(account).map(|import| {
        let [from, subject, to] =
            [&import.exporter, &import.subject, &import.local].map(|text| quote(text));
        let kind = import.kind;
        format!("{{ {kind}: {{ account: {from}, subject: {subject} }}, to: {to} }}")
    }));
    match exports.is_empty() && imports.is_empty() {
        true => String::new(),
        false => format!("exports: [{exports}], imports: [{imports}], "),
    }
}

fn account(cluster: &ClusterSettings, user: &Credentials, settings: &str) -> String {
    let others = cluster
        .extra_users
        .iter()
        .filter(|extra| match extra.is_system {
            true => *user == cluster.system,
            false => Some(user) == cluster.accounts.first(),
        });
    let others: String = others
        .flat_map(|extra| [String::from(", "), extra.entry()])
        .collect();
    format!(
        "  {}: {{ {settings}users: [{{ user: {}, password: {} }}{others}] }}",
        quote(&user.account),
        quote(&user.user),
        quote(&user.password),
    )
}

fn list(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests;
