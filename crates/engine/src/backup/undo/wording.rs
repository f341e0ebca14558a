//! Refusals, and lists in sentences.

use std::fmt::Display;

use serde_json::{Map, Value};

use crate::backup::error::{BackupError, Result};
use lifeboat_model::internal::effects::StreamModel;
use lifeboat_model::internal::{Change, list_first};

/// The most items that a sentence names.
const MAX_NAMED: usize = 10;

pub fn refusal(stream: &str, reason: impl Display) -> BackupError {
    BackupError::NotRestorable {
        stream: stream.to_owned(),
        reasons: reason.to_string(),
    }
}

/// Returns the model of a stream, or refuses a stream with a setting that can remove messages in an unknown way.
pub fn model_of(stream: &str, config: &Map<String, Value>) -> Result<StreamModel> {
    StreamModel::of(config).map_err(|unknown| {
        let reason = format_args!("{unknown}, so old messages could push out current ones");
        refusal(stream, reason)
    })
}

/// Joins the first items, and counts the others.
pub(crate) fn first_of(items: Vec<String>) -> String {
    list_first(MAX_NAMED, items)
}

/// Lists settings with their live and their saved values.
pub fn describe_changes(changes: &[Change]) -> String {
    let value = |value: &Value| {
        if value.is_null() {
            String::from("the default")
        } else {
            value.to_string()
        }
    };
    let describe = |change: &Change| {
        format!(
            "{} {} (saved: {})",
            change.field,
            value(&change.old),
            value(&change.new)
        )
    };
    first_of(changes.iter().map(describe).collect())
}
