//! `lab status` and `lab list`

use std::time::Duration;

use lifeboat_wait::pause_for;

use super::control::status;
use crate::cli::LabName;
use crate::command::Outcome;
use crate::compat::drill_data::documents::lab_status_with_old_keys;
use crate::exit::Exit;
use crate::lab::RuntimeDir;
use crate::report::lab_text;
use crate::ui::{self, TerminalFrame};
use lifeboat_archive::model::count;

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
            ui::print(&lab_status_with_old_keys(&status)?.to_string())?;
        } else if json {
            ui::print(&format!("{:#}", lab_status_with_old_keys(&status)?))?;
        } else {
            ui::print(&lab_text(&status))?;
        }
        if !watch {
            return Ok(Exit::Done);
        }
        pause_for(if draw { DRAW_INTERVAL } else { PRINT_INTERVAL }).await;
    }
}

pub(crate) async fn list() -> Outcome {
    let names = RuntimeDir::running()?;
    if names.is_empty() {
        ui::status("no lab is running; start one with `lifeboat lab up`");
    }
    for name in names {
        let line = match status(&RuntimeDir::of(&name)?).await {
            Ok(status) => format!(
                "{name}  {} of nats-server {}, up for {:.0} s",
                count(status.seen.nodes.len() as u64, "node"),
                status.server,
                status.up_seconds
            ),
            Err(failure) => format!("{name}  {failure}"),
        };
        ui::print(&line)?;
    }
    Ok(Exit::Done)
}
