//! How far a stream has copied its sources. Servers find that in the newest message of each source. If it was
//! acknowledged, purged or has expired, no archive has the position, so it is saved in a file beside the archive.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::disk::digest::sha256;
use super::disk::staging::Staging;
use super::document::{DocumentError, read_document};
use super::error::Result;
use crate::{Defect, DefectKind};

pub(super) const SOURCES_FILE: &str = "lifeboat-sources.json";
const VERSION: u32 = 1;

/// The last sequence that a stream has copied from each of its sources.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SourcePositions {
    sequences: BTreeMap<String, u64>,
    /// The sources that a repair has set back to their start. They are never saved.
    rewound: BTreeSet<String>,
}

#[derive(Serialize, Deserialize)]
struct Document {
    version: u32,
    positions: BTreeMap<String, u64>,
    /// A wrong position would skip messages, so the file has its own digest.
    sha256: String,
}

impl SourcePositions {
    /// Returns the name by which servers identify a source: its upstream, filters and transforms. `source` is an
    /// element of `sources` in the configuration or in the state of a stream.
    pub fn key(source: &Value) -> String {
        let subject = |value: &Value| {
            let subject = value.as_str().filter(|subject| !subject.is_empty());
            subject.unwrap_or(">").to_owned()
        };
        let mut name = source["name"].as_str().unwrap_or_default().to_owned();
        if let Some(prefix) = source["external"]["api"].as_str() {
            name = format!("{name}:{}", short_hash(prefix));
        }
        let transforms = source["subject_transforms"].as_array();
        let Some(transforms) = transforms.filter(|transforms| !transforms.is_empty()) else {
            return format!("{name} {} >", subject(&source["filter_subject"]));
        };
        let join = |field: &str| {
            let subjects = transforms.iter().map(|one| subject(&one[field]));
            subjects.collect::<Vec<_>>().join("\u{c}")
        };
        format!("{name} {} {}", join("src"), join("dest"))
    }

    /// Records that a source was copied at least up to a sequence. Zero means that it was behind by an unknown
    /// number of messages.
    pub fn insert(&mut self, source: &Value, sequence: u64) {
        self.sequences.insert(Self::key(source), sequence);
    }

    /// Records that the stream has given up all messages of a source in order to copy them again.
    pub fn rewind(&mut self, source: &Value) {
        self.insert(source, 0);
        self.rewound.insert(Self::key(source));
    }

    pub(super) fn is_rewound(&self, source: &Value) -> bool {
        self.rewound.contains(&Self::key(source))
    }

    /// Returns the position of a source, if it was recorded.
    pub fn get(&self, source: &Value) -> Option<u64> {
        self.sequences.get(&Self::key(source)).copied()
    }

    /// Reads the positions in the directory of a backup.
    pub(super) fn read_from(directory: &Path) -> std::result::Result<Self, DocumentError> {
        let path = directory.join(SOURCES_FILE);
        let document: Document = match read_document(&path, VERSION, |_| {}) {
            Err(error) if error.is_not_found() => return Ok(Self::default()),
            read => read?.0,
        };
        let positions = Self {
            sequences: document.positions,
            ..Self::default()
        };
        if positions.digest() != document.sha256 {
            let error = serde::de::Error::custom("its positions differ from their SHA-256");
            return Err(DocumentError::Invalid(error));
        }
        Ok(positions)
    }

    /// Adds the positions to a new backup, if there are any.
    ///
    /// # Errors
    /// Fails if the file can't be written.
    pub fn write(&self, staging: &Staging) -> Result<()> {
        if self.sequences.is_empty() {
            return Ok(());
        }
        let document = Document {
            version: VERSION,
            positions: self.sequences.clone(),
            sha256: self.digest(),
        };
        staging.write_json(SOURCES_FILE, &document).map(drop)
    }

    fn digest(&self) -> String {
        let lines = self.sequences.iter();
        let lines = lines.map(|(key, sequence)| format!("{key} {sequence}\n"));
        sha256(lines.collect::<String>().as_bytes())
    }
}

/// Returns the damage of the file in the directory of a backup.
pub(super) fn check(directory: &Path) -> Result<Option<Defect>> {
    let Err(error) = SourcePositions::read_from(directory) else {
        return Ok(None);
    };
    let detail = error.into_damage()?;
    Ok(Some(DefectKind::Metadata.at(SOURCES_FILE, detail)))
}

/// Returns the eight characters by which servers abbreviate a text, such as the API prefix of an external source.
pub fn short_hash(text: &str) -> String {
    const DIGITS: &[u8; 62] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    let digest = Sha256::digest(text);
    let digits = digest.iter().take(8);
    let digits = digits.map(|byte| char::from(DIGITS[usize::from(*byte) % DIGITS.len()]));
    digits.collect()
}
