//! Searches paths for stores and backups. What it can't read is named, and costs only itself.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::super::account::{AccountFiles, StreamRecord};
use super::super::backup_files::{BackupFiles, require_key};
use super::super::error::{OfflineError, Result};
use super::super::manifest::Manifest;
use super::super::packed::check_unpacked;
use super::options::SalvageOptions;
use super::source::{Source, with_name};
use crate::block_archive::has_encrypted_config;
use crate::files::LOST_AND_FOUND;
use crate::resync::is_medium_error;
use crate::{Archive, BackupLayout, DefectKind, RECEIVED_FILE, START_FILE, files, is_valid_name};

/// How deep a stream can be below a path, such as `mount/data/jetstream/ACCOUNT/streams/STREAM`.
const MAX_DEPTH: usize = 8;
/// Directories of servers with raft logs and unfinished restores, which look like streams.
const INTERNAL: [&str; 3] = ["_js_", "__snapshots__", ".snap-staging"];
/// The ends of the names of files that can contain streams.
const PACKED: [&str; 9] = [
    ".tar", ".tgz", ".tar.gz", ".tar.xz", ".tar.zst", ".tar.bz2", ".zip", ".7z", ".s2",
];

pub(super) struct Search<'a> {
    options: &'a SalvageOptions,
    found: Vec<Source>,
    skipped: Vec<OfflineError>,
    /// Whether a key has opened a stream.
    has_right_key: bool,
    wrong_key: Option<OfflineError>,
}

/// Accounts become directories.
pub(super) fn is_account_name(name: &str) -> bool {
    !name.is_empty() && !name.starts_with('.') && !name.contains(['/', '\0'])
}

impl<'a> Search<'a> {
    pub(super) fn new(options: &'a SalvageOptions) -> Self {
        Self {
            options,
            found: Vec::new(),
            skipped: Vec::new(),
            has_right_key: false,
            wrong_key: None,
        }
    }

    /// Searches a path that the user has passed.
    pub(super) fn add_path(&mut self, path: &Path) -> Result<()> {
        let (start, skipped) = (self.found.len(), self.skipped.len());
        let blocks = path.ancestors().take(2).find(|one| one.ends_with("msgs"));
        match blocks
            .and_then(Path::parent)
            .filter(|stream| files::has_stored_config(stream))
        {
            Some(stream) => self.skip(
                path,
                &format!("pass the directory of its stream, {}", stream.display()),
            ),
            None => self.search(path, 0)?,
        }
        let own = &self.found[start..];
        let is_opened =
            |source: &Source| source.archive.is_some() && has_encrypted_config(&source.path);
        let has_right_key = own.iter().any(is_opened);
        self.has_right_key |= has_right_key;
        // Beside a stream that the key opens, one that it does not open is damaged.
        if !has_right_key && own.iter().any(|one| one.unread.is_some()) {
            self.skip(
                path,
                "wrong key: it opens none of its streams; pass the key of this node too",
            );
        } else if own.is_empty() && self.skipped.len() == skipped {
            self.skip(path, "it contains no stream; pass a data directory, the directory of a stream, or a backup");
        }
        Ok(())
    }

    /// Returns the sources, and sentences about what was not read.
    pub(super) fn finish(mut self) -> Result<(Vec<Source>, Vec<String>)> {
        if let Some(error) = self.wrong_key.filter(|_| !self.has_right_key) {
            return Err(error);
        }
        if self.found.is_empty() && !self.skipped.is_empty() {
            return Err(self.skipped.swap_remove(0));
        }
        Ok((
            self.found,
            self.skipped.iter().map(ToString::to_string).collect(),
        ))
    }

    fn skip(&mut self, path: &Path, reason: &str) {
        self.skipped
            .push(OfflineError::invalid(path.display(), reason));
    }

    fn search(&mut self, path: &Path, depth: usize) -> Result<()> {
        match self.try_search(path, depth) {
            // The user has to pass a key.
            Err(error) if error.is_unsupported() => return Err(error),
            Err(OfflineError::Io { source, .. })
                if source.kind() == ErrorKind::PermissionDenied =>
            {
                self.skip(
                    path,
                    &format!("{source}; run the command as the server's user, or as root"),
                );
            }
            Err(OfflineError::Io { source, .. }) if is_medium_error(&source) => {
                let advice = "copy the disk with a tool such as ddrescue, and repair the copy";
                self.skip(path, &format!("{source}; {advice}"));
            }
            Err(error) => self.skipped.push(error),
            Ok(()) => {}
        }
        Ok(())
    }

    fn try_search(&mut self, path: &Path, depth: usize) -> Result<()> {
        let (account, name) = files::names_in_store(path);
        let layout = BackupLayout::at(path);
        if !path.is_dir()
            || !layout.formats().is_empty()
            || layout.metadata().is_file()
            || layout.manifest().is_file()
        {
            return add_backup(path, self.options, &mut self.found);
        }
        if path.join(RECEIVED_FILE).is_file() {
            return match add_backup(&path.join(RECEIVED_FILE), self.options, &mut self.found) {
                // The record of the account names the stream as missing.
                Err(OfflineError::InvalidArgument { .. })
                    if path.with_file_name(START_FILE).is_file() =>
                {
                    Ok(())
                }
                added => added,
            };
        }
        let entries =
            fs::read_dir(path).and_then(|all| all.map(|entry| Ok(entry?.path())).collect());
        let has_files = ["meta.inf", "meta.sum", "msgs"]
            .iter()
            .any(|file| path.join(file).exists());
        if has_files || (account.is_some() && is_valid_name(&name)) {
            return self.add_store(path, account, name);
        }
        if files::is_repository(path) {
            self.skip(path, "it is a repository; pass it as a source");
            return Ok(());
        }
        self.search_entries(
            path,
            &name,
            entries.map_err(OfflineError::io("reading", path))?,
            depth,
        )
    }

