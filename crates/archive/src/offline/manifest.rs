//! The manifest (`lifeboat.json`), our record of a complete backup. It is written last and seals the backup.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value, json};

use super::disk::digest::sha256;
use super::disk::staging::{Staging, replace_json};
use super::document::{DocumentError, read_document};
use super::error::{OfflineError, Result};
use crate::{ArchiveFormat, BackupLayout, Consumer, MANIFEST_FILE, Scan, compat};
use lifeboat_model::internal::finding::{Findings, stored};
use lifeboat_model::internal::{ConsumerPosition, Origin, Sequences, is_zero};

/// The manifest version that we write. Version 2 added the notes, 3 the account, 4 `drill`, and 5 the creation times of consumers.
/// Version 6 has findings in place of sentences.
const VERSION: u32 = 6;

/// What a salvage has lost, so that a later one with more sources can continue.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SalvageRecord {
    /// Not set if it is unknown.
    pub(super) account: Option<String>,
    /// The first and the last sequence of each range. The last one is not set if the end of the stream is unknown.
    pub(super) lost_sequences: Vec<(u64, Option<u64>)>,
    pub(super) lost_consumers: BTreeSet<String>,
    pub(super) lost_positions: BTreeSet<String>,
    /// Whether the stream had deleted every other message that the backup lacks. Only temporary exports of points know that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_exact: bool,
}

/// What a backup contains, with the checksums to verify it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// Version of the manifest.
    pub version: u32,
    /// Name of the stream.
    pub stream: String,
    /// Format of the archive.
    pub format: ArchiveFormat,
    /// Size of the archive in bytes.
    pub archive_bytes: u64,
    /// SHA-256 of the archive, in hexadecimal.
    pub archive_sha256: String,
    /// Number of messages.
    pub messages: u64,
    /// Sequence of the first message.
    pub first_sequence: u64,
    /// Last sequence that the stream had used.
    pub last_sequence: u64,
    /// The consumers in the archive, and their positions.
    pub consumers: Vec<ConsumerPosition>,
    /// Consumers that the stream had and the archive does not contain. Servers up to 2.14 leave out consumers with
    /// memory storage, and those without a replica on the stream's leader. Snapshots of 2.15 fail if a consumer
    /// has no leader, so the archive then contains no consumers at all.
    pub missing_consumers: Vec<String>,
    /// SHA-256 of the file with the consumers that were saved beside the archive, in hexadecimal. Absent if there
    /// is no such file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saved_consumers_sha256: Option<String>,
    /// Number of messages that were removed from the stream during the backup, before they were saved. Neither the
    /// backup nor the stream contains them.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub removed_meanwhile: u64,
    /// Creation time of the stream, RFC 3339. It distinguishes the stream from others of the same name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stream_created: Option<String>,
    /// Whether the consumers were left out on request.
    pub without_consumers: bool,
    /// Whether the backup was made by a restore, of the stream that it replaced.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replaced: bool,
    /// How the messages were read.
    pub method: BackupMethod,
    /// SHA-256 of `backup.json`, in hexadecimal.
    pub metadata_sha256: String,
    /// The archive that this one was converted from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub converted_from: Option<SourceArchive>,
    /// The messages that could not be saved, or that the original of a converted backup lacked.
    #[serde(default, with = "stored", skip_serializing_if = "Findings::is_empty")]
    pub missing: Findings,
    /// Version of the server that the backup was taken from. A converted backup keeps that of its original.
    pub server: Option<semver::Version>,
    /// Time at which the backup was complete, RFC 3339.
    pub taken_at: String,
    /// Version of Lifeboat, with the commit of the program if it is known: `0.1.1+2bcdf49`.
    pub lifeboat: String,
    /// What its users should know, although nothing is missing. Absent in version 1.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        with = "stored::optional"
    )]
    pub notes: Option<Findings>,
    /// Set if a salvage has written the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub salvage: Option<SalvageRecord>,
    /// The consumers in the archive that servers delete.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub temporary_consumers: BTreeSet<String>,
    /// The number of sequences that only the archive's index has. A restored stream can leave them out.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub late_sequences: u64,
    /// The last sequence of the stream when the backup began. After it, a repair adds only the messages that it needs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_sequence: Option<u64>,
    /// When each durable consumer was created, RFC 3339, as its server has reported it. Archives lack that, or have another time.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub consumers_created: BTreeMap<String, String>,
    /// The account of the stream. It is unknown before version 3.
    #[serde(
        flatten,
        serialize_with = "write_origin",
        deserialize_with = "read_origin"
    )]
    pub origin: Origin,
}

/// The keys of [`Manifest::origin`] in the file.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct StoredOrigin {
    origin: Origin,
    /// A damaged name must not pass for that of another account.
    origin_sha256: String,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    drill: bool,
}

fn write_origin<S: Serializer>(origin: &Origin, serializer: S) -> Result<S::Ok, S::Error> {
    let stored = StoredOrigin {
        origin: origin.clone(),
        origin_sha256: digest_of(origin),
        drill: origin.is_drill,
    };
    stored.serialize(serializer)
}

fn read_origin<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Origin, D::Error> {
    let mut stored = StoredOrigin::deserialize(deserializer)?;
    if stored.origin_sha256 != digest_of(&stored.origin) {
        stored.origin = Origin::default();
    }
    stored.origin.is_drill = stored.drill;
    Ok(stored.origin)
}

fn digest_of(origin: &Origin) -> String {
    sha256(&serde_json::to_vec(origin).unwrap_or_default())
}

