//! The output that the commands have in common.

use lifeboat_model::internal::finding::{Findings, Kind};
use serde::Serialize;
use serde_json::Value;

use super::Failure;
use crate::cli::Output;
use crate::ui;

/// Enables JSON events if they are requested. Returns whether progress can be drawn.
pub(super) fn start_output(output: &Output) -> bool {
    if output.json {
        ui::enable_json_events();
    }
    ui::can_draw(output.no_progress)
}

pub(super) fn print_result<T: Serialize>(
    as_json: bool,
    json: impl FnOnce() -> T,
    text: impl FnOnce() -> String,
) -> Result<(), Failure> {
    let result = if as_json {
        serde_json::to_string_pretty(&json())?
    } else {
        text()
    };
    Ok(ui::print(&result)?)
}

pub(super) fn report_notes(notes: &[String]) {
    for note in notes {
        ui::status(&format!("note: {note}"));
    }
}

/// Adds the notes of a backup to the JSON object of a result.
pub(super) fn with_notes(mut result: Value, notes: &[String]) -> Value {
    result["notes"] = Value::from(notes);
    result
}

/// Adds the sentences of findings to the JSON object of a result, as `missing` and `notes`.
pub(super) fn with_sentences(mut result: Value, findings: &Findings) -> Value {
    result["missing"] = Value::from(findings.texts(Kind::Incomplete));
    let notes = [Kind::Information, Kind::Unchecked].map(|kind| findings.texts(kind));
    with_notes(result, &notes.concat())
}
