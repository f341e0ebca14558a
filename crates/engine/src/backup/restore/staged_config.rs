//! The configuration of a stream while it is restored and compared.
//!
//! An interest stream has limits retention until then. Servers create its consumers one after the other and remove
//! each message that all existing consumers have acknowledged, although the next consumer may still need it. At
//! the end, a single update sets the planned configuration and removes the restore marker.
//!
//! Sources whose position the server can't find have a temporary start, or wait while other replicas lead.
//!
//! Servers from 2.15 on admit 1,000 consumers per stream by default, but an upgraded stream can have more. Such a
//! stream is restored with a temporary, high `max_consumers`.

use std::time::Duration;

use lifeboat_wait::{Probe, until};
use serde_json::{Map, Value, json};
use tokio::sync::Mutex;

use crate::backup::error::{BackupError, Result};
use crate::backup::plan::restore_plan::RestorePlan;
use crate::backup::plan::upload_form::{SizeLimit, lift_size_limit};
use crate::backup::restore_marker::{self, RestoreMarker, has_marker, remove_marker};
use crate::backup::subject_guard::{SubjectGuard, restore_subjects, withdraw_subjects};
use lifeboat_archive::internal::offline::SourcePositions;
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::config::sources_mut;

const ACTIVATE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long sources may take to connect to their upstreams.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Unlike -1, it overrides the `default_max_consumers` of the servers.
const NO_CONSUMER_LIMIT: i32 = i32::MAX;
/// Servers add these keys to their reports. They remove them from a declaration, which then differs from a restore request with them.
const REPORTED_METADATA: [&str; 2] = ["_nats.ver", "_nats.level"];

/// Returns the configuration to restore with.
pub(super) fn staged_config(
    plan: &RestorePlan,
    marker: &RestoreMarker,
    guard: Option<&SubjectGuard<'_>>,
) -> Map<String, Value> {
    let mut config = plan.named_config();
    if plan.shares_creation_time()
        && let Some(Value::Object(metadata)) = config.get_mut("metadata")
    {
        metadata.retain(|key, _| !REPORTED_METADATA.contains(&key.as_str()));
    }
    if plan.waivers.update {
        return config;
    }
    // An interest stream without consumers keeps its retention: servers would remove all of its messages when the
    // retention changes to interest.
    if plan.settings().is_interest() && !plan.consumers.is_empty() {
        config.insert(String::from("retention"), Value::from("limits"));
    }
    if plan.lifts_consumer_limit() {
        config.insert(
            String::from("max_consumers"),
            Value::from(NO_CONSUMER_LIMIT),
        );
    }
    if plan.upload.form.limit == SizeLimit::Lifted {
        lift_size_limit(&mut config, plan.bytes, plan.upload.requires_max_bytes);
    }
    if plan.delays_max_age {
        config.insert(String::from("max_age"), Value::from(0));
    }
    if plan.delays_first_sequence {
        config.remove("first_seq");
    }
    if let Some(cluster) = &plan.cluster {
        config.insert(String::from("placement"), json!({ "cluster": cluster }));
    }
    plan.sources.set_starts(&mut config);
    if plan.has_sources_on_one_replica() {
        // No sourced message fits, because each has a header. Removing the sources would remove their positions.
        config.insert(String::from("max_msg_size"), Value::from(1));
    }
    // Servers reject the declaration of a sealed stream. Without its subjects, it takes no message either.
    let delays_seal =
        plan.shares_creation_time() && plan.settings().is_sealed() && !plan.settings().is_copy();
    if delays_seal {
        config.insert(String::from("sealed"), Value::from(false));
    }
    // Mirrors have no subjects.
    if (guard.is_some() || delays_seal) && !plan.subjects().is_empty() {
        withdraw_subjects(&mut config, &plan.stream);
    }
    marker.add_to(&mut config);
    config
}

