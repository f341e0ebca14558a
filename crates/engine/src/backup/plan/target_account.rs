//! The account that a restore writes to. Its streams and limits are fetched once, so that all streams can be
//! planned without further requests.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;
use semver::Version;
use serde_json::{Map, Value};
use tokio::sync::{Mutex, OnceCell};

use super::placement::{Placement, check_placement, delete_probes};
use crate::backup::error::{BackupError, Result};
use crate::backup::subject_guard::placeholder_of;
use crate::copies::UpstreamName;
use crate::links::RunningCopy;
use lifeboat_client::internal::{
    ACCOUNT_CONNECTIONS, AccountLoading, AccountTotals, Connection, SERVER_PING, Server,
    StreamInfo, StreamListing,
};
use lifeboat_model::internal::{Origin, SubjectTree, upstream_configs};

/// The API level of 2.15, from which on a stream with sources notices that an upstream was created again.
const IDENTITIES_SINCE_LEVEL: u64 = 5;
/// The API level of 2.14. Before it, a mirror or source stops for good at a rollup that it does not allow.
const COPIED_ROLLUPS_SINCE_LEVEL: u64 = 4;

/// The state of an account before a restore.
#[derive(Debug)]
pub struct TargetAccount {
    pub connection: Connection,
    pub streams: StreamListing,
    pub totals: AccountTotals,
    pub origin: Origin,
    loading: AccountLoading,
    subjects: SubjectIndex,
    /// The placements that were checked, with the reason if the cluster rejects them.
    placements: Mutex<BTreeMap<Placement, Option<String>>>,
    /// The most bytes for which all servers of a placement were found to have room.
    pub(super) confirmed_room: Mutex<BTreeMap<Placement, u64>>,
    /// The servers that can get a stream. They are only asked if a plan depends on their versions or their number.
    servers: OnceCell<Vec<Server>>,
}

