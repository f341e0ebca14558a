//! Syncs a large file while it is written, so that its final sync is short.

use std::fs::File;
use std::io::{self, Write};
use std::thread::{self, JoinHandle};

/// Number of written bytes after which the file is synced.
const SYNC_INTERVAL: usize = 32 << 20;

/// A file that a separate thread syncs repeatedly. Its writer has to flush it, and then to sync the rest.
pub struct SyncingFile<'a> {
    file: &'a File,
    unsynced_bytes: usize,
    syncing: Option<JoinHandle<io::Result<()>>>,
}

impl<'a> SyncingFile<'a> {
    pub fn new(file: &'a File) -> Self {
        Self {
            file,
            unsynced_bytes: 0,
            syncing: None,
        }
    }
}

impl Write for SyncingFile<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // If the previous sync is still running, the next one covers more.
        let is_idle = self.syncing.as_ref().is_none_or(JoinHandle::is_finished);
        if is_idle && self.unsynced_bytes >= SYNC_INTERVAL {
            self.flush()?;
            let file = self.file.try_clone()?;
            self.syncing = Some(thread::Builder::new().spawn(move || file.sync_data())?);
            self.unsynced_bytes = 0;
        }
        let count = self.file.write(bytes)?;
        self.unsynced_bytes += count;
        Ok(count)
    }

    /// Waits for the running sync. A later sync would not report its failure again.
    fn flush(&mut self) -> io::Result<()> {
        let ended = self.syncing.take().map_or(Ok(Ok(())), JoinHandle::join);
        ended.unwrap_or_else(|_| Err(io::Error::other("the sync thread panicked")))
    }
}
