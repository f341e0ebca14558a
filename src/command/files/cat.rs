//! `cat`: prints the messages of a backup, or of a stream at a restore point.

use std::io::{self, Write as _};

use super::findings;
use crate::cli::Cat;
use crate::command::conclusion::Conclusion;
use crate::command::offline::{read_store_keys, run_with_progress};
use crate::command::repo_source::Source;
use crate::command::{Outcome, interruption, selection};
use crate::{report, ui};
use lifeboat_archive::internal::ArchiveError;
use lifeboat_archive::internal::offline::{BackupFiles, OfflineError, ReadSummary, read_messages};
use lifeboat_engine::internal::backup::BackupError;

pub(crate) async fn run(options: Cat) -> Outcome {
    let filter = selection::filter(&options.selection)?;
    let keys = read_store_keys(&options.keys, None)?;
    let source = tokio::select! {
        source = Source::of_stream(&options.backup, &options.source) => source?,
        () = interruption() => return Err(BackupError::Interrupted.into()),
    };
    source.announce(false)?;
    let backup = source.path.clone();
    // On a terminal, the progress bar would overwrite messages.
    let no_progress = options.no_progress || ui::output_is_terminal();
    let (stream, summary) = run_with_progress("reading", no_progress, move |on_read| {
        let mut output = ui::output();
        let files = BackupFiles::open_with_keys(&backup, &keys)?;
        let read = read_messages(&files, &filter, Some(&on_read), &mut |message| {
            let line = report::message_line(message)?;
            output.write_all(line.as_bytes())?;
            output.write_all(b"\n")
        });
        let flushed = output.flush().map_err(|error| {
            OfflineError::from(ArchiveError::Io {
                what: String::from("writing a message"),
                source: error,
            })
        });
        let summary = match read.and_then(|summary| flushed.map(|()| summary)) {
            // Readers such as `head` stop early.
            Err(error) if is_closed_pipe(&error) => ReadSummary::default(),
            result => result?,
        };
        Ok((files.stream().map(str::to_owned), summary))
    })
    .await?;
    let findings = findings::of_backup(&source.path, stream.as_deref(), &summary.missing);
    Ok(source.exit(Conclusion::new(&findings, &options.allow.allowances()).report()))
}

fn is_closed_pipe(error: &OfflineError) -> bool {
    matches!(error, OfflineError::Archive(ArchiveError::Io { source, .. })
        if source.kind() == io::ErrorKind::BrokenPipe)
}
