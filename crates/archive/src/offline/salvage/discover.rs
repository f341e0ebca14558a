//! Finds the streams in the paths that a user passes, and the account of each.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::super::error::{OfflineError, Result};
use super::super::store_in_use::check_unused;
use super::accounts::{Streams, by_account};
use super::options::SalvageOptions;
use super::report::SalvageReport;
use super::search::Search;
use super::source::Source;
use crate::ReadCallback;
use crate::offline::disk::staging::resumable_path;
use lifeboat_model::internal::finding::topics;

/// Returns the sources of each stream. The report gets what was not read.
pub(super) fn find_streams(
    options: &SalvageOptions,
    report: &mut SalvageReport,
    on_read: Option<&ReadCallback>,
) -> Result<Streams> {
    let mut search = Search::new(options);
    for path in &options.sources {
        check_exists(path)?;
        search.add_path(path)?;
    }
    let (mut sources, skipped) = search.finish()?;
    report.skipped = skipped;
    let mut seen = BTreeSet::new();
    sources.retain(|one| {
        let archive = one.backup.archive_path.file_name().map(ToOwned::to_owned);
        seen.insert((real_path(&one.path), archive))
    });
    for (rank, preferred) in options.preferred.iter().enumerate() {
        let inside = sources
            .iter_mut()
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
    report
        .findings
        .add_all(topics::DISK_IN_USE, describe_running_servers(&sources));
    let mut streams = by_account(
        sources,
        options.account.as_deref(),
        &mut report.findings,
        on_read,
    )?;
    streams.retain(|(_, name), _| options.names.matches(name));
    if streams.is_empty() {
        return Err(OfflineError::invalid(
            "the sources",
            "they have no stream of the selected account and names",
        ));
    }
    Ok(streams)
}

fn check_exists(path: &Path) -> Result<()> {
    // The search reports other errors.
    if path.try_exists().unwrap_or(true) {
        return Ok(());
    }
    let unfinished = resumable_path(path);
    let reason = format!(
        "it was interrupted; pass its hidden directory {}",
        unfinished.display()
    );
    Err(match unfinished.is_dir() {
        true => OfflineError::invalid(path.display(), &reason),
        false => OfflineError::NotFound {
            path: path.to_owned(),
        },
    })
}

fn describe_running_servers(sources: &[Source]) -> Vec<String> {
    let stores = sources.iter().filter(|one| one.is_store);
    let directories = stores.filter_map(|one| {
        let path = real_path(&one.path);
        let root = path
            .ancestors()
            .nth(3)
            .filter(|root| root.ends_with("jetstream"));
        root?.parent().map(Path::to_owned)
    });
    let in_use = BTreeSet::from_iter(directories)
        .into_iter()
        .filter_map(|data| {
            let Err(OfflineError::UnusableStore { reason, .. }) = check_unused(&data, true) else {
                return None;
            };
            Some(format!(
                "a running server can change {}, and has not written all of it: {reason}",
                data.display()
            ))
        });
    in_use.collect()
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
