//! Functions for commands that work on files: they run on a blocking thread, with progress and cancellation.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use lifeboat_wait::pause_for;
use serde_json::{Map, Value};

use super::{Failure, interruption};
use crate::cli::Keys;
use crate::ui::{self, TransferProgress};
use lifeboat_archive::internal::offline::OfflineError;
use lifeboat_archive::internal::{ReadCallback, StoreKeys, is_valid_name};
use lifeboat_engine::internal::backup::{BackupError, Progress as _};
use lifeboat_files::read_settings;
use lifeboat_model::internal::decode_text;

const KEY_VARIABLE: &str = "LIFEBOAT_STORE_KEY";
/// How long interrupted work may clean up.
const CLEANUP_TIMEOUT: Duration = Duration::from_millis(1500);

/// Runs work on a blocking thread and shows how much it has read. An interruption fails the next read, so that the
/// work can remove its partial files.
pub(super) async fn run_with_progress<T: Send + 'static>(
    phase: &'static str,
    no_progress: bool,
    work: impl FnOnce(ReadCallback) -> Result<T, OfflineError> + Send + 'static,
) -> Result<T, Failure> {
    let progress = Arc::new(TransferProgress::new(ui::can_draw(no_progress)));
    progress.phase(phase, None);
    let is_interrupted = Arc::new(AtomicBool::new(false));
    let on_read = read_callback(Arc::clone(&progress), Arc::clone(&is_interrupted));
    let mut thread = lifeboat_wait::spawn_blocking(move || work(on_read));
    let result = tokio::select! {
        result = &mut thread => result,
        () = interruption() => {
            is_interrupted.store(true, Ordering::Relaxed);
            tokio::select! {
                result = thread => result,
                // The thread may be blocked, for example by a pipe without data.
                () = pause_for(CLEANUP_TIMEOUT) => return Err(BackupError::Interrupted.into()),
            }
        }
    };
    progress.clear();
    let result = result?;
    if is_interrupted.load(Ordering::Relaxed) && result.is_err() {
        return Err(BackupError::Interrupted.into());
    }
    Ok(result?)
}

/// Returns a callback that counts the bytes, and fails after an interruption.
fn read_callback(progress: Arc<TransferProgress>, is_interrupted: Arc<AtomicBool>) -> ReadCallback {
    let total = AtomicU64::new(0);
    Arc::new(move |bytes| {
        let total = total.fetch_add(bytes, Ordering::Relaxed) + bytes;
        progress.done(total);
        if is_interrupted.load(Ordering::Relaxed) {
            return Err(io::Error::other("interrupted"));
        }
        Ok(())
    })
}

/// Reads a file or a pipe, such as one from a secret store.
fn read_small_text(path: &Path) -> Result<String, String> {
    let bytes = read_settings(path).map_err(|error| error.to_string())?;
    decode_text(&bytes).map_err(ToString::to_string)
}

/// Adds a key, also without the white space around it. That of a server can end with a line break, if it came from a file.
fn with_key(keys: StoreKeys, text: &str) -> StoreKeys {
    (keys
        .with_key(text.trim())
        .with_key(text.trim_end_matches(['\r', '\n'])))
    .with_key(text)
}

/// Reads a stream configuration from a file that contains only the configuration, or a `backup.json`.
pub(super) fn read_stream_config(
    path: Option<&Path>,
) -> Result<Option<Map<String, Value>>, Failure> {
    let Some(path) = path else {
        return Ok(None);
    };
    let invalid = |reason: String| {
        let what = path.display().to_string();
        Failure::from(OfflineError::InvalidArgument { what, reason })
    };
    let text = read_small_text(path).map_err(invalid)?;
    let mut config: Map<String, Value> =
        serde_json::from_str(&text).map_err(|error| invalid(error.to_string()))?;
    if let Some(Value::Object(inner)) = config.remove("config") {
        config = inner;
    }
    let name = config.get("name").and_then(Value::as_str);
    if !name.is_some_and(is_valid_name) {
        return Err(invalid(String::from(
            "not a stream configuration: it has no valid name",
        )));
    }
    Ok(Some(config))
}

/// Reads the keys of encrypted stores. `account` is the default of `--key-account`.
pub(super) fn read_store_keys(
    arguments: &Keys,
    account: Option<&str>,
) -> Result<StoreKeys, Failure> {
    let mut keys = StoreKeys::default();
    for path in &arguments.key_file {
        let invalid = |reason: String| {
            let what = format!("--key-file {}", path.display());
            Failure::from(OfflineError::InvalidArgument { what, reason })
        };
        let text = read_small_text(path).map_err(invalid)?;
        if text.trim().is_empty() {
            return Err(invalid(String::from(
                "it is empty; it needs the value of `key` in the server's configuration",
            )));
        }
        keys = with_key(keys, &text);
    }
    if let Some(key) = std::env::var_os(KEY_VARIABLE).filter(|key| !key.is_empty()) {
        keys = match key.to_str() {
            Some(text) => with_key(keys, text),
            None => keys.with_key(key.as_encoded_bytes()),
        };
    }
    Ok(match arguments.key_account.as_deref().or(account) {
        Some(account) => keys.with_account(account),
        None => keys,
    })
}
