//! The configuration of a stream while it is restored and compared.
//!
//! An interest stream has limits retention until then. Servers create its consumers one after the other and remove
//! each message that all existing consumers have acknowledged, although the next consumer may still need it. At
//! the end, a single update sets the planned configuration and removes the restore marker.

use std::time::Duration;

use lifeboat_wait::{Probe, until};
use serde_json::{Map, Value};

use crate::backup::error::{BackupError, Result};
use crate::backup::plan::restore_plan::RestorePlan;
use crate::backup::restore_marker::{self, RestoreMarker, has_marker, remove_marker};
use crate::backup::subject_guard::{SubjectGuard, restore_subjects, withdraw_subjects};
use crate::jetstream::Connection;

const ACTIVATE_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the configuration to restore with. A sealed stream accepts no updates, so it gets the planned one.
pub(super) fn staged_config(
    plan: &RestorePlan,
    marker: &RestoreMarker,
    guard: Option<&SubjectGuard<'_>>,
) -> Map<String, Value> {
    let mut config = plan.named_config();
    if !marker.is_set() {
        return config;
    }
    // An interest stream without consumers keeps its retention: servers would remove all of its messages when the
    // retention changes to interest.
    if plan.text("retention") == Some("interest") && !plan.consumers.is_empty() {
        config.insert(String::from("retention"), Value::from("limits"));
    }
    // Mirrors have no subjects.
    if guard.is_some_and(SubjectGuard::has_placeholder) && !plan.subjects().is_empty() {
        withdraw_subjects(&mut config, &plan.stream);
    }
    marker.add_to(&config)
}

/// Sets the planned configuration of a compared stream. Changes that another client has made since then are kept.
pub(super) async fn activate(connection: &Connection, plan: &RestorePlan) -> Result<()> {
    let stream = &plan.stream;
    until(ACTIVATE_TIMEOUT, || async {
        let mut config = match connection.stream_info(stream).await {
            Ok(info) if !has_marker(&info.config) => return Probe::Ready(()),
            Ok(info) => info.config,
            Err(error) => return Probe::Pending(error.to_string()),
        };
        if let Some(config) = config.as_object_mut() {
            remove_marker(config);
            restore_subjects(config);
            if let Some(retention) = plan.config.get("retention") {
                config.insert(String::from("retention"), retention.clone());
            }
        }
        match connection.update_stream(stream, &config).await {
            Ok(info) if !has_marker(&info.config) => Probe::Ready(()),
            Ok(_) => Probe::Pending(String::from("the restore marker is still set")),
            Err(error) => Probe::Pending(error.to_string()),
        }
    })
    .await
    .map_err(|timed_out| BackupError::MarkerNotRemoved {
        stream: stream.to_owned(),
        key: restore_marker::KEY,
        reason: timed_out.last_seen,
    })
}
