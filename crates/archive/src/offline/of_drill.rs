//! Finds the streams of a backup that come from the cluster of a drill.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::BackupFiles;
use crate::MANIFEST_FILE;

/// The backup of a system has the directories of accounts, which have those of streams.
const MAX_DEPTH: u32 = 2;

/// Marks a directory whose archives have no manifests.
const MARK_FILE: &str = ".lifeboat-drill";

/// Records that the archives in a directory come from a drill.
pub fn mark_directory_of_drill(directory: &Path) -> io::Result<()> {
    fs::write(directory.join(MARK_FILE), "")
}

/// Returns the first such stream in the backup of a stream, an account or a system. It skips what it can't read.
pub fn find_backup_of_drill(path: &Path) -> Option<PathBuf> {
    if path.is_file() {
        let is_marked = path.with_file_name(MARK_FILE).is_file();
        return (is_marked || is_of_drill(path)).then(|| path.to_owned());
    }
    search(path, MAX_DEPTH)
}

fn search(directory: &Path, depth: u32) -> Option<PathBuf> {
    if directory.join(MANIFEST_FILE).is_file() {
        return is_of_drill(directory).then(|| directory.to_owned());
    }
    let depth = depth.checked_sub(1)?;
    let mut entries = fs::read_dir(directory).ok()?.flatten();
    entries.find_map(|entry| search(&entry.path(), depth))
}

fn is_of_drill(path: &Path) -> bool {
    BackupFiles::open(path).is_ok_and(|files| files.origin().is_drill)
}
