//! Finds the streams in the paths that a user passes, and the account of each.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::super::account::{AccountFiles, StreamRecord};
use super::super::backup_files::{BackupFiles, require_key};
use super::super::error::{OfflineError, Result};
use super::super::manifest::ManifestFile;
use super::super::packed::check_unpacked;
use super::super::staging::resumable_path;
use super::options::SalvageOptions;
use super::source::{Source, with_name};
use crate::resync::is_medium_error;
use crate::{Archive, BackupLayout, DefectKind, RECEIVED_FILE, START_FILE, files, is_valid_name};

/// How deep a stream can be below a path, such as `mount/data/jetstream/ACCOUNT/streams/STREAM`.
const MAX_DEPTH: usize = 8;
/// The account of backups that belong to no account of a store. Backups do not record theirs.
pub(super) const UNKNOWN_ACCOUNT: &str = "default";
/// Directories of servers with raft logs and unfinished restores, which look like streams.
const INTERNAL: [&str; 3] = ["_js_", "__snapshots__", ".snap-staging"];

/// The sources of each stream, by account and name.
pub(super) type Streams = BTreeMap<(String, String), Vec<Source>>;

pub(super) fn find_streams(options: &SalvageOptions) -> Result<Streams> {
    let (mut groups, mut seen) = (Vec::new(), BTreeSet::new());
    for path in &options.sources {
        let mut found = Vec::new();
        if !path
            .try_exists()
            .map_err(OfflineError::io("opening", path))?
        {
            let unfinished = resumable_path(path);
            let reason = format!(
                "it was interrupted; pass its hidden directory {}",
                unfinished.display()
            );
            return Err(match unfinished.is_dir() {
                true => OfflineError::invalid(path.display(), &reason),
                false => OfflineError::NotFound { path: path.clone() },
            });
        }
        find_below(path, 0, options, &mut found)?;
        if found.is_empty() {
            let reason = "it contains no stream; pass a data directory, the directory of a stream, or a backup";
            return Err(OfflineError::invalid(path.display(), reason));
        }
        found.retain(|one| {
            seen.insert((
                real_path(&one.path),
                one.backup.archive_path.file_name().map(ToOwned::to_owned),
            ))
        });
        groups.push(found);
    }
    for (rank, preferred) in options.preferred.iter().enumerate() {
        let inside = groups
            .iter_mut()
            .flatten()
            .filter(|one| real_path(&one.path).starts_with(real_path(preferred)));
        if inside
            .map(|source| *source.rank.get_or_insert(rank))
            .count()
            == 0
        {
            let what = format!("--prefer {}", preferred.display());
            return Err(OfflineError::invalid(what, "it is not one of the sources"));
        }
    }
    let mut streams = by_account(groups, options.account.as_deref())?;
    streams.retain(|(_, name), _| options.names.matches(name));
    if streams.is_empty() {
        return Err(OfflineError::invalid(
            "the sources",
            "they have no stream of the selected account and names",
        ));
    }
    Ok(streams)
}

/// Accounts become directories.
pub(super) fn is_account_name(name: &str) -> bool {
    !name.is_empty() && !name.starts_with('.') && !name.contains(['/', '\0'])
}

pub(super) fn real_path(path: &Path) -> PathBuf {
    let absolute = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let mut existing = absolute
        .ancestors()
        .filter_map(|part| Some((part.canonicalize().ok()?, absolute.strip_prefix(part).ok()?)));
    existing.next().map_or_else(
        || absolute.clone(),
        |(real, rest)| real.components().chain(rest.components()).collect(),
    )
}

/// Adds each group of backups to the account of which the stores have most of its streams.
fn by_account(groups: Vec<Vec<Source>>, selected: Option<&str>) -> Result<Streams> {
    let stored = groups
        .iter()
        .flatten()
        .filter_map(|one| Some((one.account.clone()?, one.stream.clone())));
    let stored: BTreeSet<_> = stored.collect();
    let mut streams = Streams::new();
    for group in groups {
        let mut votes: BTreeMap<&str, usize> = BTreeMap::new();
        let unassigned: BTreeSet<_> = group
            .iter()
            .filter(|one| one.account.is_none())
            .map(|one| &one.stream)
            .collect();
        for (account, _) in stored.iter().filter(|(_, name)| unassigned.contains(name)) {
            *votes.entry(account).or_default() += 1;
        }
        let most = votes.values().copied().max();
        votes.retain(|_, count| Some(*count) == most);
        let accounts: Vec<_> = votes.into_keys().collect();
        let assumed = match (selected, &accounts[..]) {
            (Some(account), _) | (None, &[account]) => account,
            (None, []) => UNKNOWN_ACCOUNT,
            (None, _) => {
                let reason = format!(
                    "its backups can belong to the accounts {}; select one with --account",
                    accounts.join(" and ")
                );
                return Err(OfflineError::invalid(
                    group[0].path.parent().unwrap_or(&group[0].path).display(),
                    &reason,
                ));
            }
        };
        for source in group {
            let account = source.account.as_deref().unwrap_or(assumed).to_owned();
            if selected.is_none_or(|selected| selected == account) {
                streams
                    .entry((account, source.stream.clone()))
                    .or_default()
                    .push(source);
            }
        }
    }
    Ok(streams)
}

