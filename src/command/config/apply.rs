//! `config apply`: creates the streams and consumers of saved configurations.

use std::path::Path;

use serde_json::{Value, json};

use crate::cli::ConfigApply;
use crate::command::output::{print_result, report_missing, report_notes, start_output};
use crate::command::{Failure, Outcome, connect, exit_of_request};
use crate::compat::backup_output::CONFIG_APPLY;
use crate::exit::Exit;
use crate::report::{applied_configs_text, count_steps};
use crate::ui;
use lifeboat_engine::config_files::{
    Action, ApplySummary, ConfigFilesError, Plan, SavedConfigs, Step, apply, read,
};

pub(crate) async fn run(options: ConfigApply) -> Outcome {
    start_output(&options.output);
    // Invalid files are reported before anything is sent to a server.
    let mut saved = read(&options.directory)?;
    for (stream, mirror) in &options.mirrors {
        saved.move_consumers(stream, mirror)?;
    }
    report_notes(&saved.notes);
    let connection = connect::open(&options.connect).await?;
    let plan = if options.positions {
        Plan::at_positions(&connection, &saved).await?
    } else {
        Plan::make(&connection, &saved, options.update_streams).await?
    };
    let summary = if options.dry_run {
        None
    } else {
        let on_done = |step: &Step| ui::status(&format!("done: {step}"));
        Some(apply(&connection, &plan, &on_done).await?)
    };
    let directory = &options.directory;
    print_result(
        options.output.json,
        || CONFIG_APPLY.add_to(summary_json(directory, &saved, &plan, summary.as_ref())),
        || applied_configs_text(directory, &plan, summary.as_ref()),
    )?;
    for path in &saved.data_files {
        ui::status(&format!(
            "note: `config apply` does not restore the messages in {}; to restore them, run {}",
            path.display(),
            connection.restore_command(path)
        ));
    }
    let summary = summary.unwrap_or_default();
    let exit = report_missing(&[saved.missing, plan.missing, summary.missing].concat());
    for update in &summary.rejected {
        ui::status(&format!("rejected: {update}"));
    }
    Ok(if summary.rejected.is_empty() {
        exit
    } else {
        Exit::Refused
    })
}

fn summary_json(
    directory: &Path,
    saved: &SavedConfigs,
    plan: &Plan,
    summary: Option<&ApplySummary>,
) -> Value {
    let not_applied = summary.map_or(&[][..], |summary| &summary.missing);
    let missing = [&saved.missing, &plan.missing, not_applied].concat();
    json!({
        "directory": directory,
        "dry_run": summary.is_none(),
        "steps": plan.steps,
        "created": summary.map_or(0, |summary| summary.created),
        "updated": summary.map_or(0, |summary| summary.updated),
        "unchanged": count_steps(plan, |action| *action == Action::Unchanged),
        "rejected": summary.map_or(&[][..], |summary| &summary.rejected),
        "missing": missing,
        "data_files": saved.data_files,
    })
}

impl From<ConfigFilesError> for Failure {
    fn from(error: ConfigFilesError) -> Self {
        let exit = match error {
            ConfigFilesError::Offline(error) => return Self::from(error),
            ConfigFilesError::Backup(error) => return Self::from(error),
            ConfigFilesError::InvalidFile { .. } | ConfigFilesError::NothingFound { .. } => {
                Exit::Usage
            }
            ConfigFilesError::Checksum { .. } => Exit::Damaged,
            ConfigFilesError::Conflict { .. } => Exit::Refused,
            ConfigFilesError::PartiallyApplied { ref source, .. } => exit_of_request(source),
        };
        Self::new(exit, error)
    }
}
