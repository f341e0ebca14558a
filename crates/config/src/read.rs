//! Reads and verifies configurations, before any of them is applied: files of the server's JSON, resources of NACK, and
//! backups.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Map, Value};

use super::error::{ConfigFilesError, Result};
use super::feeders::Feeders;
use super::file::{self, ConfigFile, Content, consumer_file, invalid};
use super::json::{self, Item};
use super::pages::Pages;
use super::saved_positions::{POSITIONS_FILE, Positions, read_positions};
use super::witnesses::Evidence;
use super::{from_backup, nack};
use lifeboat_archive::internal::offline::AccountFiles;
use lifeboat_engine::internal::backup::BackupError;
use lifeboat_model::internal::config::config_to_create;
use lifeboat_model::internal::finding::{Findings, topics};
use lifeboat_model::internal::group_upstreams_first;

const UNKNOWN_FORM: &str = "expected the JSON of `nats stream add --config`, the YAML of NACK resources, or a backup; \
    `lifeboat config save DIR` writes the JSON of a running system";

/// The saved configuration of a stream or consumer.
pub(crate) type Config = Map<String, Value>;

/// A saved consumer.
#[derive(Debug)]
pub(crate) struct SavedConsumer {
    pub(crate) config: Config,
    /// The last sequence that it does not need any more, if it was saved.
    pub(crate) position: Option<u64>,
    /// The messages that its stream had at the saved positions.
    pub(crate) evidence: Evidence,
}

/// The configurations in a directory.
#[derive(Debug, Default)]
pub struct SavedConfigs {
    /// The configurations of streams, by name.
    pub(crate) streams: BTreeMap<String, Config>,
    /// The consumers, by the names of the stream and the consumer.
    pub(crate) consumers: BTreeMap<(String, String), SavedConsumer>,
    feeders: Feeders,
    /// The files and backups that contain the data of streams.
    pub data_files: Vec<PathBuf>,
    /// What the files lack, what was skipped, and which fields needed an interpretation.
    pub findings: Findings,
}

/// Reads all files of a directory, a single file, or a backup.
///
/// # Errors
/// At the first file that is invalid or was changed.
pub fn read(directory: &Path) -> Result<SavedConfigs> {
    read_all(&[directory])
}

/// Like [`read`], for several paths. A consumer can belong to a stream of another path.
///
/// # Errors
/// At the first file that is invalid or was changed, and if a path has no configuration.
pub fn read_all(paths: &[impl AsRef<Path>]) -> Result<SavedConfigs> {
    let mut reader = Reader::default();
    for path in paths.iter().map(AsRef::as_ref) {
        let before = reader.files.len();
        reader.read_path(path)?;
        let mut found = reader.files[before..].iter();
        if found.all(|(file, ..)| matches!(file, ConfigFile::Template)) {
            let message = format!("no configurations in {}", path.display());
            return Err(ConfigFilesError::NothingFound(message));
        }
    }
    let Reader {
        mut saved,
        mut files,
        positions,
        pages,
    } = reader;
    saved.findings.extend(pages.incomplete_lists());
    // The stream of a consumer can follow from the files of the streams.
    files.sort_by_key(|(file, ..)| matches!(file, ConfigFile::Consumer { .. }));
    for (file, path, item) in files {
        saved.add(&path, file).map_err(|error| item.locate(error))?;
    }
    for ((stream, name), consumer) in &mut saved.consumers {
        if let Some(positions) = positions.get(stream) {
            consumer.position = positions.consumers.get(name).copied();
            consumer.evidence = positions.evidence.clone();
        }
    }
    Ok(saved)
}

#[derive(Default)]
struct Reader {
    saved: SavedConfigs,
    files: Vec<(ConfigFile, PathBuf, Item)>,
    positions: Positions,
    pages: Pages,
}

fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    let own = path.extension().unwrap_or_default();
    extensions.iter().any(|one| own.eq_ignore_ascii_case(one))
}

fn is_config_file(path: &Path) -> bool {
    has_extension(path, &["json", "yaml", "yml"])
}

