//! `triage`: says what to do after a failure. With `--apply`, it does that.

pub(super) mod apply;
mod counter;
mod examine;
mod journal_file;
mod operator;
mod tasks;

use super::Outcome;
use super::output::print_result;
use crate::cli::Triage;
use crate::exit::Exit;
use crate::report::{Detail, brief_triage_text, triage_text};
use crate::ui;
use examine::{Knowledge, examine};
use lifeboat_engine::triage::Verdict;

pub(super) async fn run(arguments: Triage) -> Outcome {
    if arguments.json {
        ui::enable_json_events();
    }
    let result = examine(&arguments, Knowledge::of(&arguments)).await?;
    let is_brief =
        result.verdict == Verdict::Healthy && !arguments.details && ui::detail() == Detail::Brief;
    let text = if is_brief {
        brief_triage_text
    } else {
        triage_text
    };
    print_result(
        arguments.json,
        || &result,
        || ui::wrap_prose(&text(&result)),
    )?;
    Ok(match result.verdict {
        Verdict::Healthy => Exit::Done,
        Verdict::NeedsAction => Exit::Failed,
        Verdict::Undecided | _ => Exit::Inconclusive,
    })
}
