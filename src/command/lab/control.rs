//! `lab`: steps, `next`, `history` and `down`.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use serde::Serialize;

use crate::checker::Run;
use crate::cli::{LabDown, LabName, LabStep, StepArgs};
use crate::command::drill::scenarios::{exit_of, print_runs};
use crate::command::paths::relative;
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::report::RunsReport;
use crate::ui;
use lifeboat_check::history::StepResult;
use lifeboat_lab::internal::lab::{Client, LabStatus, Request, Response, RuntimeDir, relocate};

/// What a step prints with `--json`.
#[derive(Serialize)]
struct StepOutput<'a> {
    step: &'a str,
    /// `done`, `failed` or `not-run`.
    result: &'static str,
    reason: Option<&'a str>,
    /// The nodes that the step has selected or added.
    nodes: &'a [String],
    seconds: f64,
}

pub(crate) async fn step(step: LabStep) -> Outcome {
    run_step(&step.options, &step.text).await
}

pub(crate) async fn next(options: &StepArgs) -> Outcome {
    let status = status(&RuntimeDir::of(&options.lab.name)?).await?;
    match status.planned.first() {
        Some(text) => run_step(options, text).await,
        None => {
            let text =
                "no planned step is left; `lab up --scenario` starts with the steps of a scenario";
            Err(Failure::new(Exit::Usage, text))
        }
    }
}

async fn run_step(options: &StepArgs, text: &str) -> Outcome {
    ui::status(text);
    let request = Request::Step {
        text: text.to_owned(),
    };
    let mut client = Client::send(&RuntimeDir::of(&options.lab.name)?, &request).await?;
    loop {
        let response = client.receive().await?;
        let Response::StepEnded {
            result,
            seconds,
            nodes,
        } = response
        else {
            ui::status(&format!("  {}", progress_text(response)?));
            continue;
        };
        if options.json {
            let (result, reason) = name_and_reason(&result);
            let output = StepOutput {
                step: text,
                result,
                reason,
                nodes: &nodes,
                seconds,
            };
            ui::print(&serde_json::to_string_pretty(&output)?)?;
        }
        return match result {
            StepResult::Done => {
                ui::status(&format!("  done in {seconds:.1} s"));
                Ok(Exit::Done)
            }
            StepResult::Failed { reason } => {
                Err(Failure::new(Exit::Failed, format!("failed: {reason}")))
            }
            StepResult::NotRun { reason } | StepResult::Withdrawn { reason } => {
                Err(Failure::new(Exit::Refused, format!("not run: {reason}")))
            }
        };
    }
}

fn name_and_reason(result: &StepResult) -> (&'static str, Option<&str>) {
    match result {
        StepResult::Done => ("done", None),
        StepResult::Failed { reason } => ("failed", Some(reason)),
        StepResult::NotRun { reason } | StepResult::Withdrawn { reason } => {
            ("not-run", Some(reason))
        }
    }
}

/// Prints the recorded scenario, or writes it to a new file.
pub(crate) async fn history(lab: &LabName, write: Option<PathBuf>) -> Outcome {
    let directory = RuntimeDir::of(&lab.name)?;
    let response = Client::request(&directory, &Request::History).await?;
    let Response::History {
        mut text,
        reason,
        scenario,
    } = response
    else {
        return Err(unexpected(response));
    };
    if let Some(reason) = reason {
        ui::status(&format!("no drill can run it yet: {reason}"));
    }
    let Some(path) = write else {
        ui::print(text.trim_end())?;
        return Ok(Exit::Done);
    };
    if let Some(origin) = scenario.and_then(|scenario| find_origin(&scenario, &path)) {
        text = relocate(&text, Path::new(&origin));
    }
    let written = File::create_new(&path).and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| {
        let path = path.display();
        if error.kind() == io::ErrorKind::AlreadyExists {
            let text = format!("{path} already exists; choose another file");
            return Failure::new(Exit::Refused, text);
        }
        Failure::new(Exit::Usage, format!("can't write {path}: {error}"))
    })?;
    ui::status(&format!("written to {}", path.display()));
    Ok(Exit::Done)
}

/// Returns the way from the directory of a copy to that of its scenario, unless they are the same.
fn find_origin(scenario: &Path, copy: &Path) -> Option<String> {
    let copy = std::path::absolute(copy).ok()?;
    let origin = relative(scenario.parent()?, copy.parent()?).ok();
    origin.filter(|origin| !origin.is_empty())
}

/// Ends one lab or all. A lab that can't be ended does not keep the others running.
pub(crate) async fn down(options: &LabDown) -> Outcome {
    let names = match options.all {
        true => RuntimeDir::running()?,
        false => vec![options.lab.name.clone()],
    };
    let (mut runs, mut last_failure) = (Vec::new(), None::<Failure>);
    for name in &names {
        if options.all {
            ui::status(&format!("ending lab `{name}`"));
        }
        match end_lab(name, options.discard).await {
            Ok(run) => runs.extend(run),
            Err(failure) => {
                if let Some(earlier) = last_failure.replace(failure) {
                    ui::report_error(&*earlier.error, earlier.exit);
                }
            }
        }
    }
    if names.is_empty() {
        ui::status("no lab is running");
    }
    if !runs.is_empty() || (names.is_empty() && options.json) {
        print_runs(RunsReport::of(&runs), options.json)?;
    }
    match last_failure {
        Some(failure) => Err(failure),
        None if runs.is_empty() => Ok(Exit::Done),
        None => Ok(exit_of(&runs)),
    }
}

/// Returns the run, unless it was discarded.
async fn end_lab(name: &str, discard: bool) -> Result<Option<Run>, Failure> {
    let request = if discard {
        Request::Discard
    } else {
        Request::Down
    };
    let mut client = Client::send(&RuntimeDir::of(name)?, &request).await?;
    loop {
        let response = client.receive().await?;
        if let Response::Finished { run } = response {
            return Ok(Some(*run));
        }
        if discard && matches!(response, Response::Discarded) {
            ui::status("ended without a result");
            return Ok(None);
        }
        ui::status(&progress_text(response)?);
    }
}

pub(crate) async fn status(directory: &RuntimeDir) -> Result<LabStatus, Failure> {
    let response = Client::request(directory, &Request::Status).await?;
    let Response::Status { status } = response else {
        return Err(unexpected(response));
    };
    Ok(*status)
}

/// The text of a response that reports progress.
pub(crate) fn progress_text(response: Response) -> Result<String, Failure> {
    let (Response::Stage { text } | Response::Note { text }) = response else {
        return Err(unexpected(response));
    };
    Ok(text)
}

/// The error of a response that does not fit the request.
fn unexpected(response: Response) -> Failure {
    match response {
        Response::Rejected {
            reason,
            is_invalid: true,
        } => Failure::new(Exit::Usage, reason),
        Response::Rejected { reason, .. } => Failure::new(Exit::Refused, reason),
        Response::Discarded | Response::Finished { .. } => {
            Failure::new(Exit::Refused, "another command ended the lab")
        }
        Response::Stage { .. }
        | Response::Note { .. }
        | Response::StepEnded { .. }
        | Response::Status { .. }
        | Response::History { .. } => {
            Failure::new(Exit::Unexpected, "the lab sent an unexpected response")
        }
    }
}
