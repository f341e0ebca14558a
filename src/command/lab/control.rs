//! `lab`: steps, `next`, `history` and `down`.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::PathBuf;

use crate::cli::{LabName, LabStep};
use crate::command::drill::scenarios::{exit_of, print_runs};
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::history::StepResult;
use crate::lab::{Client, LabStatus, Request, Response, RuntimeDir};
use crate::ui;

pub(crate) async fn step(step: LabStep) -> Outcome {
    run_step(&step.lab, step.text).await
}

pub(crate) async fn next(lab: &LabName) -> Outcome {
    let status = status(&RuntimeDir::of(&lab.name)?).await?;
    match status.planned.into_iter().next() {
        Some(text) => run_step(lab, text).await,
        None => {
            let text =
                "no planned step is left; `lab up --scenario` starts with the steps of a scenario";
            Err(Failure::new(Exit::Usage, text))
        }
    }
}

async fn run_step(lab: &LabName, text: String) -> Outcome {
    ui::status(&text);
    let request = Request::Step { text };
    let mut client = Client::send(&RuntimeDir::of(&lab.name)?, &request).await?;
    loop {
        let response = client.receive().await?;
        let Response::StepEnded { result, seconds } = response else {
            ui::status(&format!("  {}", progress_text(response)?));
            continue;
        };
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

/// Prints the recorded scenario, or writes it to a new file.
pub(crate) async fn history(lab: &LabName, write: Option<PathBuf>) -> Outcome {
    let directory = RuntimeDir::of(&lab.name)?;
    let response = Client::request(&directory, &Request::History).await?;
    let Response::History { text, reason } = response else {
        return Err(unexpected(response));
    };
    if let Some(reason) = reason {
        ui::status(&format!("no drill can run it yet: {reason}"));
    }
    let Some(path) = write else {
        ui::print(text.trim_end())?;
        return Ok(Exit::Done);
    };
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

pub(crate) async fn down(lab: &LabName, discard: bool, json: bool) -> Outcome {
    let request = if discard {
        Request::Discard
    } else {
        Request::Down
    };
    let mut client = Client::send(&RuntimeDir::of(&lab.name)?, &request).await?;
    loop {
        let response = client.receive().await?;
        if let Response::Finished { run } = response {
            let runs = [*run];
            print_runs(&runs, json)?;
            return Ok(exit_of(&runs));
        }
        if discard && matches!(response, Response::Discarded) {
            ui::status("ended without a result");
            return Ok(Exit::Done);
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
