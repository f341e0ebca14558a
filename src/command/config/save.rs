//! `config save`: saves the configurations of streams and consumers to a directory.

use std::sync::Arc;

use crate::cli::ConfigSave;
use crate::command::output::{print_result, report_missing, report_notes, start_output};
use crate::command::{Outcome, connect};
use crate::compat::backup_output::CONFIG_SAVE;
use crate::report::saved_configs_text;
use crate::ui::TransferProgress;
use lifeboat_archive::offline::mark_directory_of_drill;
use lifeboat_engine::config_files::{SaveOptions, save};

pub(crate) async fn run(options: ConfigSave) -> Outcome {
    let can_draw = start_output(&options.output);
    let connection = connect::open(&options.connect).await?;
    let save_options = SaveOptions {
        names: (&options.names).into(),
        data: options.data,
        positions: options.positions,
    };
    let progress = Arc::new(TransferProgress::new(can_draw));
    let directory = &options.directory;
    let summary = save(&connection, directory, &save_options, progress.clone()).await;
    progress.clear();
    let summary = summary?;
    if options.data && connection.is_to_drill().await {
        mark_directory_of_drill(directory)?;
    }
    let json = options.output.json.then(|| serde_json::to_value(&summary));
    let json = json.transpose()?.unwrap_or_default();
    print_result(
        options.output.json,
        || CONFIG_SAVE.add_to(json),
        || saved_configs_text(&summary),
    )?;
    report_notes(&summary.notes);
    Ok(report_missing(&summary.missing))
}
