//! Reads and writes `positions.json`: how far each consumer has read, and the evidence that identifies its stream.

use std::collections::BTreeMap;
use std::path::Path;

use lifeboat_archive::internal::ArchiveError;
use lifeboat_archive::internal::offline::OfflineError;
use lifeboat_model::internal::decode_text;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};

use super::error::Result;
use super::file::{invalid, write};
use super::witnesses::Evidence;
use lifeboat_engine::internal::backup::BackupError;

pub(crate) const POSITIONS_FILE: &str = "positions.json";
const VERSION: u64 = 2;
/// Version 1 kept the evidence in this file, and its first releases kept none.
const EVIDENCE_FILE_OF_VERSION_1: &str = ".lifeboat-witnesses.json";

/// The positions in one stream.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct StreamPositions {
    /// The last sequence that each consumer does not need any more.
    pub(crate) consumers: BTreeMap<String, u64>,
    #[serde(default)]
    pub(crate) evidence: Evidence,
}

/// The positions in each stream, by its name.
pub(crate) type Positions = BTreeMap<String, StreamPositions>;

#[derive(Serialize, Deserialize)]
struct Document<T> {
    version: u64,
    streams: T,
}

#[derive(Deserialize)]
struct Header {
    version: Option<Version>,
}

/// Version 1 has the names of streams as its keys, and a stream can be called `version`.
#[derive(Deserialize)]
#[serde(untagged)]
enum Version {
    Number(u64),
    Stream(IgnoredAny),
}

pub(crate) fn write_positions(directory: &Path, streams: &Positions) -> Result<()> {
    let document = Document {
        version: VERSION,
        streams,
    };
    write(&directory.join(POSITIONS_FILE), &document)
}

pub(crate) fn read_positions(directory: &Path) -> Result<Positions> {
    let path = directory.join(POSITIONS_FILE);
    match read_json::<Header>(&path)?.version {
        None | Some(Version::Stream(_)) => read_version_1(directory),
        Some(Version::Number(version)) if version > VERSION => {
            let what = format!("{} of version {version}", path.display());
            let error = ArchiveError::Unsupported {
                what,
                detail: String::from("upgrade Lifeboat"),
            };
            Err(OfflineError::from(error).into())
        }
        Some(Version::Number(_)) => Ok(read_json::<Document<Positions>>(&path)?.streams),
    }
}

fn read_version_1(directory: &Path) -> Result<Positions> {
    let path = directory.join(EVIDENCE_FILE_OF_VERSION_1);
    let mut evidence = BTreeMap::<String, Evidence>::new();
    if path.exists() {
        evidence = read_json::<Document<_>>(&path)?.streams;
    }
    let streams: BTreeMap<String, _> = read_json(&directory.join(POSITIONS_FILE))?;
    let positions = streams.into_iter().map(|(stream, consumers)| {
        let evidence = evidence.remove(&stream).unwrap_or_default();
        (
            stream,
            StreamPositions {
                consumers,
                evidence,
            },
        )
    });
    Ok(positions.collect())
}

fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T> {
    let content = lifeboat_files::read(path).map_err(BackupError::io("reading", path))?;
    let text = decode_text(&content).map_err(|reason| invalid(path, "content", reason))?;
    serde_json::from_str(&text).map_err(|error| {
        let reason = format!("not positions of consumers: {error}");
        invalid(path, "content", &reason)
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const EVIDENCE: &str =
        r#"{"messages": [{"sequence": 3, "time_ns": 7, "sha256": "ab"}], "end": [5, 9]}"#;

    #[test]
    fn each_version_is_read() {
        let directory = tempfile::tempdir().unwrap();
        let read_with = |name: &str, text: &str| {
            fs::write(directory.path().join(name), text).unwrap();
            let stream = &read_positions(directory.path()).unwrap()["version"];
            assert_eq!(stream.consumers["billing"], 3);
            stream.evidence.clone()
        };
        assert!(read_with(POSITIONS_FILE, r#"{"version": {"billing": 3}}"#).is_empty());

        let second = format!(
            r#"{{"version": 2, "streams": {{"version": {{"consumers": {{"billing": 3}}, "evidence": {EVIDENCE}}}}}}}"#
        );
        assert!(!read_with(POSITIONS_FILE, &second).is_empty());

        read_with(POSITIONS_FILE, r#"{"version": {"billing": 3}}"#);
        let hidden = format!(r#"{{"version": 1, "streams": {{"version": {EVIDENCE}}}}}"#);
        assert!(!read_with(EVIDENCE_FILE_OF_VERSION_1, &hidden).is_empty());
    }
}
