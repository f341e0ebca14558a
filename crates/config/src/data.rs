//! Saves the messages of a stream next to its configuration, as a gzipped block archive.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::Serialize;

use super::error::{ConfigFilesError, Result};
use super::file;
use lifeboat_archive::internal::offline::{
    BackupFiles, OfflineError, RewriteOptions, Staging, VerifyResult, convert, verify,
};
use lifeboat_archive::internal::{
    Archive, ArchiveFormat, BackupLayout, Level, ReadCallback, write_gzipped,
};
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::{
    BackupError, BackupOptions, BackupSummary, Progress, back_up_stream, run_blocking,
};

/// The saved data of a stream.
#[derive(Debug, Serialize)]
pub struct SavedData {
    /// The stream.
    pub stream: String,
    /// The name of the file.
    pub file: String,
    /// The number of messages.
    pub messages: u64,
    /// The size of the file in bytes.
    pub bytes: u64,
}

/// Saves a stream's data to a new file in `directory`. Temporary files are in a hidden directory next to `target`, the
/// directory that will contain the result. Also returns the summary of the backup that the file was created from.
pub(crate) async fn save_data(
    connection: &Connection,
    stream: &str,
    directory: &Path,
    target: &Path,
    progress: &Arc<dyn Progress>,
) -> Result<(SavedData, BackupSummary)> {
    let staging = Staging::create(target)?;
    let backup = staging.path().join("backup");
    let options = BackupOptions::default();
    let summary =
        back_up_stream(connection, stream, &backup, options, Arc::clone(progress)).await?;
    progress.phase("compressing", None);
    let cancellation = CancelOnDrop::default();
    let on_read = cancellation.on_read();
    let directory = directory.to_owned();
    // The closure owns the staging directory, so that it is removed when the thread has finished.
    let compress = move || {
        let data = compress(&staging, &summary, &directory, &on_read)?;
        Ok((data, summary))
    };
    run_blocking(compress).await?
}

/// Converts a backup to a gzipped block archive, and verifies the result.
fn compress(
    staging: &Staging,
    backup: &BackupSummary,
    directory: &Path,
    on_read: &ReadCallback,
) -> Result<SavedData> {
    let manifest = &backup.manifest;
    let stream = &manifest.stream;
    // A single file cannot contain the consumers and the index that a backup stores next to the archive of an
    // active stream. Converting the backup includes them in the archive.
    let converted = staging.path().join("tar");
    let options = RewriteOptions {
        format: ArchiveFormat::Block,
        rename: None,
        config: None,
        file_storage: false,
    };
    let files = BackupFiles::open(&backup.directory)?;
    convert(&files, &converted, &options, Some(on_read))?;
    let archive = BackupLayout::at(converted).archive(ArchiveFormat::Block);
    let archive = Archive::open(&archive).map_err(OfflineError::from)?;
    let name = file::data_file(stream);
    let path = &directory.join(&name);
    let file = file::create(path)?;
    let file = write_gzipped(&archive.with_read_callback(Some(on_read)), file)
        .map_err(OfflineError::from)?;
    let synced = file.sync_all().and_then(|()| file.metadata());
    let bytes = synced.map_err(BackupError::io("writing", path))?.len();
    let report = verify(&BackupFiles::open(path)?, Level::Content, Some(on_read))?;
    let messages = report.archive.map_or(0, |read| read.messages);
    if report.result != VerifyResult::Sound || messages != manifest.messages {
        let expected = manifest.messages;
        let defects = report.defects.kept().iter();
        return Err(ConfigFilesError::Offline(OfflineError::WrittenDiffers {
            difference: match defects.max_by_key(|defect| defect.severity) {
                Some(defect) => format!("the .tgz file of stream {stream}: {defect}"),
                None => format!(
                    "the .tgz file of stream {stream} contains {messages} of {expected} messages"
                ),
            },
        }));
    }
    Ok(SavedData {
        stream: stream.clone(),
        file: name,
        messages,
        bytes,
    })
}

/// Stops the work of another thread when the future that waits for it is dropped.
#[derive(Default)]
struct CancelOnDrop(Arc<AtomicBool>);

impl CancelOnDrop {
    /// Returns a callback that fails after the cancellation.
    fn on_read(&self) -> ReadCallback {
        let is_canceled = Arc::clone(&self.0);
        Arc::new(move |_| {
            if is_canceled.load(Ordering::Relaxed) {
                return Err(std::io::Error::other("interrupted"));
            }
            Ok(())
        })
    }
}

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