/// Waits until the sources with a temporary start have used it. Returns the keys of those that have not.
async fn wait_for_sources(connection: &Connection, plan: &RestorePlan) -> Vec<String> {
    let sources = plan.settings().sources().iter();
    let sources = sources.filter(|source| plan.sources.has_start(source));
    let waiting = Mutex::new(sources.map(SourcePositions::key).collect::<Vec<_>>());
    let _timed_out = until(CONNECT_TIMEOUT, || async {
        let mut waiting = waiting.lock().await;
        if !waiting.is_empty()
            && let Ok(info) = connection.stream_info_json(&plan.stream).await
        {
            let states = info["sources"].as_array().into_iter().flatten();
            for state in states.filter(|state| state["active"].is_u64() && state["error"].is_null())
            {
                waiting.retain(|key| *key != SourcePositions::key(state));
            }
        }
        match waiting.len() {
            0 => Probe::Ready(()),
            sources => Probe::Pending(format!("{sources} sources have not connected")),
        }
    })
    .await;
    waiting.into_inner()
}

/// Undoes what [`staged_config`] did for the sources. Those that are still `waiting` keep their start.
fn release_sources(config: &mut Map<String, Value>, plan: &RestorePlan, waiting: &[String]) {
    for source in sources_mut(config) {
        if !waiting.contains(&SourcePositions::key(source)) {
            plan.sources.remove_start(source);
        }
    }
    if plan.has_sources_on_one_replica() {
        let size = plan.config.get("max_msg_size").cloned();
        config.insert(
            String::from("max_msg_size"),
            size.unwrap_or(Value::from(-1)),
        );
    }
}

/// What an activation does with the restore marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Marker {
    Remove,
    /// The stream gets its `max_bytes` later.
    Keep,
}

/// Sets the planned configuration of a compared stream, except for its size limit. Changes that another client has made
/// since then are kept. Returns the upstreams of the sources that keep their temporary start.
pub(super) async fn activate(
    connection: &Connection,
    plan: &RestorePlan,
    marker: Marker,
) -> Result<Vec<String>> {
    let stream = &plan.stream;
    let waiting = wait_for_sources(connection, plan).await;
    until(ACTIVATE_TIMEOUT, || async {
        let mut config = match connection.stream_info(stream).await {
            Ok(info) if !has_marker(&info.config) => return Probe::Ready(()),
            Ok(info) => info.config,
            Err(error) => return Probe::Pending(error.to_string()),
        };
        if let Some(config) = config.as_object_mut() {
            if marker == Marker::Remove {
                remove_marker(config);
            }
            restore_subjects(config);
            release_sources(config, plan, &waiting);
            if config.get("max_consumers") == Some(&Value::from(NO_CONSUMER_LIMIT)) {
                let planned = plan.config.get("max_consumers").cloned();
                config.insert(
                    String::from("max_consumers"),
                    planned.unwrap_or(Value::from(-1)),
                );
            }
            // The stream stays in its cluster. A killed restore can have left the temporary placement too.
            if plan.config.get("placement").is_none_or(Value::is_null) {
                config.remove("placement");
            }
            for field in ["retention", "first_seq", "max_age", "sealed"] {
                config.extend(
                    (plan.config.get(field)).map(|value| (field.to_owned(), value.clone())),
                );
            }
        }
        match connection.update_stream(stream, &config).await {
            Ok(info) if marker == Marker::Keep || !has_marker(&info.config) => Probe::Ready(()),
            Ok(_) => Probe::Pending(String::from("the restore marker is still set")),
            Err(error) => Probe::Pending(error.to_string()),
        }
    })
    .await
    .map_err(|timed_out| BackupError::MarkerNotRemoved {
        stream: stream.to_owned(),
        key: restore_marker::KEY,
        reason: timed_out.last_seen,
    })?;
    let upstreams = waiting
        .iter()
        .filter_map(|key| key.split([' ', ':']).next());
    Ok(upstreams.map(str::to_owned).collect())
}
