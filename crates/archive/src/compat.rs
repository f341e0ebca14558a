//! The layouts of release 1b3dcf3, as tables. No other module of this crate contains an old key. `remarks` reads the
//! sentences that releases up to 0.2.0 have stored.
//!
//! That release also wrote version 1, but under the key `format`. Each function converts a file to the current
//! layout, and leaves a file in the current layout unchanged.

mod remarks;

use std::path::Path;

use serde_json::{Map, Value};

use crate::files;
pub use remarks::{upgrade_lists, upgrade_system_record};

/// Pairs of an old and a current name.
type Names = &'static [(&'static str, &'static str)];

/// `format` is renamed before `form` takes its name.
const MANIFEST_KEYS: Names = &[
    ("format", "version"),
    ("form", "format"),
    ("lacks", "missing"),
];
const SOURCE_ARCHIVE_KEYS: Names = &[("form", "format")];
const ARCHIVE_FORMATS: Names = &[("tar", "block")];

const ACCOUNT_KEYS: Names = &[
    ("format", "version"),
    ("had", "counts_before"),
    ("has", "counts_after"),
];
const STREAM_RECORD_KEYS: Names = &[("lacks", "missing")];
const OUTCOMES: Names = &[("made", "created-later")];

const CONSUMER_KEYS: Names = &[("why", "reason")];
const SAVE_REASONS: Names = &[
    ("left-out", "not-in-archive"),
    ("rolled-back", "reset-to-ack-floor"),
];
/// The archive contains such a consumer, ahead of the messages. A restore resets it to the end of the stream.
const SAVED_LATER: &str = "ahead";

/// Describes a consumer as missing although it is in the file beside the archive, from which a restore creates it.
const SAVED_BESIDE: &str = " was left out of the archive; it was saved beside it, at ";

/// The backup of one stream was written to a directory with this prefix and six random characters.
const STAGING_PREFIX: &str = ".lifeboat-partial-";
const STAGING_SUFFIX_LENGTH: usize = 6;

/// Converts `lifeboat.json`.
pub(crate) fn upgrade_manifest(document: &mut Value) {
    upgrade_first_manifest(document);
    upgrade_lists(document);
}

fn upgrade_first_manifest(document: &mut Value) {
    let Some(manifest) = old_layout(document) else {
        return;
    };
    rename(manifest, MANIFEST_KEYS);
    translate(manifest, "format", ARCHIVE_FORMATS);
    remove_saved_consumers(manifest);
    if let Some(Value::Object(source)) = manifest.get_mut("converted_from") {
        rename(source, SOURCE_ARCHIVE_KEYS);
        translate(source, "format", ARCHIVE_FORMATS);
        source.entry("sealed").or_insert(Value::Bool(false));
    }
    for (key, default) in [
        ("missing_consumers", Value::Array(Vec::new())),
        ("without_consumers", Value::Bool(false)),
        ("method", Value::from("snapshot")),
    ] {
        manifest.entry(key).or_insert(default);
    }
}

/// Converts `lifeboat-account.json`.
pub(crate) fn upgrade_account_record(document: &mut Value) {
    upgrade_first_account_record(document);
    upgrade_lists(document);
    if let Some(Value::Object(streams)) = document.get_mut("streams") {
        streams.values_mut().for_each(upgrade_lists);
    }
}

fn upgrade_first_account_record(document: &mut Value) {
    let Some(record) = old_layout(document) else {
        return;
    };
    rename(record, ACCOUNT_KEYS);
    let Some(Value::Object(streams)) = record.get_mut("streams") else {
        return;
    };
    for stream in streams.values_mut().filter_map(Value::as_object_mut) {
        rename(stream, STREAM_RECORD_KEYS);
        translate(stream, "outcome", OUTCOMES);
        remove_saved_consumers(stream);
    }
}

/// Converts `lifeboat-consumers.json`.
pub(crate) fn upgrade_consumers(document: &mut Value) {
    let Value::Array(consumers) = document else {
        return;
    };
    for consumer in consumers.iter_mut().filter_map(Value::as_object_mut) {
        rename(consumer, CONSUMER_KEYS);
        translate(consumer, "reason", SAVE_REASONS);
    }
    consumers.retain(|consumer| consumer["reason"] != SAVED_LATER);
}

/// Whether an entry of an account's backup is the unfinished backup of one stream. An unfinished backup of an
/// account can have the same name, but it contains directories.
pub(crate) fn is_abandoned_staging(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let suffix = name.strip_prefix(STAGING_PREFIX);
    suffix.is_some_and(|suffix| suffix.len() == STAGING_SUFFIX_LENGTH)
        && files::list(path).is_ok_and(|entries| !entries.iter().any(|entry| entry.path().is_dir()))
}

fn old_layout(document: &mut Value) -> Option<&mut Map<String, Value>> {
    let is_old = document.get("version").is_none() && document["format"].is_number();
    document.as_object_mut().filter(|_| is_old)
}

fn rename(object: &mut Map<String, Value>, keys: Names) {
    for (old, new) in keys {
        if let Some(value) = object.shift_remove(*old) {
            object.entry(*new).or_insert(value);
        }
    }
}

fn translate(object: &mut Map<String, Value>, key: &str, values: Names) {
    if let Some(value) = object.get_mut(key)
        && let Some((_, new)) = values.iter().find(|(old, _)| value == old)
    {
        *value = Value::from(*new);
    }
}

fn remove_saved_consumers(object: &mut Map<String, Value>) {
    if let Some(Value::Array(missing)) = object.get_mut("missing") {
        missing.retain(|part| {
            !part
                .as_str()
                .is_some_and(|text| text.contains(SAVED_BESIDE))
        });
    }
}
