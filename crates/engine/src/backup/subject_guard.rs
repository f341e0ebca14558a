//! Guards the subjects of a stream while it is replaced.
//!
//! Without a guard, messages published after the old stream was saved would be acknowledged and then deleted with
//! it, and a controller that recreates missing streams could take the name before the backup is restored. So the
//! subjects are withdrawn from the old stream before it is saved, and a placeholder stream has them until the new
//! stream is ready. The placeholder rejects every message, so publishers learn that nothing was stored. An account
//! at its limits has no room for a placeholder. Its publishers get "no responders" instead.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use lifeboat_wait::{Probe, until};
use serde_json::{Map, Value, json};
use tracing::debug;

use super::delete_stream::{DELETE_TIMEOUT, delete_stream};
use super::error::{BackupError, Result};
use super::restore_marker::set_metadata;
use super::undo::refusal;
use lifeboat_client::internal::{Connection, RequestError, absolute};
use lifeboat_model::internal::PLACEHOLDER_PREFIX;
use lifeboat_model::internal::config::StreamConfig;

/// The metadata key for the withdrawn subjects of a stream.
const KEY: &str = "lifeboat-replacing";

/// The metadata key for all sources of a stream, while some are withdrawn.
const SOURCES_KEY: &str = "lifeboat-sources";

/// The metadata key for the `duplicate_window` of such a stream. Servers give a default to a stream without sources.
const WINDOW_KEY: &str = "lifeboat-duplicate-window";

/// The metadata key of a placeholder for the directories in which the stream is saved.
const SAVED_KEY: &str = "lifeboat-saved-to";

/// The metadata key of a placeholder that says whether the saved stream was to be merged with the backup.
const MERGE_KEY: &str = "lifeboat-keeps-newer";

/// JetStream's error number for an account whose limits have no tier for this number of replicas.
pub(super) const NO_TIER: u32 = 10120;

/// JetStream's error number for an account that has as many streams as it may have.
const TOO_MANY_STREAMS: u32 = 10027;

/// How long it may take to restore the subjects of a stream.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the name of the placeholder for a stream.
pub fn placeholder_of(stream: &str) -> String {
    format!("{PLACEHOLDER_PREFIX}{stream}")
}

/// What the placeholder records, so that the repetition of a killed replacement finds the newer messages.
pub struct SavedStreams<'a> {
    pub directories: &'a [PathBuf],
    pub(super) is_for_merge: bool,
}

pub struct SubjectGuard<'a> {
    connection: &'a Connection,
    stream: &'a str,
    /// The configuration of the old stream, with its subjects.
    pub config: Map<String, Value>,
    /// When the old stream was created.
    pub created: Option<String>,
    has_placeholder: bool,
    has_subjects: bool,
    has_withdrawn_sources: AtomicBool,
}

impl<'a> SubjectGuard<'a> {
    /// Withdraws the subjects of a stream. Streams without subjects are not changed.
    ///
    /// # Errors
    /// When clients could still publish. The stream then has its subjects.
    pub async fn begin(
        connection: &'a Connection,
        stream: &'a str,
        saved: SavedStreams<'_>,
    ) -> Result<Self> {
        let failed = BackupError::request(format!("reading the configuration of stream {stream}"));
        let info = connection.leader_info(stream).await.map_err(failed)?;
        let mut config = info.config.as_object().cloned().unwrap_or_default();
        // An earlier restore may have been killed after it withdrew the subjects.
        restore_subjects(&mut config);
        let subjects = config.get("subjects").cloned().unwrap_or_default();
        let mut guard = Self {
            connection,
            stream,
            config,
            created: info.created,
            has_placeholder: false,
            has_subjects: subjects.as_array().is_some_and(|all| !all.is_empty()),
            has_withdrawn_sources: AtomicBool::new(false),
        };
        if !guard.has_subjects {
            return Ok(guard);
        }
        let mut config = guard.config.clone();
        // Sources that a recovery has detached would begin again at once.
        let running = StreamConfig::of(&info.config).sources();
        withdraw_sources(&mut config, |source| !running.contains(source));
        withdraw_subjects(&mut config, stream);
        let config = Value::Object(config);
        if let Err(error) = connection.update_stream(stream, &config).await {
            // Without a response, the update may have been applied, or may be applied later.
            if matches!(
                error,
                RequestError::TimedOut { .. } | RequestError::Disconnected { .. }
            ) {
                guard.undo().await?;
            }
            if error.err_code().is_some() {
                let reason =
                    format_args!("the server rejects the withdrawal of its subjects: {error}");
                return Err(refusal(stream, reason));
            }
            let doing = format!("withdrawing the subjects of {stream}");
            return Err(BackupError::request(doing)(error));
        }
        let name = placeholder_of(stream);
        let directories: Vec<_> = saved.directories.iter().map(absolute).collect();
        let mut placeholder = json!({
            "name": name,
            "description": format!("rejects messages while lifeboat replaces {stream}"),
            "subjects": subjects,
            "storage": StreamConfig::of(&config).storage().name(),
            "max_bytes": 1,
            "discard": "new",
            "metadata": {
                SAVED_KEY: json!(directories).to_string(),
                MERGE_KEY: saved.is_for_merge.to_string(),
            },
        });
        guard.has_placeholder = true;
        let mut created = connection.create_stream(&name, &placeholder).await;
        if (created.as_ref()).is_err_and(|error| error.err_code() == Some(NO_TIER)) {
            placeholder["num_replicas"] = json!(StreamConfig::of(&config).replicas());
            created = connection.create_stream(&name, &placeholder).await;
        }
        let error = match created {
            Ok(_) => return Ok(guard),
            // A killed restore may have left its placeholder, which has the same subjects.
            Err(_) if connection.stream_info(&name).await.is_ok() => return Ok(guard),
            Err(error) if error.lacks_storage() || error.err_code() == Some(TOO_MANY_STREAMS) => {
                guard.has_placeholder = false;
                return Ok(guard);
            }
            Err(error) => error,
        };
        guard.undo().await?;
        let doing = format!("creating the placeholder stream {name}");
        Err(BackupError::request(doing)(error))
    }

