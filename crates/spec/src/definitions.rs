//! `definitions`: streams and consumers from the user's files.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::value::SeqAccessDeserializer;
use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value, json};

use super::at::{At, Result};
use lifeboat_archive::internal::offline::BackupFiles;
use lifeboat_archive::internal::{files, is_valid_name};
use lifeboat_config::internal::read_all;
use lifeboat_model::internal::Digest;
use lifeboat_model::internal::finding::Kind;

/// The copy of the definitions in the artifacts of a run. The scenario there uses it instead of its paths.
pub const DEFINITIONS_COPY: &str = "scenario-definitions.json";

/// A path, or a list of paths.
#[derive(Debug, Clone)]
pub struct Paths(Vec<String>);

/// The streams and consumers of the user's files.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Definitions {
    pub streams: BTreeMap<String, DefinedStream>,
    /// What the files lack, such as consumers that a backup could not save.
    pub missing: Vec<String>,
    /// Skipped files, and fields that needed an interpretation.
    #[serde(skip)]
    pub notes: Vec<String>,
    /// The backups with which streams start. Artifacts do not contain them.
    #[serde(skip)]
    pub backups: BTreeMap<String, PathBuf>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DefinedStream {
    pub config: Map<String, Value>,
    pub consumers: BTreeMap<String, Map<String, Value>>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_data: bool,
}

impl Definitions {
    /// Reads the definitions of a scenario file.
    pub fn read(
        paths: &At<Paths>,
        with_data: bool,
        scenario: &Path,
        directory: &Path,
    ) -> Result<Self> {
        // Artifacts can come from another person, whose paths mean nothing here.
        let is_in_artifacts = scenario.ends_with("scenario.toml")
            && [DEFINITIONS_COPY, "history.jsonl"]
                .iter()
                .any(|name| directory.join(name).exists());
        let read = match is_in_artifacts {
            true => Self::read_copy(directory),
            false => Self::read_files(paths, with_data, directory),
        };
        read.map_err(|reason| paths.error(format!("definitions: {reason}")))
    }

    fn read_copy(directory: &Path) -> Result<Self, String> {
        let failed = |error: &dyn fmt::Display| format!("{DEFINITIONS_COPY} of this run: {error}");
        let path = files::resolve_inside(directory, DEFINITIONS_COPY);
        let content = path.and_then(|path| lifeboat_files::read(&path));
        let content = content.map_err(|error| failed(&error))?;
        let copy: Self = serde_json::from_slice(&content).map_err(|error| failed(&error))?;
        let consumers = copy.streams.values().flat_map(|one| one.consumers.keys());
        if !(copy.streams.keys().chain(consumers)).all(|name| is_valid_name(name)) {
            return Err(failed(&"a stream or consumer has an invalid name"));
        }
        Ok(copy)
    }

    fn read_files(paths: &Paths, with_data: bool, directory: &Path) -> Result<Self, String> {
        if paths.0.is_empty() || paths.0.iter().any(String::is_empty) {
            return Err(String::from("expected a path, such as \"streams/\""));
        }
        let paths: Vec<_> = paths.0.iter().map(|path| directory.join(path)).collect();
        let saved = read_all(&paths).map_err(|error| error.to_string())?;
        let streams = saved.streams().map(|(name, config)| {
            let consumers = BTreeMap::new();
            (
                name.to_owned(),
                DefinedStream {
                    config,
                    consumers,
                    has_data: false,
                },
            )
        });
        let mut streams: BTreeMap<_, _> = streams.collect();
        for (stream, name, config) in saved.consumers() {
            let Some(defined) = streams.get_mut(stream) else {
                return Err(format!(
                    "consumer {name} belongs to stream {stream}, which no file defines; add its file"
                ));
            };
            // Servers create these for mirrors and sources.
            let is_set = |field: &&str| config.get(*field) == Some(&Value::Bool(true));
            if !["direct", "sourcing"].iter().any(is_set) {
                defined.consumers.insert(name.to_owned(), config);
            }
        }
        let mut all = Self {
            streams,
            notes: saved.findings.texts(Kind::Information),
            missing: saved.findings.texts(Kind::Incomplete),
            backups: BTreeMap::new(),
        };
        for path in saved.data_files {
            match with_data {
                true => all.add_backup(path)?,
                false => all.notes.push(format!(
                    "the messages in {} are not used without `with_data = true`",
                    path.display()
                )),
            }
        }
        if with_data && all.backups.is_empty() {
            return Err(String::from(
                "`with_data` needs a backup, and the files have only configurations",
            ));
        }
        Ok(all)
    }

    fn add_backup(&mut self, path: PathBuf) -> Result<(), String> {
        let backup = BackupFiles::open(&path).map_err(|error| error.to_string())?;
        let defined = (backup.stream()).and_then(|name| Some((name, self.streams.get_mut(name)?)));
        let Some((name, defined)) = defined else {
            let path = path.display();
            return Err(format!(
                "`with_data` needs a backup with a backup.json; create one from {path} with `lifeboat convert`"
            ));
        };
        defined.has_data = true;
        self.backups.insert(name.to_owned(), path);
        Ok(())
    }

    /// The digest of the streams and consumers. The names and the layout of the files do not change it.
    pub fn digest(&self) -> Digest {
        let mut streams = json!(self.streams);
        streams.sort_all_objects();
        Digest::of(streams.to_string().as_bytes())
    }
}

impl<'de> Deserialize<'de> for Paths {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct OneOrMore;

        impl<'de> Visitor<'de> for OneOrMore {
            type Value = Paths;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a path, or a list of paths")
            }

            fn visit_str<E>(self, path: &str) -> Result<Paths, E> {
                Ok(Paths(vec![path.to_owned()]))
            }

            fn visit_seq<A: SeqAccess<'de>>(self, paths: A) -> Result<Paths, A::Error> {
                Vec::deserialize(SeqAccessDeserializer::new(paths)).map(Paths)
            }
        }

        deserializer.deserialize_any(OneOrMore)
    }
}

impl JsonSchema for Paths {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        Cow::Borrowed("Paths")
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let path = json!({ "type": "string", "title": "path" });
        json_schema!({ "anyOf": [path, { "type": "array", "items": path }] })
    }
}
