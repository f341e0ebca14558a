//! Chooses between the old and the new configuration after a server has crashed during an update.
//!
//! From 2.14.11 and 2.15.4 on, servers stage the configuration of a stream or a consumer as `meta.inf.new`, and a new key as
//! `meta.key.new`. Writing `meta.sum` commits the update. The staged files are renamed afterwards.

use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::MAX_METADATA_BYTES;
use super::files::FileName;
use super::hash::HashKey;
use crate::files::{self, STAGED_CONFIG};

/// Returns the path of the configuration that a server would use for a stream's directory.
pub(crate) fn config_path(root: &Path) -> PathBuf {
    let key = || HashKey::of_stream(&stream_name(root, None));
    if root.join(STAGED_CONFIG).is_file() && is_committed(root, key()) {
        root.join(STAGED_CONFIG)
    } else {
        root.join("meta.inf")
    }
}

/// Whether the configuration in a stream's directory is encrypted. A staged key may never have been used.
pub(crate) fn has_encrypted_config(root: &Path) -> bool {
    root.join("meta.key").is_file()
        || (root.join("meta.key.new").is_file() && configured_name(&config_path(root)).is_none())
}

/// Replaces each listed configuration for which a staged one was committed. `stream` is the stream's name, if it is known.
pub(super) fn apply_committed(
    root: &Path,
    stream: Option<&str>,
    listed: &mut Vec<(FileName, String)>,
) {
    let staged: Vec<_> = listed
        .extract_if(.., |(_, path)| path.ends_with(STAGED_CONFIG))
        .collect();
    for (_, path) in staged {
        let Ok(name) = FileName::parse(path.trim_end_matches(".new")) else {
            continue;
        };
        let stream = stream_name(root, stream);
        let is_current = if let FileName::ConsumerMeta(consumer) = &name {
            let directory = root.join("obs").join(consumer);
            is_committed(&directory, HashKey::of_consumer(&stream, consumer))
        } else {
            name == FileName::Meta && is_committed(root, HashKey::of_stream(&stream))
        };
        if is_current {
            listed.retain(|(other, _)| *other != name);
            listed.push((name, path));
        }
    }
}

/// Whether `meta.sum` is the checksum of the staged configuration.
fn is_committed(directory: &Path, key: HashKey) -> bool {
    let staged_sum = read(&directory.join(STAGED_CONFIG)).map(|config| key.sum(&config));
    staged_sum.is_some_and(|sum| read(&directory.join("meta.sum")) == Some(sum.into_bytes()))
}

/// Returns the name on which the checksums depend. A copied directory can have another name.
fn stream_name(root: &Path, known: Option<&str>) -> String {
    configured_name(&root.join(STAGED_CONFIG))
        .or_else(|| configured_name(&root.join("meta.inf")))
        .or_else(|| known.map(str::to_owned))
        .unwrap_or_else(|| files::names_in_store(root).1)
}

fn configured_name(path: &Path) -> Option<String> {
    #[derive(Deserialize)]
    struct Config {
        name: String,
    }
    let config: Config = serde_json::from_slice(&read(path)?).ok()?;
    Some(config.name)
}

fn read(path: &Path) -> Option<Vec<u8>> {
    lifeboat_files::read_up_to(path, MAX_METADATA_BYTES as u64).ok()
}