    fn search_entries(
        &mut self,
        path: &Path,
        name: &str,
        entries: BTreeSet<PathBuf>,
        depth: usize,
    ) -> Result<()> {
        let start = self.found.len();
        for entry in entries {
            let own = entry.file_name().unwrap_or_default().to_string_lossy();
            // Servers rename a stream before they delete it.
            let is_deleted = name == "streams" && own.starts_with('.');
            let is_system = own != LOST_AND_FOUND && files::is_system_entry(&entry);
            if is_deleted || (name != "streams" && (INTERNAL.contains(&&*own) || is_system)) {
                continue;
            }
            let (is_directory, before) = (entry.is_dir(), self.found.len());
            if is_directory && depth < MAX_DEPTH {
                self.search(&entry, depth + 1)?;
            } else if is_directory {
                self.skip(
                    &entry,
                    "it is more than eight levels deep; pass it as a source",
                );
            } else if PACKED.iter().any(|end| own.ends_with(end)) {
                self.skip(
                    &entry,
                    "files are not searched; unpack it, or pass an archive as a source",
                );
            }
            if name == LOST_AND_FOUND && self.found.len() == before {
                self.skip(
                    &entry,
                    "it may be a part of a stream; move it back, or remove it from the copy",
                );
            }
        }
        add_unsaved(path, start, &mut self.found);
        Ok(())
    }

    fn add_store(&mut self, path: &Path, account: Option<String>, stream: String) -> Result<()> {
        let options = self.options;
        let is_selected = |own: &String| {
            options.names.matches(&stream) && options.account.as_ref().is_none_or(|one| one == own)
        };
        let is_selected = account.as_ref().is_none_or(is_selected);
        let mut source = Source {
            path: path.to_owned(),
            is_store: true,
            stream,
            account,
            ..Source::default()
        };
        // The others need no key.
        if is_selected {
            match require_key(path, &options.keys) {
                Ok(()) => {
                    source.archive = Some(Archive::open(path)?.with_keys(&options.keys));
                    source = with_name(source, options)?;
                }
                Err(error) if !is_valid_name(&source.stream) => return Err(error),
                Err(error) => {
                    source.unread = Some(error.to_string());
                    self.wrong_key.get_or_insert(error);
                }
            }
        }
        self.found.push(source);
        Ok(())
    }
}

/// Adds the streams that the backup of an account should have, and whose directories are missing.
fn add_unsaved(path: &Path, start: usize, found: &mut Vec<Source>) {
    #[derive(Deserialize)]
    struct Start {
        streams: Vec<String>,
    }
    let has_backups =
        (found[start..].iter()).any(|one| !one.is_store && one.path.parent() == Some(path));
    let account = has_backups.then(|| AccountFiles::open(path).ok()).flatten();
    let unsaved = account
        .as_ref()
        .map(AccountFiles::unsaved_streams)
        .unwrap_or_default();
    let record = account.and_then(|account| account.record);
    let outcomes = record.into_iter().flat_map(|record| record.streams);
    let recorded = outcomes.filter(|(_, one)| {
        matches!(
            one,
            StreamRecord::Saved { .. } | StreamRecord::Failed { .. }
        )
    });
    let planned = lifeboat_files::read_json::<Start>(&path.join(START_FILE))
        .into_iter()
        .flat_map(|(start, _)| start.streams);
    for stream in recorded.map(|(name, _)| name).chain(planned).chain(unsaved) {
        if is_valid_name(&stream) && found[start..].iter().all(|one| one.stream != stream) {
            found.push(Source {
                path: path.join(&stream),
                stream,
                ..Source::default()
            });
        }
    }
}

fn add_backup(path: &Path, options: &SalvageOptions, found: &mut Vec<Source>) -> Result<()> {
    if path.is_file() {
        check_unpacked(path)?;
    }
    let backup = match BackupFiles::open(path) {
        // One flipped bit makes a manifest look like that of a later release.
        Err(error) if error.is_unsupported() => {
            let defects = vec![DefectKind::Metadata.at("the backup", error.to_string())];
            BackupFiles {
                defects,
                ..BackupFiles::default()
            }
        }
        backup => backup?,
    };
    let layout = BackupLayout::at(path);
    let mut archives: Vec<_> = layout
        .formats()
        .into_iter()
        .map(|format| Some(layout.archive(format)))
        .collect();
    if archives.is_empty() {
        archives.push(path.is_file().then(|| path.to_owned()));
    }
    let earlier = Manifest::read(&layout.manifest())
        .ok()
        .and_then(|manifest| manifest.salvage);
    let origin = backup.origin();
    let account = earlier
        .as_ref()
        .and_then(|earlier| earlier.account.clone())
        .or_else(|| origin.account.clone())
        .filter(|name| is_account_name(name));
    for file in archives {
        let archive = file.as_deref().map(Archive::open).transpose()?;
        let backup = BackupFiles {
            archive_path: file.unwrap_or_default(),
            ..backup.clone()
        };
        found.push(with_name(
            Source {
                path: path.to_owned(),
                archive,
                backup,
                earlier: earlier.clone(),
                account: account.clone(),
                origin: origin.clone(),
                ..Source::default()
            },
            options,
        )?);
    }
    Ok(())
}
