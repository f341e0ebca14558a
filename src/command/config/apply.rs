//! `config apply`: creates the streams and consumers of saved configurations.

use std::path::Path;

use serde_json::{Value, json};

use crate::cli::ConfigApply;
use crate::command::conclusion::Conclusion;
use crate::command::output::{start_output, with_sentences};
use crate::command::{Failure, Outcome, connect, exit_of_request};
use crate::exit::Exit;
use crate::report::{applied_configs_text, count_steps};
use crate::ui;
use lifeboat_config::internal::{
    Action, ApplySummary, ConfigFilesError, Plan, SavedConfigs, Step, apply, read,
};
use lifeboat_model::internal::finding::{Findings, Kind, topics};

pub(crate) async fn run(options: ConfigApply) -> Outcome {
    start_output(&options.output);
    // Invalid files are reported before anything is sent to a server.
    let mut saved = read(&options.directory)?;
    for (stream, mirror) in &options.mirrors {
        saved.move_consumers(stream, mirror)?;
    }
    // The remarks on the files can explain an error of the server.
    let allowances = options.allow.allowances();
    let mut remarks = saved.findings.clone();
    remarks.retain(|finding| finding.kind() == Kind::Information);
    Conclusion::new(&remarks, &allowances).report();
    let connection = connect::open(&options.connect).await?;
    let plan = if options.positions {
        Plan::at_positions(&connection, &saved).await?
    } else {
        Plan::make(&connection, &saved, options.update_streams).await?
    };
    let refusals = allowances.refusals(&plan.findings);
    if !refusals.is_empty() && !options.dry_run {
        return Err(ConfigFilesError::Conflict(refusals).into());
    }
    let summary = if options.dry_run {
        None
    } else {
        let on_done = |step: &Step| ui::status(&format!("done: {step}"));
        Some(apply(&connection, &plan, &on_done).await?)
    };
    let mut findings = saved.findings.clone();
    findings.retain(|finding| finding.kind() != Kind::Information);
    findings.extend(plan.findings.clone());
    findings.extend(summary.iter().flat_map(|summary| summary.findings.clone()));
    for path in &saved.data_files {
        let text = format!(
            "`config apply` does not restore the messages in {}; to restore them, run {}",
            path.display(),
            connection.restore_command(path)
        );
        findings.add(topics::CONFIG_REMARK, text);
    }
    let directory = &options.directory;
    Conclusion::new(&findings, &allowances).print(
        &options.output,
        || summary_json(directory, &saved, &plan, summary.as_ref(), &findings),
        || applied_configs_text(directory, &plan, summary.as_ref()),
    )
}

fn summary_json(
    directory: &Path,
    saved: &SavedConfigs,
    plan: &Plan,
    summary: Option<&ApplySummary>,
    findings: &Findings,
) -> Value {
    let result = json!({
        "directory": directory,
        "dry_run": summary.is_none(),
        "steps": plan.steps,
        "created": summary.map_or(0, |summary| summary.created),
        "updated": summary.map_or(0, |summary| summary.updated),
        "unchanged": count_steps(plan, |action| *action == Action::Unchanged),
        "rejected": findings.texts(Kind::Obstacle),
        "data_files": saved.data_files,
    });
    with_sentences(result, findings)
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
