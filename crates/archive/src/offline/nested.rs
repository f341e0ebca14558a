//! Searches a directory that is no backup for the backups below it, so that an error can name them.

use std::collections::VecDeque;
use std::fs;
use std::path::{Path, PathBuf};

use super::packed::is_snapshot;
use crate::files;

/// The levels below the directory that are searched, as for `host/2026/12/31/ORDERS`.
const MAX_DEPTH: usize = 5;
/// The path can be a whole file system.
const MAX_ENTRIES: usize = 10_000;

/// What lies below a directory, with the upper levels first.
#[derive(Default)]
pub(super) struct Nested {
    /// The backups of streams, accounts and systems, repositories, and snapshots that a script has saved under any name.
    pub(super) backups: Vec<PathBuf>,
    pub(super) other_files: Vec<PathBuf>,
}

impl Nested {
    /// `is_account` recognizes the backup of an account.
    pub(super) fn search(directory: &Path, is_account: fn(&Path) -> bool) -> Self {
        let mut nested = Self::default();
        let mut open = VecDeque::from([(directory.to_owned(), 1)]);
        let mut budget = MAX_ENTRIES;
        while let Some((directory, depth)) = open.pop_front() {
            let paths = list_finished(&directory, budget);
            budget -= paths.len();
            for path in paths {
                if path.is_file() {
                    nested.add_file(path);
                } else if is_backup(&path) || is_account(&path) {
                    nested.backups.push(path);
                } else if depth < MAX_DEPTH {
                    open.push_back((path, depth + 1));
                }
            }
        }
        nested
    }

    fn add_file(&mut self, path: PathBuf) {
        if lifeboat_files::open(&path).is_ok_and(is_snapshot) {
            self.backups.push(path);
        } else {
            self.other_files.push(path);
        }
    }
}

fn is_backup(directory: &Path) -> bool {
    files::has_stream(directory)
        || files::is_system_backup(directory)
        || files::is_repository(directory)
        || files::is_system_repository(directory)
}

fn list_finished(directory: &Path, limit: usize) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut paths: Vec<_> = entries
        .filter(|entry| {
            !entry
                .file_name()
                .to_string_lossy()
                .starts_with(lifeboat_files::PARTIAL_PREFIX)
        })
        .take(limit)
        .map(|entry| entry.path())
        .collect();
    paths.sort_unstable();
    paths
}