    /// Continues with the placeholder that a killed restore left.
    pub(super) fn adopt(connection: &'a Connection, stream: &'a str) -> Self {
        Self {
            connection,
            stream,
            config: Map::new(),
            created: None,
            has_placeholder: true,
            has_subjects: true,
            has_withdrawn_sources: AtomicBool::new(false),
        }
    }

    /// Removes some sources from the old stream, until [`Self::undo`].
    pub(super) async fn withdraw_sources(
        &self,
        is_withdrawn: impl Fn(&Value) -> bool,
    ) -> Result<()> {
        let mut config = self.config.clone();
        if !withdraw_sources(&mut config, is_withdrawn) {
            return Ok(());
        }
        // A stream with neither sources nor subjects would get its name as a subject.
        withdraw_subjects(&mut config, self.stream);

        self.has_withdrawn_sources.store(true, Ordering::Relaxed);
        let updated = self
            .connection
            .update_stream(self.stream, &Value::Object(config))
            .await;
        let doing = format!("withdrawing the sources of {}", self.stream);
        updated.map(drop).map_err(BackupError::request(doing))
    }

    /// Whether clients can publish to a stream with the old name in the meantime.
    pub(super) fn lets_clients_publish(&self) -> bool {
        self.has_subjects && !self.has_placeholder
    }

    /// Deletes the placeholder, so that the new stream can have the subjects.
    pub(super) async fn release(&self) -> Result<()> {
        if !self.has_placeholder {
            return Ok(());
        }
        let placeholder = placeholder_of(self.stream);
        delete_stream(self.connection, &placeholder, DELETE_TIMEOUT).await
    }

    /// Takes the subjects from a placeholder that can't be deleted.
    async fn vacate_placeholder(&self) -> Result<(), RequestError> {
        let name = placeholder_of(self.stream);
        let mut config = self.connection.stream_info(&name).await?.config;
        config["subjects"] = json!([format!("_lifeboat.replacing.{name}")]);
        self.connection
            .update_stream(&name, &config)
            .await
            .map(drop)
    }

    /// Restores the subjects and the sources of the old stream.
    pub async fn undo(&self) -> Result<()> {
        if !self.has_subjects && !self.has_withdrawn_sources.load(Ordering::Relaxed) {
            return Ok(());
        }
        // Only the confirmation may have failed. The update shows whether the subjects are free.
        if let Err(error) = self.release().await {
            let vacated = self.vacate_placeholder().await;
            debug!(%error, ?vacated, "the placeholder may still exist");
        }
        let config = Value::Object(self.config.clone());
        let updated = until(UPDATE_TIMEOUT, || async {
            match self.connection.update_stream(self.stream, &config).await {
                Ok(_) => Probe::Ready(()),
                Err(error) => Probe::Pending(error.to_string()),
            }
        });
        updated.await.map_err(|timed_out| BackupError::NotRestorable {
            stream: self.stream.to_owned(),
            reasons: format!(
                "the existing stream has its messages, but can lack its subjects ({}); repeat this command, or give the \
                 stream the subjects {} and remove {KEY} from its metadata",
                timed_out.last_seen, config["subjects"]
            ),
        })
    }
}

