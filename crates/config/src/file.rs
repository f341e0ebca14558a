//! Reads and writes configuration files.
//!
//! Each file has the configuration of a stream or a consumer as the server's API takes it, so `nats stream add --config` and
//! `nats consumer add --config` accept it, too. The output of `nats stream info --json`, and the files of `nats backup` until
//! 2022, can be read as well. Those have a checksum, and the configuration as base64.

use std::fs::{File, OpenOptions};
use std::io::{ErrorKind, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;
use serde_json::{Map, Value};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::error::{ConfigFilesError, Result};
use lifeboat_archive::internal::is_valid_name;
use lifeboat_archive::internal::offline::sha256;
use lifeboat_engine::internal::backup::BackupError;
use lifeboat_model::internal::decode_text;

/// Only the owner may read the files, because they reveal subjects and accounts.
const FILE_MODE: u32 = 0o600;

#[derive(Debug)]
pub(crate) enum ConfigFile {
    Stream {
        name: String,
        config: Map<String, Value>,
    },
    Consumer {
        /// `None` if neither the file nor its name states the stream.
        stream: Option<String>,
        name: String,
        config: Map<String, Value>,
    },
    /// A stream template. Servers supported them until 2.10.
    Template,
}

pub(crate) fn stream_file(stream: &str) -> String {
    format!("stream_{stream}.json")
}

pub(crate) fn consumer_file(stream: &str, consumer: &str) -> String {
    format!("stream_{stream}_consumer_{consumer}.json")
}

pub(crate) fn data_file(stream: &str) -> String {
    format!("stream_{stream}.tgz")
}

/// Creates a file. Fails if it exists.
pub(crate) fn create(path: &Path) -> Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true).mode(FILE_MODE);
    let file = options.open(path);
    Ok(file.map_err(BackupError::io("creating", path))?)
}

/// Writes a configuration, or the positions of consumers.
pub(crate) fn write(path: &Path, content: &impl Serialize) -> Result<()> {
    let mut file = create(path)?;
    let written = serde_json::to_writer_pretty(&file, content).map_err(std::io::Error::from);
    let written = written.and_then(|()| writeln!(file).and_then(|()| file.sync_all()));
    Ok(written.map_err(BackupError::io("writing", path))?)
}

/// Reads definitions. Their parsed form takes many times their size, so files have the same limit as pipes.
pub(crate) fn read_text(path: &Path) -> Result<String> {
    let content = match lifeboat_files::open(path).and_then(lifeboat_files::read_settings_from) {
        Err(error) if error.kind() == ErrorKind::FileTooLarge => {
            return Err(invalid(
                path,
                "content",
                &format!("{error}, or split the file"),
            ));
        }
        content => content.map_err(BackupError::io("reading", path))?,
    };
    decode_text(&content).map_err(|reason| invalid(path, "content", reason))
}

/// What the beginning of a file looks like.
pub(crate) enum Content {
    Text,
    /// A file that was allocated and never written. A reader of tar files would skip gigabytes of them.
    Zeros,
    Archive,
}

impl Content {
    pub(crate) fn of(path: &Path) -> Self {
        const HEAD_BYTES: u64 = 4096;
        const UTF_16_MARKS: [&[u8]; 2] = [b"\xff\xfe", b"\xfe\xff"];
        let mut head = Vec::new();
        let read = lifeboat_files::open(path)
            .and_then(|file| file.take(HEAD_BYTES).read_to_end(&mut head));
        let is_utf_16 = UTF_16_MARKS.iter().any(|mark| head.starts_with(mark));
        let is_binary = |byte: &u8| byte.is_ascii_control() && !byte.is_ascii_whitespace();
        if read.is_ok() && (is_utf_16 || !head.iter().any(is_binary)) {
            Self::Text
        } else if read.is_ok() && head.iter().all(|byte| *byte == 0) {
            Self::Zeros
        } else {
            Self::Archive
        }
    }
}

pub(crate) fn invalid(path: &Path, field: &str, reason: &str) -> ConfigFilesError {
    ConfigFilesError::InvalidFile {
        path: path.to_owned(),
        field: field.to_owned(),
        reason: reason.to_owned(),
    }
}

/// Returns the name of a stream or a consumer, or what is wrong with it.
pub(crate) fn valid_name(name: Option<&str>) -> std::result::Result<String, String> {
    match name {
        Some(name) if is_valid_name(name) => Ok(name.to_owned()),
        Some(name) => Err(format!(
            "{:?} is not a valid name; use 1 to 255 bytes without spaces, `.`, `*`, `>`, `/` and `\\`",
            &name[..name.floor_char_boundary(80)]
        )),
        None => Err(String::from("missing, or not a valid name")),
    }
}

fn text_of<'a>(record: &'a Map<String, Value>, field: &str) -> Option<&'a str> {
    record.get(field).and_then(Value::as_str)
}

/// Reads the configuration of a stream or consumer.
pub(crate) fn from_record(path: &Path, mut record: Map<String, Value>) -> Result<ConfigFile> {
    if record.contains_key("checksum") {
        return read_with_checksum(path, &record);
    }
    let stream = text_of(&record, "stream_name").map(str::to_owned);
    record.shift_remove("stream_name");
    let config = match record.remove("config") {
        Some(Value::Object(config)) => config,
        Some(_) | None => record,
    };
    let name_in = |field: &str| {
        valid_name(text_of(&config, field)).map_err(|reason| invalid(path, field, &reason))
    };
    let mut consumer_fields = ["durable_name", "ack_policy", "deliver_policy"].into_iter();
    if !consumer_fields.any(|field| config.contains_key(field)) {
        let name = name_in("name")?;
        return Ok(ConfigFile::Stream { name, config });
    }
    let name = name_in("durable_name")?;
    let stream = stream.or_else(|| stream_of_consumer_file(path, &name));
    if stream.as_ref().is_some_and(|stream| !is_valid_name(stream)) {
        return Err(invalid(path, "stream_name", "not a valid name"));
    }
    Ok(ConfigFile::Consumer {
        stream,
        name,
        config,
    })
}