fn find_below(
    path: &Path,
    depth: usize,
    options: &SalvageOptions,
    found: &mut Vec<Source>,
) -> Result<()> {
    let (account, name) = files::names_in_store(path);
    let layout = BackupLayout::at(path);
    if !path.is_dir()
        || !layout.formats().is_empty()
        || layout.metadata().is_file()
        || layout.manifest().is_file()
    {
        return add_backup(path, options, found);
    }
    if path.join(RECEIVED_FILE).is_file() {
        return match add_backup(&path.join(RECEIVED_FILE), options, found) {
            // The record of the account names the stream as missing.
            Err(OfflineError::InvalidArgument { .. })
                if path.with_file_name(START_FILE).is_file() =>
            {
                Ok(())
            }
            added => added,
        };
    }
    let has_files = ["meta.inf", "meta.sum", "msgs"]
        .iter()
        .any(|file| path.join(file).exists());
    if has_files || (account.is_some() && is_valid_name(&name)) {
        let is_selected = |own: &String| {
            options.names.matches(&name) && options.account.as_ref().is_none_or(|one| one == own)
        };
        if !account.as_ref().is_none_or(is_selected) {
            // It needs no key.
            found.push(Source {
                path: path.to_owned(),
                stream: name,
                account,
                ..Source::default()
            });
            return Ok(());
        }
        require_key(path, &options.keys)?;
        let archive = Some(Archive::open(path)?.with_keys(&options.keys));
        let source = Source {
            path: path.to_owned(),
            archive,
            is_store: true,
            account,
            ..Source::default()
        };
        found.push(with_name(source, options)?);
        return Ok(());
    }
    let start = found.len();
    let entries = match fs::read_dir(path) {
        Err(error) if is_medium_error(&error) => {
            let reason =
                format!("{error}; copy the disk with a tool such as ddrescue, and repair the copy");
            return Err(OfflineError::invalid(path.display(), &reason));
        }
        entries => entries.map_err(OfflineError::io("reading", path))?,
    };
    let entries: std::io::Result<BTreeSet<_>> = entries.map(|entry| Ok(entry?.path())).collect();
    for entry in entries.map_err(OfflineError::io("reading", path))? {
        let own = entry.file_name().unwrap_or_default().to_string_lossy();
        // Servers rename a stream before they delete it.
        let is_deleted = name == "streams" && own.starts_with('.');
        let is_internal =
            name != "streams" && (INTERNAL.contains(&&*own) || files::is_system_entry(&entry));
        if depth < MAX_DEPTH && entry.is_dir() && !is_deleted && !is_internal {
            find_below(&entry, depth + 1, options, found)?;
        }
    }
    add_unsaved(path, start, found);
    Ok(())
}

/// Adds the streams that the backup of an account should have, and whose directories are missing.
fn add_unsaved(path: &Path, start: usize, found: &mut Vec<Source>) {
    #[derive(Deserialize)]
    struct Start {
        streams: Vec<String>,
    }
    let has_backups =
        (found[start..].iter()).any(|one| !one.is_store && one.path.parent() == Some(path));
    let record = has_backups
        .then(|| AccountFiles::open(path).ok()?.record)
        .flatten();
    let outcomes = record.into_iter().flat_map(|record| record.streams);
    let recorded = outcomes.filter(|(_, one)| {
        matches!(
            one,
            StreamRecord::Saved { .. } | StreamRecord::Failed { .. }
        )
    });
    let planned = files::read_json::<Start>(&path.join(START_FILE))
        .into_iter()
        .flat_map(|(start, _)| start.streams);
    let account = found[start..]
        .iter()
        .find_map(|one| one.earlier.as_ref()?.account.clone())
        .filter(|_| has_backups);
    for stream in recorded.map(|(name, _)| name).chain(planned) {
        if is_valid_name(&stream) && found[start..].iter().all(|one| one.stream != stream) {
            found.push(Source {
                path: path.join(&stream),
                stream,
                account: account.clone(),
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
    let earlier = ManifestFile::read(&layout.manifest())
        .ok()
        .and_then(|file| file.salvage);
    let account = earlier
        .as_ref()
        .and_then(|earlier| earlier.account.clone())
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
                ..Source::default()
            },
            options,
        )?);
    }
    Ok(())
}