/// Stops some sources of a running stream until it is replaced. It keeps its subjects.
pub async fn detach_sources(
    connection: &Connection,
    stream: &str,
    is_detached: impl Fn(&Value) -> bool,
) -> Result<()> {
    let failed = || BackupError::request(format!("detaching the sources of {stream}"));
    let info = connection.leader_info(stream).await.map_err(failed())?;
    let mut config = info.config.as_object().cloned().unwrap_or_default();
    if !withdraw_sources(&mut config, is_detached) {
        return Ok(());
    }
    // A stream with neither sources nor subjects would get its name as a subject.
    let settings = StreamConfig::of(&config);
    if !settings.has_sources() && settings.subjects().next().is_none() {
        withdraw_subjects(&mut config, stream);
    }
    let updated = connection
        .update_stream(stream, &Value::Object(config))
        .await;
    updated.map(drop).map_err(failed())
}

/// Removes some sources from a configuration, and saves all of them in its metadata. Returns whether it had any of those.
fn withdraw_sources(
    config: &mut Map<String, Value>,
    is_withdrawn: impl Fn(&Value) -> bool,
) -> bool {
    let sources = StreamConfig::of(config).sources().to_vec();
    if !sources.iter().any(&is_withdrawn) {
        return false;
    }
    if !has_withdrawn_sources(config.get("metadata")) {
        set_metadata(config, SOURCES_KEY, &json!(sources).to_string());
        let window = config.get("duplicate_window").and_then(Value::as_u64);
        set_metadata(config, WINDOW_KEY, &window.unwrap_or(0).to_string());
    }
    let others = sources.into_iter().filter(|source| !is_withdrawn(source));
    config.insert(String::from("sources"), others.collect());
    true
}

fn has_withdrawn_sources(metadata: Option<&Value>) -> bool {
    metadata.is_some_and(|metadata| metadata.get(SOURCES_KEY).is_some())
}

/// Whether a replacement has taken subjects or sources from a stream.
pub fn is_withdrawn(config: &Value) -> bool {
    withdrawn_subjects(config).is_some() || has_withdrawn_sources(config.get("metadata"))
}

/// Returns the directories that the configuration of a placeholder names.
pub fn saved_directories(placeholder: &Value) -> Vec<PathBuf> {
    let text = placeholder["metadata"][SAVED_KEY].as_str();
    text.and_then(|text| serde_json::from_str(text).ok())
        .unwrap_or_default()
}

/// Whether the replacement of a placeholder was to keep the messages of the replaced stream.
pub(super) fn is_for_merge(placeholder: &Value) -> bool {
    placeholder["metadata"][MERGE_KEY] == "true"
}

/// Returns the subjects that were withdrawn from a stream, or that a restored stream gets later.
pub fn withdrawn_subjects(config: &Value) -> Option<Value> {
    let subjects = config["metadata"].get(KEY)?.as_str()?;
    serde_json::from_str(subjects).ok()
}

/// Replaces the subjects of a configuration with an unused one, and saves them in its metadata.
pub(super) fn withdraw_subjects(config: &mut Map<String, Value>, stream: &str) {
    let unused = json!([format!("_lifeboat.replacing.{stream}")]);
    let subjects = config.insert(String::from("subjects"), unused);
    set_metadata(config, KEY, &subjects.unwrap_or_default().to_string());
}

/// Reverts `withdraw_subjects`, and the withdrawal of sources that can follow it.
pub fn restore_subjects(config: &mut Map<String, Value>) {
    let subjects = withdrawn_subjects(&Value::Object(config.clone()));
    if let Some(subjects) = subjects {
        config.insert(String::from("subjects"), subjects);
    }
    let Some(Value::Object(metadata)) = config.get_mut("metadata") else {
        return;
    };
    metadata.remove(KEY);
    let saved = [("sources", SOURCES_KEY), ("duplicate_window", WINDOW_KEY)].map(|(field, key)| {
        let value = serde_json::from_str(metadata.remove(key)?.as_str()?).ok()?;
        Some((field.to_owned(), value))
    });
    config.extend(saved.into_iter().flatten());
}
