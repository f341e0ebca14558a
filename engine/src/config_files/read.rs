//! Reads and verifies a directory of configurations, before any of them is applied.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Map, Value};

use super::compare::ConfigKind;
use super::error::{ConfigFilesError, Result};
use super::fields::convert_fields;
use super::file::{
    self, ConfigFile, POSITIONS_FILE, Positions, consumer_file, invalid, read_positions,
};
use crate::backup::BackupError;
use lifeboat_archive::model::{SubjectPattern, filter_subjects, group_upstreams_first};

/// The saved configuration of a stream or consumer.
pub(super) type Config = Map<String, Value>;

/// A saved consumer.
#[derive(Debug)]
pub(super) struct SavedConsumer {
    pub(super) config: Config,
    /// The last sequence that it does not need any more, if it was saved.
    pub(super) position: Option<u64>,
}

/// The configurations in a directory.
#[derive(Debug, Default)]
pub struct SavedConfigs {
    /// The configurations of streams, by name.
    pub(super) streams: BTreeMap<String, Config>,
    /// The consumers, by the names of the stream and the consumer.
    pub(super) consumers: BTreeMap<(String, String), SavedConsumer>,
    /// The files that contain the data of streams.
    pub data_files: Vec<PathBuf>,
    /// Descriptions of the files that cannot be applied.
    pub missing: Vec<String>,
    /// Descriptions of the files that were skipped, and of the fields that needed an interpretation.
    pub notes: Vec<String>,
}

/// Reads all files of a directory.
///
/// # Errors
/// At the first file that is invalid or was changed.
pub fn read(directory: &Path) -> Result<SavedConfigs> {
    let failed = || BackupError::io("reading", directory);
    let mut paths = BTreeSet::new();
    for entry in fs::read_dir(directory).map_err(failed())? {
        paths.insert(entry.map_err(failed())?.path());
    }
    let mut saved = SavedConfigs::default();
    let positions = directory.join(POSITIONS_FILE);
    let positions = match paths.remove(&positions) {
        true => read_positions(&positions)?,
        false => Positions::new(),
    };
    let mut files = Vec::new();
    for path in paths {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let (is_ours, extension) = (name.starts_with("stream_"), path.extension());
        if name.starts_with('.') {
            continue;
        }
        if extension.is_some_and(|extension| extension.eq_ignore_ascii_case("json")) {
            files.push((file::read(&path)?, path));
        } else if is_ours && extension.is_some_and(|extension| extension == "tgz") {
            saved.data_files.push(path);
        } else {
            let note = format!("skipped {name}, because its name does not end in .json");
            saved.notes.push(note);
        }
    }
    // The stream of a consumer can follow from the files of the streams.
    files.sort_by_key(|(file, _)| matches!(file, ConfigFile::Consumer { .. }));
    for (file, path) in files {
        saved.add(&path, file)?;
    }
    for ((stream, name), consumer) in &mut saved.consumers {
        let position = positions.get(stream).and_then(|names| names.get(name));
        consumer.position = position.copied();
    }
    if saved.streams.is_empty() && saved.consumers.is_empty() {
        return Err(ConfigFilesError::NothingFound(format!(
            "no configurations in {}",
            directory.display()
        )));
    }
    Ok(saved)
}

impl SavedConfigs {
    fn add(&mut self, path: &Path, file: ConfigFile) -> Result<()> {
        let is_duplicate = match file {
            ConfigFile::Stream { name, mut config } => {
                let notes = convert_fields(path, ConfigKind::Stream, &mut config)?;
                self.notes.extend(notes);
                self.streams.insert(name, config).is_some()
            }
            ConfigFile::Consumer {
                stream,
                name,
                mut config,
            } => {
                let notes = convert_fields(path, ConfigKind::Consumer, &mut config)?;
                self.notes.extend(notes);
                let stream = match stream {
                    Some(stream) => stream,
                    None => self.infer_stream(path, &name, &config)?,
                };
                let consumer = SavedConsumer {
                    config,
                    position: None,
                };
                self.consumers.insert((stream, name), consumer).is_some()
            }
            ConfigFile::Template => {
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                self.missing.push(format!(
                    "{name} is a stream template, which servers no longer support"
                ));
                false
            }
        };
        if is_duplicate {
            return Err(ConfigFilesError::InvalidFile {
                path: path.to_owned(),
                field: String::from("name"),
                reason: String::from("another file in the directory has the same name"),
            });
        }
        Ok(())
    }