impl Manifest {
    /// Creates the manifest of a scanned archive. The caller sets the remaining fields, such as server and time.
    pub fn for_archive(
        stream: &str,
        scan: &Scan,
        archive_bytes: u64,
        archive_sha256: String,
    ) -> Self {
        Self {
            version: VERSION,
            stream: stream.to_owned(),
            format: scan.format,
            archive_bytes,
            archive_sha256,
            messages: scan.live.len(),
            first_sequence: scan.first_sequence(),
            last_sequence: scan.last_sequence,
            consumers: scan.consumers.iter().map(Consumer::position).collect(),
            lifeboat: lifeboat_model::internal::release::version(),
            ..Self::default()
        }
    }

    pub(super) fn read(path: &Path) -> Result<Self, DocumentError> {
        read_document(path, VERSION, compat::upgrade_manifest).map(|(manifest, _)| manifest)
    }

    /// Writes the manifest. This seals the backup, so all other files have to be written.
    ///
    /// # Errors
    /// Fails if the file can't be written.
    pub fn write(&mut self, staging: &Staging) -> Result<()> {
        self.version = VERSION;
        staging.write_json(MANIFEST_FILE, self).map(drop)
    }

    /// Returns the fields that commands print. They end with `lifeboat`; the later ones are only for Lifeboat itself.
    pub fn to_output(&self) -> Map<String, Value> {
        let mut output = Map::new();
        for (key, value) in json!(self).as_object().into_iter().flatten() {
            output.insert(key.clone(), value.clone());
            if key == "lifeboat" {
                break;
            }
        }
        if let Some(missing) = output.get_mut("missing") {
            *missing = json!(self.missing);
        }
        output
    }

    /// Whether the manifest proves that the backup is complete. It does not if the backup was converted from one
    /// without a manifest.
    pub fn proves_completeness(&self) -> bool {
        self.converted_from
            .as_ref()
            .is_none_or(|archive| archive.sealed)
    }
}

/// Replaces the stream configuration in a backup.
///
/// # Errors
/// Fails if the backup's files can't be read or written.
pub fn set_saved_config(directory: &Path, config: &Map<String, Value>) -> Result<()> {
    let path = BackupLayout::at(directory).metadata();
    let read = lifeboat_files::read_json::<Value>(&path);
    let (mut metadata, _) = read.map_err(OfflineError::io("reading", &path))?;
    metadata["config"] = Value::Object(config.clone());
    let metadata_sha256 = replace_json(&path, &metadata)?;
    update_manifest(directory, |manifest| {
        manifest.metadata_sha256 = metadata_sha256
    })
}

/// Sets whether the backup in a directory is of a stream that a restore replaced.
///
/// # Errors
/// Fails if the manifest can't be read or written.
pub fn mark_replaced(directory: &Path, replaced: bool) -> Result<()> {
    update_manifest(directory, |manifest| manifest.replaced = replaced)
}

/// Records that a backup has lost these messages. If that `is_exact`, a salvage takes its other gaps for deletions. The consumers are those of
/// the `head`, which can be the result of a salvage too.
pub fn mark_lost(
    directory: &Path,
    lost: &Sequences,
    head: Option<&Manifest>,
    is_exact: bool,
) -> Result<()> {
    let mut record = head
        .and_then(|head| head.salvage.clone())
        .unwrap_or_default();
    record.account = None;
    record.is_exact = is_exact;
    record.lost_sequences.clear();
    let mut sequences = lost.iter().peekable();
    while let Some(first) = sequences.next() {
        let mut last = first;
        while let Some(next) = sequences.next_if(|next| next - 1 == last) {
            last = next;
        }
        record.lost_sequences.push((first, Some(last)));
    }
    update_manifest(directory, |manifest| manifest.salvage = Some(record))
}

fn update_manifest(directory: &Path, update: impl FnOnce(&mut Manifest)) -> Result<()> {
    let path = BackupLayout::at(directory).manifest();
    let mut manifest = Manifest::read(&path).map_err(|error| error.into_error(&path))?;
    update(&mut manifest);
    manifest.version = VERSION;
    replace_json(&path, &manifest).map(drop)
}

/// How the messages of a backup were read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum BackupMethod {
    /// By a snapshot of the server.
    #[default]
    Snapshot,
    /// One by one, for streams that the server makes no snapshots of.
    Messages,
}

/// The archive that another one was converted from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceArchive {
    /// Name of the stream in the original.
    pub stream: String,
    /// Format of the archive.
    pub format: ArchiveFormat,
    /// SHA-256 of the archive file, in hexadecimal. Absent if the original was a stream's directory.
    pub archive_sha256: Option<String>,
    /// Whether the original had a manifest that proved it complete.
    pub sealed: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manifest_of_drill() -> Manifest {
        let mut manifest = Manifest {
            notes: Some(Findings::default()),
            start_sequence: Some(7),
            ..Manifest::default()
        };
        manifest.origin.account = Some(String::from("APP"));
        manifest.origin.is_drill = true;
        manifest
    }

    #[test]
    fn a_damaged_account_is_unknown() {
        let manifest = manifest_of_drill();
        let mut stored = json!(manifest);
        assert_eq!(stored["drill"], true);
        assert_eq!(Manifest::deserialize(&stored).unwrap(), manifest);

        stored["origin"]["account"] = json!("APQ");
        let origin = Manifest::deserialize(&stored).unwrap().origin;
        assert_eq!((origin.account, origin.is_drill), (None, true));
    }

    #[test]
    fn the_output_lacks_only_the_internal_fields() {
        let manifest = manifest_of_drill();
        let (stored, output) = (json!(manifest), manifest.to_output());
        let keys = stored.as_object().unwrap().keys();
        let internal: Vec<_> = keys.filter(|key| !output.contains_key(*key)).collect();
        assert_eq!(
            internal,
            [
                "notes",
                "start_sequence",
                "origin",
                "origin_sha256",
                "drill"
            ]
        );
    }
}
