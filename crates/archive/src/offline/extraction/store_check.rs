//! Checks that a directory is the data directory of a standalone server, and that a stream can be added to it.

use std::fs::{self, DirEntry};
use std::path::{Path, PathBuf};

use serde_json::{Map, Value};

use crate::block_archive::config_path;
use crate::files;
use crate::offline::error::{OfflineError, Result};
use crate::{METADATA_FILE, StreamMeta};
use lifeboat_model::internal::SubjectPattern;
use lifeboat_model::internal::config::StreamConfig;

/// Checks that the directory belongs to a standalone server, and returns the directory with its accounts.
pub(super) fn check_store(data: &Path, account: &str, new_account: bool) -> Result<PathBuf> {
    let unusable = |reason: &str| Err(OfflineError::unusable_store(data, reason));
    let metadata = fs::metadata(data).map_err(|error| OfflineError::unusable_store(data, error))?;
    if !metadata.is_dir() {
        return unusable("it is not a directory");
    }
    let is_invalid =
        account.is_empty() || account.starts_with('.') || account.contains(['/', '\\', '\0']);
    if is_invalid {
        let what = format!("--account {account}");
        return Err(OfflineError::invalid(
            what,
            "an account can't have this name",
        ));
    }
    let resolved = fs::canonicalize(data).map_err(OfflineError::io("opening", data))?;
    check_parents(data, &resolved)?;
    let store = data.join("jetstream");
    for accounts in [&store, data] {
        if let Some(meta) = find_meta_layer(accounts) {
            let reason = format!(
                "it belongs to a node of a cluster ({}). The cluster would delete the stream, because its \
                 meta layer does not know it; restore the backup through a running server instead",
                meta.display()
            );
            return unusable(&reason);
        }
    }
    if !store.is_dir() {
        if !accounts_with_streams(data).is_empty() {
            return unusable(
                "it seems to be the `jetstream` directory inside a data directory; pass its parent, which \
                 is the store_dir in the server's configuration",
            );
        }
        let entries = files::list(data).map_err(OfflineError::io("reading", data))?;
        // Hidden files and directories such as `lost+found` are ignored.
        let is_ignored = |entry: &DirEntry| {
            let name = entry.file_name();
            files::is_system_entry(&entry.path()) || name.to_string_lossy().starts_with('.')
        };
        if !entries.iter().all(is_ignored) {
            return unusable(
                "it is not a data directory: it is not empty and has no `jetstream` directory",
            );
        }
    }
    check_account(data, &store, account, new_account)?;
    Ok(store)
}

/// Rejects a directory inside another store or inside a backup.
fn check_parents(data: &Path, resolved: &Path) -> Result<()> {
    for path in resolved.ancestors() {
        let inner = path.join("jetstream");
        if files::has_stored_config(path)
            || path.join(METADATA_FILE).is_file()
            || (resolved.starts_with(&inner)
                && resolved != inner
                && !accounts_with_streams(&inner).is_empty())
        {
            let reason = format!("it is inside a store or a backup ({})", path.display());
            return Err(OfflineError::unusable_store(data, reason));
        }
    }
    Ok(())
}

/// Rejects an account without streams if other accounts have some. The name may be wrong, and a server ignores the
/// streams of an account that it does not have.
fn check_account(data: &Path, store: &Path, account: &str, new_account: bool) -> Result<()> {
    let names = accounts_with_streams(store);
    if new_account || names.is_empty() || names.iter().any(|name| name == account) {
        return Ok(());
    }
    let reason = format!(
        "account {account} has no streams in it, but these accounts have: {}; select one of them \
         (--account), or confirm that the account is new (--new-account)",
        names.join(", ")
    );
    Err(OfflineError::unusable_store(data, reason))
}

/// Rejects a stream whose subjects overlap with those of another one, because a server would start without one of
/// them.
pub(super) fn check_subjects(streams: &Path, meta: &StreamMeta) -> Result<()> {
    let new_subjects = subjects(&meta.config);
    for directory in subdirectories(streams) {
        let text = fs::read(config_path(&directory)).unwrap_or_default();
        // A configuration that can't be read is encrypted, or the server can't read it either.
        let Ok(config) = serde_json::from_slice::<Map<String, Value>>(&text) else {
            continue;
        };
        for subject in subjects(&config) {
            if let Some(new) = new_subjects.iter().find(|new| new.overlaps(&subject)) {
                let name = directory.file_name().unwrap_or_default();
                let reason = format!(
                    "subject `{subject}` of its stream {} overlaps with `{new}` of {}; a server would start \
                     without one of them",
                    name.display(),
                    meta.name
                );
                return Err(OfflineError::unusable_store(streams, reason));
            }
        }
    }
    Ok(())
}

/// Returns the subjects of a stream. By default, that is its name. A mirror has none.
fn subjects(config: &Map<String, Value>) -> Vec<SubjectPattern> {
    let configured = config.get("subjects").and_then(Value::as_array);
    let configured = configured.into_iter().flatten().filter_map(Value::as_str);
    let mut subjects: Vec<SubjectPattern> =
        configured.filter_map(|text| text.parse().ok()).collect();
    let has_upstream = StreamConfig::of(config).is_copy();
    if subjects.is_empty() && !has_upstream {
        let name = config.get("name").and_then(Value::as_str);
        subjects.extend(name.and_then(|name| name.parse().ok()));
    }
    subjects
}

fn accounts_with_streams(store: &Path) -> Vec<String> {
    let accounts = subdirectories(store).filter(|account| account.join("streams").is_dir());
    accounts
        .filter_map(|path| Some(path.file_name()?.to_string_lossy().into_owned()))
        .collect()
}

/// Returns the directory of the meta group. Only the nodes of a cluster have one.
fn find_meta_layer(accounts: &Path) -> Option<PathBuf> {
    subdirectories(accounts)
        .map(|account| account.join("_js_").join("_meta_"))
        .find(|meta| meta.is_dir())
}

pub(super) fn subdirectories(directory: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries
        .map(|entry| entry.path())
        .filter(|path| path.is_dir())
}