    /// Returns the only stream of the directory that can have the subjects of a consumer.
    fn infer_stream(&mut self, path: &Path, name: &str, consumer: &Config) -> Result<String> {
        let streams = self.streams.iter();
        let streams = streams.filter(|(stream, config)| can_feed(stream, config, consumer));
        let streams: Vec<&str> = streams.map(|(stream, _)| stream.as_str()).collect();
        if let [stream] = streams[..] {
            let path = path.display();
            self.notes.push(format!(
                "{path}: consumer {name} belongs to {stream}, the only stream in the directory that fits"
            ));
            return Ok(stream.to_owned());
        }
        let candidates = match streams.len() {
            0 => String::from("no stream in the directory fits"),
            _ => format!("these streams fit: {}", streams.join(", ")),
        };
        let file = consumer_file("STREAM", name);
        let reason = format!("missing; name the file {file}, or add this field ({candidates})");
        Err(invalid(path, "stream_name", &reason))
    }

    /// Assigns the consumers of a stream to the mirror that replaces it.
    ///
    /// # Errors
    /// [`ConfigFilesError::NothingFound`] if no consumer of the stream was saved.
    pub fn move_consumers(&mut self, stream: &str, mirror: &str) -> Result<()> {
        let consumers = std::mem::take(&mut self.consumers).into_iter();
        let (moved, others): (BTreeMap<_, _>, BTreeMap<_, _>) =
            consumers.partition(|((of, _), _)| of == stream);
        if moved.is_empty() {
            let message = format!("no consumer of stream {stream} was saved");
            return Err(ConfigFilesError::NothingFound(message));
        }
        self.consumers = others;
        let moved = moved.into_iter();
        let moved = moved.map(|((_, name), consumer)| ((mirror.to_owned(), name), consumer));
        self.consumers.extend(moved);
        Ok(())
    }

    /// Returns the names of the streams, with origins before their mirrors.
    pub(super) fn streams_in_order(&self) -> Vec<&String> {
        let groups = group_upstreams_first(self.streams.iter().collect(), |(name, config)| {
            (name.as_str(), config)
        });
        groups.into_iter().flatten().map(|(name, _)| name).collect()
    }
}

/// Whether a stream can have messages for every filter of a consumer.
fn can_feed(name: &str, stream: &Config, consumer: &Config) -> bool {
    // These streams store other subjects than they listen to.
    let is_set = |field| match stream.get(field) {
        Some(Value::Array(items)) => !items.is_empty(),
        other => other.is_some_and(Value::is_object),
    };
    if ["mirror", "sources", "subject_transform"]
        .into_iter()
        .any(is_set)
    {
        return true;
    }
    let subjects = stream.get("subjects").and_then(Value::as_array);
    let subjects = subjects.into_iter().flatten().filter_map(Value::as_str);
    let mut subjects: Vec<&str> = subjects.collect();
    if subjects.is_empty() {
        subjects.push(name);
    }
    let overlap = |a: &str, b: &str| match (a.parse::<SubjectPattern>(), b.parse()) {
        (Ok(a), Ok(b)) => a.overlaps(&b),
        _ => false,
    };
    let mut filters = filter_subjects(consumer).filter(|filter| !filter.is_empty());
    filters.all(|filter| subjects.iter().any(|subject| overlap(subject, filter)))
}
