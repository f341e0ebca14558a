//! Records the content of every replica, from the disks of the stopped servers.
//!
//! The API would not do: servers have reported `current: true` for replicas without a message. Replicas that nothing could
//! read make the result inconclusive. So does a file of a later server, but the messages are still checked if the other files
//! show all of them.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;

use futures_util::future::join_all;
use serde_json::{Map, Value};

use super::final_read::SettledStream;
use crate::environment::{DrillContext, store_keys};
use crate::history::Event;
use lifeboat_archive::internal::{Archive, Level, Scan, StoreKeys};
use lifeboat_model::internal::{Digest, Fingerprint, RemovalRules};
use lifeboat_spec::internal::StreamSpec;

/// What the files of a replica show.
#[derive(Default)]
struct ReplicaFiles {
    messages: u64,
    defects: Vec<String>,
    /// The first part in a later format.
    unsupported: Option<String>,
    /// Whether such a part leaves open which messages the replica has.
    hides_messages: bool,
}

/// Reads the replicas, without the probe messages, whose payloads have the digests in `probes`.
pub(super) async fn read_replicas(
    context: &DrillContext<'_>,
    streams: &[SettledStream],
    probes: &[Digest],
) {
    for SettledStream {
        spec,
        nodes,
        absent_nodes,
        is_missing,
        ..
    } in streams
    {
        let reads = nodes
            .iter()
            .chain(absent_nodes)
            .map(async |node| (node, read_replica(context, spec, node, probes).await));
        let mut reads = join_all(reads).await;
        // A member without files is an empty replica. An absent node without files may never have been a member.
        reads.retain(|(node, read)| nodes.contains(node) || !matches!(read, Ok(None)));
        if reads.is_empty() && !is_missing {
            search_disks(context, &spec.name).await;
        }
        for (node, read) in reads {
            record_read(
                context,
                &spec.name,
                node,
                read.map(Option::unwrap_or_default),
            );
        }
    }
}

fn record_read(
    context: &DrillContext<'_>,
    stream: &str,
    node: &str,
    read: Result<ReplicaFiles, String>,
) {
    let unreadable = match read {
        Ok(files) if files.hides_messages => {
            let reasons = files.unsupported.into_iter().chain(files.defects);
            Some(reasons.collect::<Vec<_>>().join("; "))
        }
        Ok(files) => {
            context.record(Event::ReplicaRead {
                stream: stream.to_owned(),
                node: node.to_owned(),
                messages: files.messages,
                defects: files.defects,
            });
            files.unsupported
        }
        Err(reason) => Some(reason),
    };
    if let Some(reason) = unreadable {
        context.record(Event::ReplicaUnreadable {
            stream: stream.to_owned(),
            node: node.to_owned(),
            reason,
        });
    }
}

/// Looks for a stream of which no running server had a replica. If no disk has it, it is gone, even if the servers could not
/// say so without a meta leader.
async fn search_disks(context: &DrillContext<'_>, stream: &str) {
    for cluster in context.clusters.all() {
        for node in cluster.nodes() {
            let name = node.name();
            let target = context.artifacts.store(stream, name);
            match context
                .clusters
                .take_replica(cluster, name, stream, &target)
                .await
            {
                Ok(false) => {}
                Ok(true) => {
                    return context.note(format!(
                        "{name} served no replica of {stream}, but its disk has one"
                    ));
                }
                Err(error) => {
                    return context.note(format!(
                        "the disk of {name} could not be searched for {stream}: {error}"
                    ));
                }
            }
        }
    }
    context.note(format!("no disk has {stream}"));
    let stream = stream.to_owned();
    context.record(Event::StreamMissing { stream });
}

/// Records the messages of a replica. Returns nothing if the node has no files of it.
async fn read_replica(
    context: &DrillContext<'_>,
    spec: &StreamSpec,
    node: &str,
    probes: &[Digest],
) -> Result<Option<ReplicaFiles>, String> {
    let (stream, cluster) = (spec.name.clone(), context.cluster());
    let target = context.artifacts.store(&stream, node);
    let taken = context
        .clusters
        .take_replica(cluster, node, &stream, &target);
    if !taken.await? {
        return Ok(None);
    }
    let account = &cluster.stream_credentials(&stream).account_id;
    let (config, keys) = (
        spec.config.clone(),
        store_keys(context.cluster_spec(), account).with_stream(&stream),
    );
    let (history, node, probes) = (
        Arc::clone(&context.recorder.history),
        node.to_owned(),
        probes.to_vec(),
    );
    let read = lifeboat_wait::spawn_blocking(move || {
        let mut messages = 0;
        let files = read_copy(&target, config, &keys, |message| {
            if !message.id.is_empty() || !probes.contains(&message.payload) {
                let (stream, node) = (stream.clone(), node.clone());
                history.record(Event::ReplicaMessage {
                    stream,
                    node,
                    message,
                });
                messages += 1;
            }
        })?;
        Ok(Some(ReplicaFiles { messages, ..files }))
    });
    read.await.map_err(|error| error.to_string())?
}

