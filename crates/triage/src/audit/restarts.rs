//! Finds the streams whose servers have restarted since a backup. A disk can be rolled back only while its server is stopped,
//! so a check that is missing matters for these streams.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::{Value, json};

use super::unchecked::Unchecked;
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::losses::{AccountBackups, Backup, REGROWN};
use lifeboat_engine::internal::survey::{RollCall, SeenStream};
use lifeboat_model::internal::finding::topics;
use lifeboat_model::internal::parse_time_ns;

/// When each server has started, by name.
pub(crate) type Starts = BTreeMap<String, i64>;

/// Returns the `VARZ` report of each server that responds, by name.
pub(crate) async fn read_settings(
    system: &Connection,
    call: &RollCall,
    within: Duration,
) -> BTreeMap<String, Value> {
    let body = &json!({});
    let requests = call.servers.iter().map(|(node, server)| async move {
        let settings = system.ask_server(&server.id, "VARZ", body, within).await;
        Some((node.clone(), settings.ok()?))
    });
    join_all(requests).await.into_iter().flatten().collect()
}

pub(crate) fn starts_of(settings: &BTreeMap<String, Value>) -> Starts {
    let starts = settings.iter().filter_map(|(node, settings)| {
        Some((node.clone(), parse_time_ns(settings["start"].as_str()?)?))
    });
    starts.collect()
}

/// Whether most servers of a stream have started after a time, or can have. The others would repair fewer than that.
pub(crate) fn has_restarted_since(seen: &SeenStream, starts: &Starts, time_ns: i128) -> bool {
    let restarted = seen.replicas.keys().filter(|node| {
        let start_ns = starts.get(*node);
        start_ns.is_none_or(|start_ns| i128::from(*start_ns) > time_ns)
    });
    restarted.count() > seen.peers.len() / 2
}

/// Names the streams of an account without a login whose backups can have the only copy of rolled back messages.
pub(crate) fn find_login_gap<'a>(
    account: &str,
    streams: impl Iterator<Item = &'a SeenStream>,
    found: &AccountBackups,
    starts: &Starts,
) -> Option<Unchecked> {
    let restarted = streams.filter(|seen| {
        oldest_backup(found, seen.info.name()).is_some_and(|backup| {
            has_restarted_since(seen, starts, backup.taken_at.unix_timestamp_nanos())
        })
    });
    let labels: Vec<_> = restarted
        .map(|seen| format!("{account}/{}", seen.info.name()))
        .collect();
    let what = format!(
        "whether these streams {REGROWN}; their servers have restarted since a backup, so add a --context for account {account}"
    );
    (!labels.is_empty()).then(|| Unchecked::gap_in(topics::NO_LOGIN, &what, labels))
}

fn oldest_backup<'a>(found: &'a AccountBackups, stream: &str) -> Option<&'a Backup> {
    let oldest = found.contents.get(stream)?.earlier.last();
    let newest = found.backups.newest.get(stream);
    oldest
        .map(|(backup, _)| backup)
        .or(newest.filter(|backup| backup.messages > 0))
}
