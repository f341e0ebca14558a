//! Notices a full disk on this machine. Servers without disk space stop JetStream, which says nothing about
//! the recovery that a drill examines.

use std::convert::Infallible;
use std::path::PathBuf;
use std::time::Duration;

use bytesize::ByteSize;
use lifeboat_wait::pause_for;

const INTERVAL: Duration = Duration::from_millis(250);
/// Less counts as full: the last blocks are of no use to a server.
const RESERVE: u64 = 4 << 20;

/// Returns why the drill has to end as soon as the disk of one of the directories is full.
pub(super) async fn watch(directories: &[PathBuf]) -> Result<Infallible, String> {
    loop {
        for directory in directories {
            // Directories that can't be examined fail elsewhere, with their own errors.
            let Ok(disk) = rustix::fs::statvfs(directory) else {
                continue;
            };
            let free = disk.f_bavail.saturating_mul(disk.f_frsize);
            // File systems in memory may have no size.
            if disk.f_blocks > 0 && free < RESERVE {
                return Err(format!(
                    "the disk is full: {} left in {}; free space there, or set TMPDIR and --artifacts to \
                     directories on another disk",
                    ByteSize(free),
                    directory.display()
                ));
            }
        }
        pause_for(INTERVAL).await;
    }
}
