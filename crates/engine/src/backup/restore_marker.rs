//! The restore marker: a metadata entry that a stream has until it was compared with its backup.
//!
//! A restore that is killed cannot delete its partial stream, and some servers keep it as an ordinary stream. The
//! marker distinguishes it from streams that are in use.

use std::time::Duration;

use lifeboat_wait::pause_for;
use serde_json::{Map, Value, json};

use super::error::{BackupError, Result};
use crate::jetstream::{Connection, Liveness};

/// The metadata key of the marker. Its value is a subject on which the running restore responds.
pub(super) const KEY: &str = "lifeboat-restoring";
/// Number of attempts to reach a restore, because its connection may be interrupted for a moment.
const ATTEMPTS: u32 = 3;
const PAUSE: Duration = Duration::from_secs(1);

/// The marker of one restore. The restore responds to requests until this value is dropped.
pub(super) struct RestoreMarker(Option<Liveness>);

impl RestoreMarker {
    /// Creates a marker. A sealed stream gets none, because it could not be removed again.
    pub(super) async fn prepare(
        connection: &Connection,
        config: &Map<String, Value>,
    ) -> Result<Self> {
        if config.get("sealed") == Some(&Value::Bool(true)) {
            return Ok(Self(None));
        }
        let liveness = connection.start_liveness().await;
        let liveness = liveness.map_err(BackupError::request("preparing the restore"))?;
        Ok(Self(Some(liveness)))
    }

    pub(super) fn add_to(&self, config: &Map<String, Value>) -> Map<String, Value> {
        let mut marked = config.clone();
        if let Some(liveness) = &self.0 {
            set_metadata(&mut marked, KEY, liveness.subject());
        }
        marked
    }

    /// Whether the stream gets a marker.
    pub(super) fn is_set(&self) -> bool {
        self.0.is_some()
    }

    /// Whether a stream was created by this restore. Without a marker the answer is always yes, because the
    /// name was free before.
    pub(super) fn matches(&self, config: &Value) -> bool {
        self.0.as_ref().is_none_or(|liveness| {
            let value = config["metadata"].get(KEY).and_then(Value::as_str);
            value == Some(liveness.subject())
        })
    }
}

pub(super) fn set_metadata(config: &mut Map<String, Value>, key: &str, value: &str) {
    let metadata = config.entry("metadata").or_insert_with(|| json!({}));
    if !metadata.is_object() {
        *metadata = json!({});
    }
    metadata[key] = Value::from(value);
}

pub(crate) fn has_marker(config: &Value) -> bool {
    config["metadata"].get(KEY).is_some()
}

pub(super) fn remove_marker(config: &mut Map<String, Value>) {
    if let Some(Value::Object(metadata)) = config.get_mut("metadata") {
        metadata.remove(KEY);
        if metadata.is_empty() {
            config.remove("metadata");
        }
    }
}

/// Whether a stream has the marker of a restore that no longer responds.
pub(super) async fn is_abandoned(connection: &Connection, config: &Value) -> bool {
    let Some(subject) = config["metadata"].get(KEY).and_then(Value::as_str) else {
        return false;
    };
    for attempt in 0..ATTEMPTS {
        if attempt > 0 {
            pause_for(PAUSE).await;
        }
        if connection.has_responder(subject).await {
            return false;
        }
    }
    true
}