/// The stream in the name of a consumer's file.
fn stream_of_consumer_file(path: &Path, consumer: &str) -> Option<String> {
    let name = path.file_stem()?.to_str()?.strip_prefix("stream_")?;
    let stream = name.strip_suffix(&format!("_consumer_{consumer}"))?;
    Some(stream.to_owned())
}

/// Reads a file of `nats backup` and verifies its checksum. The configuration of a consumer is
/// `{"name":…,"stream":…,"config":…}` (`jsm.go`, before 2022).
fn read_with_checksum(path: &Path, record: &Map<String, Value>) -> Result<ConfigFile> {
    let invalid = |field: &str, reason: &str| invalid(path, field, reason);
    let text_of = |field: &str| {
        text_of(record, field).ok_or_else(|| invalid(field, "missing, or not a string"))
    };
    let (kind, expected) = (text_of("type")?, text_of("checksum")?);
    if OffsetDateTime::parse(text_of("time")?, &Rfc3339).is_err() {
        return Err(invalid("time", "not an RFC 3339 time"));
    }
    let configuration = STANDARD
        .decode(text_of("configuration")?)
        .map_err(|error| invalid("configuration", &format!("not base64: {error}")))?;
    let actual = sha256(&configuration);
    if !actual.eq_ignore_ascii_case(expected) {
        return Err(ConfigFilesError::Checksum {
            path: path.to_owned(),
            expected: expected.to_owned(),
            actual,
        });
    }
    let inner: Map<String, Value> = serde_json::from_slice(&configuration)
        .map_err(|error| invalid("configuration", &format!("not a JSON object: {error}")))?;
    let name_at = |field: &str| {
        let name = valid_name(inner.get(field).and_then(Value::as_str));
        name.map_err(|reason| invalid(&format!("configuration.{field}"), &reason))
    };
    match kind {
        "stream" => Ok(ConfigFile::Stream {
            name: name_at("name")?,
            config: inner,
        }),
        "consumer" => {
            let (stream, name) = (name_at("stream")?, name_at("name")?);
            let Some(Value::Object(config)) = inner.get("config") else {
                return Err(invalid("configuration.config", "missing, or not an object"));
            };
            if config.get("durable_name").and_then(Value::as_str) != Some(&*name) {
                let field = "configuration.config.durable_name";
                return Err(invalid(field, "missing, or not the consumer's name"));
            }
            let config = config.clone();
            Ok(ConfigFile::Consumer {
                stream: Some(stream),
                name,
                config,
            })
        }
        "stream_template" => Ok(ConfigFile::Template),
        _ => Err(invalid("type", "neither stream nor consumer")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn record(kind: &str, configuration: &Value) -> Value {
        let text = configuration.to_string();
        json!({
            "type": kind,
            "time": "2026-11-25T08:00:00Z",
            "configuration": STANDARD.encode(&text),
            "checksum": sha256(text.as_bytes()),
        })
    }

    fn read(path: &Path) -> Result<ConfigFile> {
        from_record(path, serde_json::from_str(&read_text(path)?).unwrap())
    }

    fn read_record(record: &Value) -> Result<ConfigFile> {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("stream_X.json");
        std::fs::write(&path, record.to_string()).unwrap();
        read(&path)
    }

    #[test]
    fn reads_written_configurations() {
        let directory = tempfile::tempdir().unwrap();
        let config = json!({ "name": "A", "description": "größe" });
        let path = directory.path().join(stream_file("A"));
        write(&path, &config).unwrap();
        let ConfigFile::Stream { name, config: read } = read(&path).unwrap() else {
            panic!("not a stream");
        };
        assert_eq!((name, Value::Object(read)), (String::from("A"), config));
        assert!(write(&path, &json!({})).is_err());
        let path = directory.path().join(consumer_file("A_B", "C"));
        write(&path, &json!({ "durable_name": "C" })).unwrap();
        let ConfigFile::Consumer { stream, name, .. } = self::read(&path).unwrap() else {
            panic!("not a consumer");
        };
        assert_eq!((stream.as_deref(), &*name), (Some("A_B"), "C"));
    }

    #[test]
    fn errors_contain_the_invalid_field() {
        let config = json!({ "durable_name": "C" });
        let valid = json!({ "stream": "S", "name": "C", "config": config });
        assert!(read_record(&record("consumer", &valid)).is_ok());
        let edited = |field: &str, value: Value| {
            let mut record = record("consumer", &valid);
            record[field] = value;
            record
        };
        let inner = |field: &str, value: Value| {
            let mut edited = valid.clone();
            edited[field] = value;
            record("consumer", &edited)
        };
        for (record, field) in [
            (edited("type", json!("kv")), "type"),
            (edited("time", json!("today")), "time"),
            (edited("checksum", json!(1)), "checksum"),
            (edited("configuration", json!("?")), "configuration"),
            (inner("stream", json!("a.b")), "configuration.stream"),
            (inner("name", json!("../x")), "configuration.name"),
            (inner("config", json!(1)), "configuration.config"),
            (
                inner("name", json!("D")),
                "configuration.config.durable_name",
            ),
        ] {
            let error = read_record(&record).unwrap_err().to_string();
            assert!(error.contains(&format!(": {field}: ")), "{field}: {error}");
        }
        let changed = edited("checksum", json!("00"));
        assert!(matches!(
            read_record(&changed),
            Err(ConfigFilesError::Checksum { .. })
        ));
    }
}
