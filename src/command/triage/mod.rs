//! `triage`: says what to do after a failure. With `--apply`, it does that.

pub(super) mod apply;
mod consumer_repairs;
mod examine;
mod host;
mod journal_file;
mod operator;
mod restored_queues;
mod saved_backups;
mod saved_streams;
mod stream_repairs;
mod tasks;

use serde_json::json;

use super::Outcome;
use super::conclusion::Conclusion;
use super::output::print_result;
use crate::cli::Triage;
use crate::report::{Detail, brief_triage_text, triage_text};
use crate::ui;
use examine::{Knowledge, examine};
use lifeboat_triage::internal::Verdict;

pub(super) async fn run(arguments: Triage) -> Outcome {
    if arguments.json {
        ui::enable_json_events();
    }
    let result = examine(&arguments, Knowledge::of(&arguments)).await?;
    let detail = if arguments.details {
        Detail::Full
    } else {
        ui::detail()
    };
    let text = || {
        if result.verdict == Verdict::Healthy && detail == Detail::Brief {
            brief_triage_text(&result)
        } else {
            triage_text(&result, detail)
        }
    };
    let allowances = arguments.allow.allowances();
    let conclusion = Conclusion::new(&result.findings, &allowances);
    print_result(
        arguments.json,
        || conclusion.add_to(json!(result)),
        || ui::wrap_prose(&text()),
    )?;
    Ok(conclusion.exit())
}
