//! `lab status` and `lab list`

use std::time::Duration;

use lifeboat_wait::pause_for;
use serde::Serialize;

use super::control::status;
use crate::cli::LabName;
use crate::command::Outcome;
use crate::command::output::print_result;
use crate::exit::Exit;
use crate::report::lab_text;
use crate::ui::{self, TerminalFrame};
use lifeboat_lab::internal::lab::RuntimeDir;
use lifeboat_model::internal::count;

const DRAW_INTERVAL: Duration = Duration::from_millis(500);
const PRINT_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) async fn run(lab: &LabName, watch: bool, json: bool) -> Outcome {
    let directory = RuntimeDir::of(&lab.name)?;
    let mut frame = TerminalFrame::new();
    let mut is_first = true;
    loop {
        let status = match status(&directory).await {
            Ok(status) => status,
            // The lab ended while it was watched.
            Err(failure) if !is_first => {
                ui::status(&failure.to_string());
                return Ok(Exit::Done);
            }
            Err(failure) => return Err(failure),
        };
        is_first = false;
        let draw = watch && !json && ui::output_is_terminal();
        if draw {
            frame.draw(&lab_text(&status));
        } else if json && watch {
            ui::print(&serde_json::to_value(&status)?.to_string())?;
        } else if json {
            ui::print(&format!("{:#}", serde_json::to_value(&status)?))?;
        } else {
            ui::print(&lab_text(&status))?;
        }
        if !watch {
            return Ok(Exit::Done);
        }
        pause_for(if draw { DRAW_INTERVAL } else { PRINT_INTERVAL }).await;
    }
}

/// A lab in `lab list`. It has no addresses or passwords.
#[derive(Serialize)]
struct ListedLab {
    name: String,
    #[serde(flatten)]
    state: ListedState,
}

#[derive(Serialize)]
#[serde(untagged)]
enum ListedState {
    Running {
        server: String,
        runtime: String,
        nodes: usize,
        up_seconds: f64,
    },
    Unknown {
        error: String,
    },
}

pub(crate) async fn list(json: bool) -> Outcome {
    let mut labs = Vec::new();
    for name in RuntimeDir::running()? {
        let state = match status(&RuntimeDir::of(&name)?).await {
            Ok(status) => ListedState::Running {
                server: status.server,
                runtime: status.runtime,
                nodes: status.seen.nodes.len(),
                up_seconds: status.up_seconds,
            },
            Err(failure) => ListedState::Unknown {
                error: failure.to_string(),
            },
        };
        labs.push(ListedLab { name, state });
    }
    if labs.is_empty() && !json {
        ui::status("no lab is running; start one with `lifeboat lab up`");
        return Ok(Exit::Done);
    }
    let text = || Vec::from_iter(labs.iter().map(list_line)).join("\n");
    print_result(json, || &labs, text)?;
    Ok(Exit::Done)
}

fn list_line(ListedLab { name, state }: &ListedLab) -> String {
    match state {
        ListedState::Running {
            server,
            nodes,
            up_seconds,
            ..
        } => {
            let nodes = count(*nodes as u64, "node");
            format!("{name}  {nodes} of nats-server {server}, up for {up_seconds:.0} s")
        }
        ListedState::Unknown { error } => format!("{name}  {error}"),
    }
}
