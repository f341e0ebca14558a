//! The temporary cluster of a restore test. Its name, tags and number of nodes follow from the streams of the
//! backup.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use tokio::sync::Mutex;

use lifeboat_harness::{Cluster, ClusterBuilder, Error as HarnessError, Runtime};

use super::backup_input::StreamInput;
use super::error::RestoreTestError;
use super::settings::RestoreTestSettings;
use crate::environment::connect;
use crate::model::ConfigUsage;
use lifeboat_archive::internal::offline::is_mirror;
use lifeboat_client::internal::{ConnectSettings, Connection, Login};
use lifeboat_engine::internal::backup::{BackupError, RestoreSeries, StreamBackup, TargetAccount};
use lifeboat_model::internal::config::StreamConfig;

/// The storage limits of the servers. Streams with large limits reserve storage that a production cluster has and
/// this machine may not have. Servers only count reservations, so the limit can exceed the disk and the memory.
const RESERVE_BYTES: u64 = i64::MAX.unsigned_abs();
/// Additional disk space for a restore, in percent of the messages.
const OVERHEAD_PERCENT: u64 = 20;
const MAX_REPLICAS: u64 = 5;
/// The defaults of servers for `max_payload` and `max_pending`.
const MAX_PAYLOAD: u64 = 1 << 20;
const MAX_PENDING: u64 = 64 << 20;

pub(super) struct TestCluster {
    pub(super) cluster: Cluster,
    connection: Connection,
    /// The connections to the accounts of a system, by alias.
    accounts: BTreeMap<String, Connection>,
    /// The tags that all servers have.
    pub(super) tags: Vec<String>,
    pub(super) config_usage: Option<ConfigUsage>,
    pub(super) restores: RestoreSeries,
    /// The state of each account before its first restore, by alias.
    first_states: Mutex<BTreeMap<Option<String>, Arc<TargetAccount>>>,
}

/// Returns the number of replicas that a restored stream will have. The result is limited to what servers support;
/// the restore of a stream with more replicas is rejected later.
pub(super) fn replicas_of(stream: &StreamInput, settings: &RestoreTestSettings) -> u64 {
    let config = settings.overrides.apply(&stream.config);
    StreamConfig::of(&config.unwrap_or_default())
        .replicas()
        .min(MAX_REPLICAS)
}

pub(super) fn check_free_space(
    streams: &[StreamInput],
    settings: &RestoreTestSettings,
) -> Result<(), RestoreTestError> {
    if settings.runtime != Runtime::Process {
        return Ok(());
    }
    let path = lifeboat_harness::temp_dir();
    let Some(free) = free_bytes(&path) else {
        return Ok(());
    };
    let needed = streams.iter().fold(0_u64, |sum, stream| {
        let bytes = stream.bytes.max(stream.archive_bytes);
        sum.saturating_add(bytes.saturating_mul(replicas_of(stream, settings)))
    });
    let needed = needed.saturating_add(needed / 100 * OVERHEAD_PERCENT);
    if needed <= free {
        return Ok(());
    }
    Err(RestoreTestError::InsufficientSpace { path, needed, free })
}

fn free_bytes(path: &Path) -> Option<u64> {
    let statistics = rustix::fs::statvfs(path).ok()?;
    Some(statistics.f_bavail.saturating_mul(statistics.f_frsize))
}

/// Returns the `max_payload` that the servers need, if their default is too small. They only enforce it when they
/// restore a memory stream. Errors are ignored here, because the restore reports them.
async fn needed_payload(streams: &[StreamInput], settings: &RestoreTestSettings) -> Option<u64> {
    let mut needed = None;
    for stream in streams {
        let config = settings.overrides.apply(&stream.config).unwrap_or_default();
        if StreamConfig::of(&config).is_in_memory()
            && !(1..=MAX_PAYLOAD).contains(&stream.bytes)
            && let Ok(backup) = StreamBackup::open(&stream.path).await
        {
            let measure =
                move || (backup.archive).largest_message_above(MAX_PAYLOAD, &backup.scan.live);
            if let Ok(Ok(largest)) = lifeboat_wait::spawn_blocking(measure).await {
                needed = needed.max(largest);
            }
        }
    }
    needed
}

fn aliases(streams: &[StreamInput]) -> BTreeSet<&String> {
    streams
        .iter()
        .flat_map(|one| &one.account)
        .map(|one| &one.alias)
        .collect()
}

/// Adds the accounts of a system, with the imports that their copies need. JWTs can't be used: a backup has no private keys.
fn with_accounts(mut builder: ClusterBuilder, streams: &[StreamInput]) -> ClusterBuilder {
    let owners = BTreeMap::from_iter(
        streams
            .iter()
            .filter_map(|one| Some((&one.name, &one.account.as_ref()?.alias))),
    );
    if owners.is_empty() {
        return builder;
    }
    for stream in streams {
        for link in stream.links() {
            let [api, deliver] =
                ["api", "deliver"].map(|field| link.config["external"][field].as_str());
            // Two accounts can't import the same subjects from each other, so only those that the copy uses are imported.
            let default = if is_mirror(&stream.config) {
                "$JS.M"
            } else {
                "$JS.S"
            };
            let deliver = deliver
                .filter(|prefix| !prefix.is_empty())
                .unwrap_or(default);
            if let Some((api, exporter)) = api.zip(owners.get(&link.upstream)) {
                builder = builder.import_streams(owners[&stream.name], *exporter, api, deliver);
            }
        }
    }
    builder.accounts(aliases(streams))
}