/// Passes on the messages of a store, unless a file in a later format hides some.
fn read_copy(
    copy: &Path,
    config: Map<String, Value>,
    keys: &StoreKeys,
    mut on_message: impl FnMut(Fingerprint),
) -> Result<ReplicaFiles, String> {
    let was_limited = removes_messages(&config);
    let scan = || {
        let archive = Archive::open(copy).map(|archive| archive.with_keys(keys));
        let scanned = archive.and_then(|archive| Ok((archive.scan(Level::Content)?, archive)));
        scanned.map_err(|error| error.to_string())
    };
    let has_config =
        |(scan, _): &(Scan, _)| scan.defects.serious().all(|one| one.place != "meta.inf");
    let has_key = ["meta.key", "meta.key.new"]
        .iter()
        .any(|name| copy.join(name).exists());
    let encrypted = has_key.then(scan).transpose()?;
    let (defect, (scan, archive)) = match encrypted.filter(has_config) {
        Some(scanned) => (None, scanned),
        None => (
            repair_config(copy, config).map_err(|error| error.to_string())?,
            scan()?,
        ),
    };
    let is_limited = (scan.meta.as_ref()).is_none_or(|meta| removes_messages(&meta.config));
    let hides_messages =
        !scan.unread_blocks.is_empty() || (scan.has_unread_index && (was_limited || is_limited));
    if !hides_messages {
        let read = archive.readable_messages(&scan.live, &mut |message| {
            on_message(message.to_stored().fingerprint());
            Ok(())
        });
        read.map_err(|error| error.to_string())?;
    }
    let serious = scan.defects.serious();
    let proved = serious.filter(|defect| !defect.is_unsupported());
    let unsupported = scan.defects.unsupported().next();
    Ok(ReplicaFiles {
        messages: 0,
        defects: (defect.into_iter())
            .chain(proved.map(ToString::to_string))
            .collect(),
        unsupported: unsupported.map(|defect| format!("a part is unsupported: {defect}")),
        hides_messages,
    })
}

/// Whether limits or consumers remove messages of a stream. Only the index records that; other removals leave tombstones.
fn removes_messages(config: &Map<String, Value>) -> bool {
    let rules = RemovalRules::of(config);
    rules.can_remove_plain_messages() || rules.can_drain()
}

/// Replaces the configuration in a copied store if it has not the name of the stream, because the checksums of
/// messages depend on it. Returns the defect that it had.
fn repair_config(copy: &Path, config: Map<String, Value>) -> io::Result<Option<String>> {
    let path = copy.join("meta.inf");
    let stored = match fs::read(&path) {
        Ok(stored) => stored,
        // The reader reports a missing file.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let defect = match serde_json::from_slice::<Value>(&stored) {
        Ok(stored) if stored.get("name") == config.get("name") => return Ok(None),
        Ok(_) => String::from("it names another stream"),
        Err(error) => error.to_string(),
    };
    fs::rename(&path, copy.join("meta.inf.found"))?;
    fs::write(&path, Value::Object(config).to_string())?;
    Ok(Some(format!("meta.inf: {defect}")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_invalid_configuration_is_reported_and_replaced() {
        let copy = tempfile::tempdir().unwrap();
        let path = copy.path().join("meta.inf");
        let config = json!({ "name": "S", "subjects": ["s"] });
        let repair = || repair_config(copy.path(), config.as_object().unwrap().clone()).unwrap();
        assert_eq!(repair(), None);
        for (stored, is_defect) in [
            (&br#"{"name":"S","num_replicas":1}"#[..], false),
            (br#"{"name":"R"}"#, true),
            (b"{\"name\":\"\xff\"}", true),
        ] {
            fs::write(&path, stored).unwrap();
            assert_eq!(repair().is_some(), is_defect);
            let repaired: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
            assert_eq!(repaired["name"], "S");
        }
    }
}
