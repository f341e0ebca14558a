//! Finds the backups that the steps of a recovery have made.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::relatives::mirrored_stream;
use super::request::SavedSource;
use super::result::SourceKind;
use crate::backup::restore::replace::path_next_to;
use lifeboat_archive::internal::MANIFEST_FILE;
use lifeboat_archive::internal::model::parse_time_ns;
use lifeboat_archive::internal::offline::{BackupFiles, REPLACED_INFIX};

/// A directory can have those of accounts, which have those of streams.
const MAX_DEPTH: u32 = 2;

/// The replaced streams, salvages and backups of a recovery, oldest first.
#[derive(Debug, Default)]
pub struct SavedStreams(Vec<SavedStream>);

#[derive(Debug)]
struct SavedStream {
    directory: PathBuf,
    account: Option<String>,
    name: String,
    /// The stream whose messages it has unchanged.
    upstream: Option<String>,
    is_replaced: bool,
    taken_at_ns: Option<i64>,
}

impl SavedStreams {
    /// A restore saves the replaced stream beside its backup, or in the current directory. The `outputs` are those of other steps.
    pub fn find(backups: &[PathBuf], outputs: &[PathBuf], began_ns: i64) -> Self {
        let beside = backups.iter().filter_map(|backup| {
            let sibling = path_next_to(backup, "");
            sibling.parent().map(Path::to_owned)
        });
        let places: BTreeSet<_> = beside.chain([PathBuf::from(".")]).collect();
        let mut replaced = Self::default();
        for directory in places.iter().flat_map(|place| entries_of(place)) {
            let name = directory.file_name().unwrap_or_default();
            if name.to_string_lossy().contains(REPLACED_INFIX) {
                replaced.search(&directory, MAX_DEPTH);
            }
        }
        let mut all = replaced;
        all.0.retain(|saved| saved.taken_at_ns >= Some(began_ns));

        for output in outputs {
            all.search(output, MAX_DEPTH);
        }
        all.0
            .sort_by_key(|saved| (saved.taken_at_ns, saved.directory.clone()));
        all.0
            .dedup_by(|saved, other| saved.directory == other.directory);
        all
    }

    fn search(&mut self, directory: &Path, depth: u32) {
        if directory.join(MANIFEST_FILE).is_file() {
            self.0.extend(SavedStream::read(directory));
        } else if let Some(depth) = depth.checked_sub(1) {
            entries_of(directory).for_each(|entry| self.search(&entry, depth));
        }
    }

    /// Returns the directories of the streams that restores have replaced.
    pub fn replaced(&self) -> Vec<PathBuf> {
        let replaced = self.0.iter().filter(|saved| saved.is_replaced);
        replaced.map(|saved| saved.directory.clone()).collect()
    }

    /// Returns the backups of a stream, and those of its mirrors.
    pub fn of<'a>(
        &'a self,
        account: &'a str,
        stream: &'a str,
    ) -> impl Iterator<Item = SavedSource> {
        let own = (self.0.iter()).filter(move |saved| saved.account.as_deref() == Some(account));
        own.filter_map(move |saved| {
            let kind = if saved.upstream.as_deref() == Some(stream) {
                SourceKind::Mirror(saved.name.clone())
            } else if saved.name != stream {
                return None;
            } else if saved.is_replaced {
                SourceKind::Replaced
            } else {
                SourceKind::Salvage
            };
            Some(SavedSource {
                kind,
                directory: saved.directory.clone(),
            })
        })
    }
}

impl SavedStream {
    fn read(directory: &Path) -> Option<Self> {
        let directory = std::path::absolute(directory).ok()?;
        let files = BackupFiles::open(&directory).ok()?;
        let manifest = files.manifest.as_ref()?;
        // A salvage names the account only by its directory.
        let parent = directory.parent().and_then(Path::file_name);
        let parent = parent.map(|name| name.to_string_lossy().into_owned());
        Some(Self {
            account: files.origin().account.or(parent),
            name: manifest.stream.clone(),
            upstream: files.config().and_then(mirrored_stream).map(str::to_owned),
            is_replaced: manifest.replaced,
            taken_at_ns: parse_time_ns(&manifest.taken_at),
            directory,
        })
    }
}

fn entries_of(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = std::fs::read_dir(directory).into_iter().flatten();
    entries.flatten().map(|entry| entry.path())
}