async fn connect_accounts(
    cluster: &Cluster,
    streams: &[StreamInput],
) -> Result<BTreeMap<String, Connection>, RestoreTestError> {
    let mut connections = BTreeMap::new();
    for user in aliases(streams)
        .into_iter()
        .filter_map(|alias| cluster.credentials_of(alias))
    {
        let login = Login::Password {
            user: user.user.clone(),
            password: user.password.clone(),
        };
        let settings = ConnectSettings {
            servers: cluster.client_urls(),
            login,
            ..ConnectSettings::default()
        };
        let connection = Connection::open(&settings)
            .await
            .map_err(|error| RestoreTestError::Connection(error.to_string()))?;
        connections.insert(user.account.clone(), connection);
    }
    Ok(connections)
}

impl TestCluster {
    pub(super) fn connection_of(&self, stream: &StreamInput) -> &Connection {
        stream
            .account
            .as_ref()
            .map_or(&self.connection, |own| &self.accounts[&own.alias])
    }

    /// Returns the state of the account for the plan of a stream. Listing its streams for each plan would take quadratic time.
    /// Earlier restores only matter under storage limits, which need a server configuration.
    pub(super) async fn target_of(
        &self,
        stream: &StreamInput,
    ) -> Result<Arc<TargetAccount>, BackupError> {
        let fetch = async || {
            TargetAccount::fetch(self.connection_of(stream))
                .await
                .map(Arc::new)
        };
        if self.config_usage.is_some() {
            return fetch().await;
        }
        let alias = stream.account.as_ref().map(|account| account.alias.clone());
        match self.first_states.lock().await.entry(alias) {
            Entry::Occupied(known) => Ok(Arc::clone(known.get())),
            Entry::Vacant(unknown) => Ok(Arc::clone(unknown.insert(fetch().await?))),
        }
    }

    /// Starts a cluster on which all streams can be restored.
    pub(super) async fn start(
        streams: &[StreamInput],
        settings: &RestoreTestSettings,
    ) -> Result<Self, RestoreTestError> {
        let replicas = streams.iter().map(|stream| replicas_of(stream, settings));
        let nodes = usize::try_from(replicas.max().unwrap_or(1)).unwrap_or(1);
        let mut builder = with_accounts(Cluster::builder(), streams)
            .nodes(nodes)
            .runtime(settings.runtime)
            .storage_limits(RESERVE_BYTES, RESERVE_BYTES)
            .server_binary(settings.server.clone());
        let (mut config_usage, mut unique_tag) = (None, None);
        if let Some(config) = &settings.server_config {
            builder = builder.server_config(config.clone());
            if let Some(account) = &settings.account
                && aliases(streams).is_empty()
            {
                builder = builder.accounts([account]);
            }
            let file = std::path::absolute(config.path()).unwrap_or_default();
            let usage = builder.config_usage().map_err(HarnessError::from)?;
            unique_tag = usage.text(&["jetstream", "unique_tag"]).map(str::to_owned);
            let usage = config_usage.insert(ConfigUsage::new(&file, &usage));
            usage.account.clone_from(&settings.account);
        } else if let Some(payload) = needed_payload(streams, settings).await {
            // A response with a message is encoded in Base64, and has to fit into the buffer of its client.
            let pending = MAX_PENDING.max(payload.saturating_mul(2));
            builder =
                builder.extra_config(format!("max_payload: {payload}\nmax_pending: {pending}"));
        }
        if let Some(name) = streams.iter().find_map(StreamInput::placement_cluster) {
            builder = builder.name(name);
        }
        let tags: BTreeSet<String> = streams
            .iter()
            .flat_map(StreamInput::placement_tags)
            .collect();
        let tags = tags.into_iter().chain(settings.overrides.tags.clone());
        let tags: Vec<String> = tags.collect();
        for node in 1..=nodes {
            // Servers take the first tag with the unique prefix. The placement of a stream can have another one.
            let own = unique_tag
                .iter()
                .map(|prefix| format!("{}n{node}", prefix.trim()));
            builder = builder.tags(own.chain(tags.iter().cloned()));
        }
        let cluster = builder.start().await?;
        let connection = connect(&cluster, cluster.client_urls()).await;
        let connection = connection.map_err(RestoreTestError::Connection)?;
        Ok(Self {
            accounts: connect_accounts(&cluster, streams).await?,
            cluster,
            connection,
            tags,
            config_usage,
            restores: RestoreSeries::default(),
            first_states: Mutex::default(),
        })
    }
}
