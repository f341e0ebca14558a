//! `republish`: publishes the messages of a backup that a running stream lacks.

use super::output::{print_result, report_missing, report_notes, start_output};
use super::repo_source::Source;
use super::{Outcome, connect, selection};
use crate::cli::Republish;
use crate::report::{republish_lacks, republish_notes, republish_text};
use crate::ui::TransferProgress;
use lifeboat_engine::backup::{RepublishOptions, republish};

pub(super) async fn run(arguments: Republish) -> Outcome {
    let can_draw = start_output(&arguments.output);
    let mut options = RepublishOptions::default();
    options.filter = selection::filter(&arguments.selection)?;
    options.stream = arguments.stream;
    options.is_forced = arguments.force;
    options.is_dry_run = arguments.dry_run;
    let connection = connect::open(&arguments.connect).await?;
    let source = Source::of_stream(&arguments.backup, &arguments.source).await?;
    source.announce(false)?;

    let progress = TransferProgress::new(can_draw);
    let summary = republish(&connection, &source.path, &options, &progress).await;
    progress.clear();
    let summary = summary?;
    print_result(
        arguments.output.json,
        || &summary,
        || republish_text(&summary, arguments.dry_run),
    )?;
    report_notes(&republish_notes(&summary));
    Ok(source.exit(report_missing(&republish_lacks(&summary))))
}
