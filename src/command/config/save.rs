//! `config save`: saves the configurations of streams and consumers to a directory.

use std::sync::Arc;

use crate::cli::ConfigSave;
use crate::command::conclusion::Conclusion;
use crate::command::output::{start_output, with_sentences};
use crate::command::{Outcome, connect};
use crate::report::saved_configs_text;
use crate::ui::TransferProgress;
use lifeboat_archive::internal::offline::mark_directory_of_drill;
use lifeboat_config::internal::{SaveOptions, save};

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
    let json = serde_json::to_value(&summary)?;
    Conclusion::new(&summary.findings, &options.allow.allowances()).print(
        &options.output,
        || with_sentences(json, &summary.findings),
        || saved_configs_text(&summary),
    )
}
