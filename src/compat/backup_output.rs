//! The JSON keys of release 1b3dcf3 in the results and events of backups, restores, audits and configurations.
//!
//! A key that both releases have keeps its current value and shape.

use std::path::Path;

use serde_json::{Value, json};

use lifeboat_check::compat::keys::{self, Key, for_each_object};

/// The old keys of a JSON document.
pub(crate) struct OldKeys {
    keys: &'static [Key],
    /// The documents inside this one, with their paths.
    parts: &'static [(&'static str, &'static OldKeys)],
}

const MISSING: Key = Key::renamed("", "lacks", "missing");
const NOTES: Key = Key::renamed("", "remarks", "notes");
const RESULT: Key = Key::renamed("", "verdict", "result");
const FORMAT: Key = Key::renamed("", "form", "format").with_values(&[("tar", "block")]);
const COMPRESSION: Key = Key::renamed("", "packing", "compression");

const MANIFEST: OldKeys = OldKeys {
    keys: &[FORMAT, MISSING],
    parts: &[("converted_from", &OldKeys::flat(&[FORMAT]))],
};

const ACCOUNT_RECORD: OldKeys = OldKeys::flat(&[
    Key::renamed("", "format", "version"),
    Key::renamed("", "had", "counts_before"),
    Key::renamed("", "has", "counts_after"),
    Key::renamed("streams.*", "lacks", "missing"),
]);

const ARCHIVE_SUMMARY: OldKeys =
    OldKeys::flat(&[FORMAT, COMPRESSION, Key::renamed("", "figures", "stats")]);

pub(crate) const BACKUP_STREAM: OldKeys = OldKeys {
    keys: &[MISSING, NOTES],
    parts: &[("manifest", &MANIFEST)],
};

pub(crate) const BACKUP_ACCOUNT: OldKeys = OldKeys {
    keys: &[MISSING, Key::renamed("", "taken", "streams")],
    parts: &[("streams.*", &BACKUP_STREAM), ("record", &ACCOUNT_RECORD)],
};

pub(crate) const RESTORE_STREAM: OldKeys =
    OldKeys::flat(&[MISSING, NOTES, Key::renamed("", "old", "replaced_backup")]);

pub(crate) const RESTORE_ACCOUNT: OldKeys = OldKeys {
    keys: &[MISSING],
    parts: &[("restored.*", &RESTORE_STREAM)],
};

pub(crate) const STREAM_PLAN: OldKeys = OldKeys::flat(&[
    FORMAT,
    MISSING,
    NOTES,
    Key::renamed("", "rewritten", "rewrite_reason"),
]);

pub(crate) const ACCOUNT_PLAN: OldKeys = OldKeys {
    keys: &[MISSING, NOTES, Key::renamed("", "refused", "error")],
    parts: &[("streams.*", &STREAM_PLAN)],
};

pub(crate) const VERIFY_STREAM: OldKeys = OldKeys {
    keys: &[RESULT],
    parts: &[("read", &ARCHIVE_SUMMARY)],
};

pub(crate) const VERIFY_ACCOUNT: OldKeys = OldKeys {
    keys: &[RESULT],
    parts: &[("streams.*", &VERIFY_STREAM)],
};

pub(crate) const INFO_STREAM: OldKeys = OldKeys::flat(&[FORMAT, COMPRESSION]);

const INFO_ACCOUNT: OldKeys = OldKeys {
    keys: &[MISSING, Key::renamed("", "is_unfinished", "unfinished")],
    parts: &[("record", &ACCOUNT_RECORD)],
};

pub(crate) const CONVERT: OldKeys = OldKeys {
    keys: &[MISSING],
    parts: &[("manifest", &MANIFEST)],
};

pub(crate) const EXTRACT: OldKeys = OldKeys::flat(&[MISSING]);

pub(crate) const CONFIG_SAVE: OldKeys = OldKeys::flat(&[MISSING]);

pub(crate) const CONFIG_APPLY: OldKeys = OldKeys::flat(&[
    MISSING,
    Key::renamed("", "left", "unchanged"),
    Key::renamed("", "refused", "rejected"),
]);

pub(crate) const AUDIT: OldKeys =
    OldKeys::flat(&[Key::renamed("unchecked.*", "silent", "no_response")]);

/// The events about a finished stream.
pub(crate) const STREAM_EVENT: OldKeys =
    OldKeys::flat(&[MISSING, Key::renamed("", "came_back", "restored")]);

/// Pairs of an old and a current name of an event.
const EVENTS: [(&str, &str); 1] = [("rehearsed", "stream-tested")];

impl OldKeys {
    const fn flat(keys: &'static [Key]) -> Self {
        Self { keys, parts: &[] }
    }

    /// Returns a document with the old keys beside the current ones.
    pub(crate) fn add_to(&self, mut document: Value) -> Value {
        // Parts come first, so that their copies have the old keys too.
        for (path, part) in self.parts {
            for_each_object(&mut document, path, &mut |object| {
                if let Value::Object(both) = part.add_to(Value::Object(std::mem::take(object))) {
                    *object = both;
                }
            });
        }
        keys::add_old_keys(&mut document, self.keys);
        document
    }
}

/// Adds the old keys to the summary of an account's backup. One of them, the path, has no current key.
pub(crate) fn account_info(document: Value, path: &Path) -> Value {
    let mut document = INFO_ACCOUNT.add_to(document);
    document["path"] = json!(path.to_string_lossy());
    document
}

/// Returns the earlier name of an event that was renamed.
pub(crate) fn old_event(name: &str) -> Option<&'static str> {
    let mut events = EVENTS.into_iter();
    events.find_map(|(old, new)| (new == name).then_some(old))
}