impl TargetAccount {
    /// Fetches the streams and limits of the account.
    ///
    /// # Errors
    /// [`BackupError::Request`] when the server does not respond.
    pub fn fetch(connection: &Connection) -> BoxFuture<'_, Result<Self>> {
        Box::pin(async move {
            let loading = connection.load_account().await;
            let loading = loading.map_err(BackupError::request(
                "waiting until all servers have loaded the account",
            ))?;
            Self::fetch_after(connection, loading).await
        })
    }

    /// Fetches an account that a restore has used already. A server that has stalled since then does not fail this request.
    pub async fn fetch_again(connection: &Connection) -> Result<Self> {
        Self::fetch_after(connection, AccountLoading::Complete).await
    }

    async fn fetch_after(connection: &Connection, loading: AccountLoading) -> Result<Self> {
        let failed = || BackupError::request("reading the streams and limits of the account");
        let mut totals = connection.wait_account_totals().await.map_err(failed())?;
        let (streams, room, ()) = tokio::join!(
            connection.list_streams(|_| true),
            connection.check_room_for_restore(),
            connection.learn_topology(connection.request_timeout())
        );
        room.map_err(BackupError::request("preparing the restore"))?;
        let mut streams = streams.map_err(failed())?;
        if delete_probes(connection, &mut streams).await {
            totals = connection.wait_account_totals().await.map_err(failed())?;
        }
        Ok(Self {
            subjects: SubjectIndex::of(&streams.infos),
            origin: connection.origin(&streams.infos).await,
            connection: connection.clone(),
            streams,
            totals,
            loading,
            placements: Mutex::default(),
            confirmed_room: Mutex::default(),
            servers: OnceCell::new(),
        })
    }

    /// Warns if the restore can be the first use of the account, and could not wait for the servers to load it.
    pub(super) fn describe_unconfirmed_loading(&self) -> Option<String> {
        (self.loading == AccountLoading::Unconfirmed && self.totals.usage.streams == 0).then(|| {
            format!(
                "a server that is still loading a new account can delete the files of its first stream; to let restores wait \
                 for that, allow this user to publish to {SERVER_PING} and {ACCOUNT_CONNECTIONS}"
            )
        })
    }

    pub fn stream(&self, name: &str) -> Option<&StreamInfo> {
        let infos = &self.streams.infos;
        let found = infos.binary_search_by(|info| info.name().cmp(name));
        infos.get(found.ok()?)
    }

    /// Whether copies on these servers get past a rollup only if they allow rollups.
    pub fn stops_copies_at_rollups(&self) -> bool {
        self.totals.api.level < COPIED_ROLLUPS_SINCE_LEVEL
    }

    /// Whether sources notice a restored upstream on these servers.
    pub fn restarts_sources(&self) -> bool {
        self.totals.api.level >= IDENTITIES_SINCE_LEVEL
    }

    /// Returns the mirrors and sources whose upstreams are in this account.
    pub(super) fn local_copies(&self) -> Vec<RunningCopy<'_>> {
        let mut copies = Vec::new();
        for info in &self.streams.infos {
            for (name, config) in info
                .config
                .as_object()
                .into_iter()
                .flat_map(upstream_configs)
            {
                copies.push(RunningCopy {
                    label: info.name().to_owned(),
                    account: None,
                    info,
                    config,
                    upstream: UpstreamName { name, api: None },
                    login: Some(&self.connection),
                    last_time_ns: None,
                    can_restart: self.restarts_sources() && !info.settings().is_mirror(),
                });
            }
        }
        copies
    }

    /// Returns the oldest version among the servers that can get a stream with this configuration, if it is known.
    pub async fn version(&self, config: &Map<String, Value>) -> Option<Version> {
        let placement = config.get("placement");
        let cluster = placement.and_then(|placement| placement["cluster"].as_str());
        let cluster = cluster.filter(|cluster| !cluster.is_empty());
        let servers = self.servers_in(cluster).await.into_iter();
        servers.map(|server| server.version.clone()).min()
    }

    /// Returns the servers of a cluster, or else of the domain.
    pub async fn servers_in(&self, cluster: Option<&str>) -> Vec<&Server> {
        let servers = self
            .servers
            .get_or_init(|| self.connection.storage_servers());
        // A standalone server ignores the placement.
        let is_suitable = |server: &&Server| match (cluster, &server.cluster) {
            (Some(wanted), Some(own)) => wanted == own,
            _ => true,
        };
        servers.await.iter().filter(is_suitable).collect()
    }

    /// Describes the streams whose subjects overlap with those of `stream`.
    pub fn overlaps(&self, stream: &str, subjects: &[&str]) -> Vec<String> {
        let placeholder = placeholder_of(stream);
        let mut overlaps = BTreeMap::<&str, (&str, u64)>::new();
        for subject in subjects {
            for other in self.subjects.overlapping(subject) {
                if other != stream && other != placeholder {
                    overlaps.entry(other).or_insert((subject, 0)).1 += 1;
                }
            }
        }
        let describe = |(other, (subject, count)): (&str, (&str, u64))| {
            let more = match count {
                1 => String::new(),
                count => format!(" (and {} more)", count - 1),
            };
            format!("its subjects overlap with stream {other}: {subject}{more}")
        };
        overlaps.into_iter().map(describe).collect()
    }

    /// Returns why the cluster rejects a placement, or `None` if it accepts it.
    pub(super) async fn placement_error(&self, placement: Placement) -> Option<String> {
        let mut checked = self.placements.lock().await;
        if let Some(error) = checked.get(&placement) {
            return error.clone();
        }
        let error = check_placement(&self.connection, &placement).await;
        checked.insert(placement, error.clone());
        error
    }
}

/// The names of streams, by their subjects.
#[derive(Debug, Default)]
struct SubjectIndex(SubjectTree<String>);

impl SubjectIndex {
    fn of(streams: &[StreamInfo]) -> Self {
        let mut tree = SubjectTree::default();
        for info in streams {
            for subject in info.settings().subjects() {
                if let Ok(pattern) = subject.parse() {
                    tree.insert(&pattern, info.name().to_owned());
                }
            }
        }
        Self(tree)
    }

    /// Returns the streams with a subject that overlaps with this one.
    fn overlapping(&self, subject: &str) -> Vec<&str> {
        let found = subject.parse().map(|pattern| self.0.overlapping(&pattern));
        let mut streams: Vec<_> = found.into_iter().flatten().map(String::as_str).collect();
        streams.sort_unstable();
        streams.dedup();
        streams
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn finds_streams_with_overlapping_subjects() {
        let stream = |name: &str, subjects: Value| -> StreamInfo {
            let state = json!({ "messages": 0, "bytes": 0, "first_seq": 0, "last_seq": 0 });
            let config = json!({ "name": name, "subjects": subjects });
            serde_json::from_value(json!({ "config": config, "state": state })).unwrap()
        };
        let index = SubjectIndex::of(&[
            stream("A", json!(["a.b", "a.c"])),
            stream("B", json!(["b.*", "c.>"])),
            stream("M", Value::Null),
        ]);
        for (subject, expected) in [
            ("a.b", vec!["A"]),
            ("a.>", vec!["A"]),
            ("*.b", vec!["A", "B"]),
            ("b.x", vec!["B"]),
            ("b.x.y", vec![]),
            ("c.d.>", vec!["B"]),
            ("x", vec![]),
        ] {
            assert_eq!(index.overlapping(subject), expected, "{subject}");
        }
    }
}
