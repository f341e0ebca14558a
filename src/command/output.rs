//! The output that the commands have in common.

use serde::Serialize;
use serde_json::Value;

use super::Failure;
use crate::cli::Output;
use crate::exit::Exit;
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

/// Reports what is missing from a backup. Returns the exit code.
pub(super) fn report_missing(missing: &[String]) -> Exit {
    for part in missing {
        ui::status(&format!("incomplete: {part}"));
    }
    if missing.is_empty() {
        Exit::Done
    } else {
        Exit::Incomplete
    }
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
