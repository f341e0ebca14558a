//! Syncs files and directories, so that they survive a power failure. Nothing in a scratch directory is synced, because
//! the next run removes it anyway.

use std::fs::File;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use crate::offline::error::{OfflineError, Result};
use lifeboat_files::sync_file;

/// The number of threads that wait for the disk together. File systems combine their syncs.
const PARALLEL_SYNCS: usize = 16;

/// Syncs the entries of a directory.
pub(crate) fn sync_directory(path: &Path) -> Result<()> {
    File::open(path)
        .and_then(|directory| sync_file(&directory, path))
        .map_err(OfflineError::io("syncing", path))
}

/// Runs a write that waits for the disk for each item, several at a time.
pub(crate) fn write_together<T: Sync>(
    items: &[T],
    write: impl Fn(&T) -> Result<()> + Sync,
) -> Result<()> {
    let next = AtomicUsize::new(0);
    let write_remaining = || {
        while let Some(item) = items.get(next.fetch_add(1, Ordering::Relaxed)) {
            write(item)?;
        }
        Ok(())
    };
    thread::scope(|scope| {
        // If no thread can be started, this one writes everything.
        let start_helper = |_| thread::Builder::new().spawn_scoped(scope, write_remaining);
        let helpers = Vec::from_iter((1..PARALLEL_SYNCS.min(items.len())).flat_map(start_helper));
        write_remaining()?;
        let mut results = helpers.into_iter().map(thread::ScopedJoinHandle::join);
        results
            .try_for_each(|result| result.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_write_of_any_thread_is_reported() {
        let items = Vec::from_iter(0..100);
        for failing in [0, 17, 99] {
            let write = |item: &u32| match *item == failing {
                true => sync_directory(Path::new("/does/not/exist")),
                false => Ok(()),
            };
            assert!(write_together(&items, write).is_err(), "{failing}");
        }
    }
}
