//! `cat`: prints the messages of a backup, or of a stream at a restore point.

use std::io::{self, Write as _};

use crate::cli::Cat;
use crate::command::offline::{read_store_keys, run_with_progress};
use crate::command::output::{report_missing, report_notes};
use crate::command::repo_source::Source;
use crate::command::{Outcome, interruption, selection};
use crate::{report, ui};
use lifeboat_archive::ArchiveError;
use lifeboat_archive::offline::{
    BackupFiles, OfflineError, ReadSummary, read_messages, read_notes,
};
use lifeboat_engine::backup::BackupError;

pub(crate) async fn run(options: Cat) -> Outcome {
    let filter = selection::filter(&options.selection)?;
    let keys = read_store_keys(&options.keys, None)?;
    let source = tokio::select! {
        source = Source::of_stream(&options.backup, &options.source) => source?,
        () = interruption() => return Err(BackupError::Interrupted.into()),
    };
    source.announce(false)?;
    let backup = source.path.clone();
    let notes = read_notes(&backup);
    // On a terminal, the progress bar would overwrite messages.
    let no_progress = options.no_progress || ui::output_is_terminal();
    let summary = run_with_progress("reading", no_progress, move |on_read| {
        let mut output = ui::output();
        let read = read_messages(
            &BackupFiles::open_with_keys(&backup, &keys)?,
            &filter,
            Some(&on_read),
            &mut |message| {
                let line = report::message_line(message)?;
                output.write_all(line.as_bytes())?;
                output.write_all(b"\n")
            },
        );
        let flushed = output.flush().map_err(|error| {
            OfflineError::from(ArchiveError::Io {
                what: String::from("writing a message"),
                source: error,
            })
        });
        match read.and_then(|summary| flushed.map(|()| summary)) {
            // Readers such as `head` stop early.
            Err(error) if is_closed_pipe(&error) => Ok(ReadSummary::default()),
            result => result,
        }
    })
    .await?;
    report_notes(&notes);
    Ok(source.exit(report_missing(&summary.missing)))
}

fn is_closed_pipe(error: &OfflineError) -> bool {
    matches!(error, OfflineError::Archive(ArchiveError::Io { source, .. })
        if source.kind() == io::ErrorKind::BrokenPipe)
}
