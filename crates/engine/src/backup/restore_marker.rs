//! The restore marker: a metadata entry that a stream has until it was compared with its backup.
//!
//! A restore that is killed cannot delete its partial stream, and some servers keep it as an ordinary stream. The
//! marker distinguishes it from streams that are in use.

use std::time::Duration;

use lifeboat_wait::pause_for;
use serde_json::{Map, Value, json};

use super::error::{BackupError, Result};
use lifeboat_client::internal::{Connection, Liveness, RequestError};

/// The metadata key of the marker. Its value is a subject on which the running restore responds.
pub(super) const KEY: &str = "lifeboat-restoring";
/// What a stream with the marker of an ended restore can lack, and the remedy.
pub(super) const UNFINISHED: &str = "its restore was interrupted, so it can lack messages and settings such as max_bytes; repeat that restore with --if-exists skip";
/// The value of a marker for which nothing responds.
const ABANDONED: &str = "_lifeboat.unfinished";
/// Number of attempts to reach a restore, because its connection may be interrupted for a moment.
const ATTEMPTS: u32 = 3;
const PAUSE: Duration = Duration::from_secs(1);

/// The marker of one restore. The restore responds to requests until this value is dropped.
pub(super) struct RestoreMarker(Liveness);

impl RestoreMarker {
    pub(super) async fn prepare(connection: &Connection) -> Result<Self> {
        let liveness = connection.start_liveness().await;
        let liveness = liveness.map_err(BackupError::request("preparing the restore"))?;
        Ok(Self(liveness))
    }

    pub(super) fn add_to(&self, config: &mut Map<String, Value>) {
        set_metadata(config, KEY, self.0.subject());
    }

    /// Whether a stream was created by this restore.
    pub(super) fn matches(&self, config: &Value) -> bool {
        config["metadata"].get(KEY).and_then(Value::as_str) == Some(self.0.subject())
    }
}

/// Marks a stream that this process has finished once. Nothing responds for it, so the next restore can take over.
pub(super) fn add_abandoned_marker(config: &mut Map<String, Value>) {
    set_metadata(config, KEY, ABANDONED);
}

pub(super) fn set_metadata(config: &mut Map<String, Value>, key: &str, value: &str) {
    let metadata = config.entry("metadata").or_insert_with(|| json!({}));
    if !metadata.is_object() {
        *metadata = json!({});
    }
    metadata[key] = Value::from(value);
}

pub fn has_marker(config: &Value) -> bool {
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

/// The state of the restore that has marked a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MarkerOwner {
    /// A paused process counts as running.
    Running,
    Ended,
    /// The user may not publish to the subject on which the restore responds.
    Unknown,
}

/// Asks the restore that has marked a stream. Returns `None` if the stream has no marker.
pub(super) async fn find_owner(connection: &Connection, config: &Value) -> Option<MarkerOwner> {
    let subject = config["metadata"].get(KEY)?.as_str()?;
    if subject == ABANDONED {
        return Some(MarkerOwner::Ended);
    }
    for attempt in 0..ATTEMPTS {
        if attempt > 0 {
            pause_for(PAUSE).await;
        }
        match connection.check_liveness(subject).await {
            Err(RequestError::NoResponders(_)) => {}
            Err(RequestError::PublishDenied(_)) => return Some(MarkerOwner::Unknown),
            Ok(()) | Err(_) => return Some(MarkerOwner::Running),
        }
    }
    Some(MarkerOwner::Ended)
}