impl Reader {
    fn read_path(&mut self, path: &Path) -> Result<()> {
        let failed = || BackupError::io("reading", path);
        if !fs::metadata(path).map_err(failed())?.is_dir() {
            return match Content::of(path) {
                Content::Zeros => Err(invalid(
                    path,
                    "content",
                    &format!("it begins with zeros; {UNKNOWN_FORM}"),
                )),
                Content::Archive if !is_config_file(path) => self.read_backup(path),
                Content::Text | Content::Archive => self.read_file(path),
            };
        }
        let mut paths = BTreeSet::new();
        for entry in fs::read_dir(path).map_err(failed())? {
            paths.insert(entry.map_err(failed())?.path());
        }
        // A directory of configurations can also contain backups, which are then skipped.
        let is_account = AccountFiles::is_account(path)
            && (!paths.iter().any(|path| is_config_file(path))
                || AccountFiles::open(path).is_ok_and(|account| account.record.is_some()));
        if is_account || from_backup::is_stream_backup(path) {
            return self.read_backup(path);
        }
        if paths.remove(&path.join(POSITIONS_FILE)) {
            self.positions.extend(read_positions(path)?);
        }
        for path in paths {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if name.starts_with('.') {
                continue;
            }
            if is_config_file(&path) {
                self.read_file(&path)?;
            } else if name.starts_with("stream_") && has_extension(&path, &["tgz"]) {
                self.saved.data_files.push(path);
            } else {
                let note =
                    format!("skipped {name}, because its name does not end in .json or .yaml");
                self.saved.findings.add(topics::CONFIG_REMARK, note);
            }
        }
        Ok(())
    }

    fn read_file(&mut self, path: &Path) -> Result<()> {
        let text = file::read_text(path)?;
        let is_json = match is_config_file(path) {
            true => has_extension(path, &["json"]),
            false => text.trim_start().starts_with(['{', '[']),
        };
        let findings = &mut self.saved.findings;
        let files = if is_json {
            json::read(path, &text, &mut self.pages, findings)?
        } else if text.contains(nack::GROUP) {
            let resources = nack::convert(path, &nack::parse_yaml(path, &text)?, findings)?;
            Vec::from_iter(resources.into_iter().map(|file| (file, Item::default())))
        } else if !is_config_file(path) {
            return Err(invalid(path, "content", UNKNOWN_FORM));
        } else {
            let (path, group) = (path.display(), nack::GROUP);
            findings.add(
                topics::CONFIG_REMARK,
                format!("skipped {path}, because it has no resource of {group}"),
            );
            Vec::new()
        };
        for (file, item) in files {
            self.files.push((file, path.to_owned(), item));
        }
        Ok(())
    }

    fn read_backup(&mut self, path: &Path) -> Result<()> {
        let backup = from_backup::read(path)?;
        for (file, path) in backup.files {
            self.files.push((file, path, Item::default()));
        }
        self.saved.findings.extend(backup.findings);
        self.positions.extend(backup.positions);
        self.saved.data_files.extend(backup.streams);
        Ok(())
    }
}

impl SavedConfigs {
    /// Returns the names of the streams, and the configurations that create them.
    pub fn streams(&self) -> impl Iterator<Item = (&str, Map<String, Value>)> {
        let streams = self.streams.iter();
        streams.map(|(name, config)| (name.as_str(), config_to_create(config)))
    }

    /// Returns the consumers: the names of the stream and the consumer, and the configuration that creates it.
    pub fn consumers(&self) -> impl Iterator<Item = (&str, &str, Map<String, Value>)> {
        let consumers = self.consumers.iter();
        consumers.map(|((stream, name), one)| (&**stream, &**name, config_to_create(&one.config)))
    }

    fn add(&mut self, path: &Path, file: ConfigFile) -> Result<()> {
        let is_duplicate = match file {
            ConfigFile::Stream { name, config } => {
                self.feeders.add(&name, &config);
                self.streams.insert(name, config).is_some()
            }
            ConfigFile::Consumer {
                stream,
                name,
                config,
            } => {
                let stream = match stream {
                    Some(stream) => stream,
                    None => self.infer_stream(path, &name, &config)?,
                };
                let consumer = SavedConsumer {
                    config,
                    position: None,
                    evidence: Evidence::default(),
                };
                self.consumers.insert((stream, name), consumer).is_some()
            }
            ConfigFile::Template => {
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                self.findings.add(
                    topics::CONFIG_NOT_APPLIED,
                    format!("{name} is a stream template, which servers no longer support"),
                );
                false
            }
        };
        if is_duplicate {
            return Err(ConfigFilesError::InvalidFile {
                path: path.to_owned(),
                field: String::from("name"),
                reason: String::from("another file, item or resource has the same name"),
            });
        }
        Ok(())
    }

    /// Returns the only stream of the directory that can have the subjects of a consumer.
    fn infer_stream(&mut self, path: &Path, name: &str, consumer: &Config) -> Result<String> {
        let streams = Vec::from_iter(self.feeders.of(consumer));
        if let [stream] = streams[..] {
            let path = path.display();
            self.findings.add(topics::CONFIG_REMARK, format!(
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
    pub(crate) fn streams_in_order(&self) -> Vec<&String> {
        let groups = group_upstreams_first(self.streams.iter().collect(), |(name, config)| {
            (name.as_str(), config)
        });
        groups.into_iter().flatten().map(|(name, _)| name).collect()
    }
}
