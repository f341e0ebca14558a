//! Plans the restore of the streams that are missing or empty, and keeps the others.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use futures_util::future::BoxFuture;
use glob::Pattern;

use super::account_plan::AccountPlan;
use super::existing::existing_content::{ExistingContent, SavedContent, describe_kept};
use super::existing::recreated_queue::find_unfinished_jobs;
use super::plan_account::{begin_plan, plan_account};
use super::target_account::TargetAccount;
use crate::backup::error::Result;
use crate::backup::options::AccountRestoreOptions;
use crate::backup::restore_marker::has_marker;
use lifeboat_archive::internal::offline::BackupFiles;
use lifeboat_client::internal::{Connection, StreamInfo};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::finding::{Findings, topics};
use lifeboat_model::internal::{count, upstreams};

pub(crate) const NO_LONGER_EMPTY: &str = "it is no longer empty; stop its publishers";

/// What happens to a stream that has messages, and only copies other streams, of which one is restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SurvivingCopies {
    /// It can have the only copy of newer messages.
    Keep,
    Replace,
}

/// Like [`plan_account`], for only the lost streams. The options have to allow a replacement.
pub fn plan_lost_streams<'a>(
    connection: &'a Connection,
    directory: &'a Path,
    options: &'a AccountRestoreOptions,
    copies: SurvivingCopies,
) -> BoxFuture<'a, Result<AccountPlan>> {
    Box::pin(async move {
        let (mut plan, backups) = begin_plan(directory, &options.names)?;
        let target = TargetAccount::fetch(connection).await?;
        let mut selection = Selection::of(&target, &backups);
        if copies == SurvivingCopies::Replace {
            selection.add_copies(&backups);
        }

        if selection.kept.len() < backups.len() {
            let mut options = options.clone();
            let patterns = selection
                .kept
                .keys()
                .flat_map(|name| Pattern::new(&Pattern::escape(name)));
            options.names.exclude.extend(patterns);
            plan = plan_account(connection, directory, &options).await?;
        }

        // The plan has looked at the streams again.
        let filled = plan.streams().filter(|stream| {
            stream
                .existing
                .as_ref()
                .is_some_and(|existing| existing.messages > 0)
        });
        for name in Vec::from_iter(filled.map(|stream| stream.stream.clone())) {
            if selection.copies.contains(name.as_str()) {
                plan.findings.add(topics::REPLACEMENT, format!("{name} is saved and replaced too, because it would be ahead of its restored upstream"));
            } else {
                plan.reject(&name, String::from(NO_LONGER_EMPTY));
            }
        }
        for (_, stream) in plan.planned_mut() {
            // A copy fills as soon as its upstream is restored.
            stream.newer.requires_empty = !stream.settings().is_copy();
        }
        if !selection.kept.is_empty() {
            let kept = selection.kept.iter().map(|(name, stream)| {
                format!("{name} ({})", count(stream.state.messages, "message"))
            });
            plan.findings.add(
                topics::REPLACEMENT,
                format!(
                    "these streams are kept, not restored: {}",
                    kept.collect::<Vec<_>>().join(", ")
                ),
            );
        }
        for (name, stream) in selection.kept {
            let lack = match has_marker(&stream.config) {
                true => Some(String::from(
                    "its restore has not finished; continue that with --if-exists skip",
                )),
                false => describe_kept(stream, SavedContent::of_files(&backups[name])),
            };
            plan.findings.add_all(
                topics::KEPT_STREAM_LACKS_DATA,
                lack.map(|lack| format!("stream {name}: {lack}")),
            );
            let unfinished = find_unfinished_jobs(connection, stream, &backups[name]).await;
            let unfinished: Findings = unfinished.into_iter().collect();
            plan.findings.extend(unfinished.about_stream(name));
        }
        Ok(plan)
    })
}

/// The streams that exist and are not empty.
struct Selection<'a> {
    kept: BTreeMap<&'a str, &'a StreamInfo>,
    /// Those that only copy other streams, of which one is restored.
    copies: BTreeSet<&'a str>,
}

impl<'a> Selection<'a> {
    fn of(target: &'a TargetAccount, backups: &'a BTreeMap<String, BackupFiles>) -> Self {
        let kept = BTreeMap::from_iter(backups.iter().filter_map(|(name, backup)| {
            let stream = target.stream(name)?;
            let is_empty = match backup.state() {
                Some(_) => {
                    ExistingContent::of(stream, SavedContent::of_files(backup))
                        == ExistingContent::Empty
                }
                // The plan reports the damage of the backup.
                None => stream.state.messages == 0,
            };
            (!is_empty).then_some((name.as_str(), stream))
        }));

        Self {
            kept,
            copies: BTreeSet::new(),
        }
    }

    fn add_copies(&mut self, backups: &BTreeMap<String, BackupFiles>) {
        let Self { kept, copies } = self;
        loop {
            let is_restored =
                |upstream: &str| backups.contains_key(upstream) && !kept.contains_key(upstream);
            let copy = kept.iter().find(|(_, stream)| {
                let config = stream.config.as_object();
                config.is_some_and(|config| {
                    StreamConfig::of(config).subjects().next().is_none()
                        && upstreams(config).any(is_restored)
                })
            });
            let Some((&name, _)) = copy else {
                return;
            };
            kept.remove(name);
            copies.insert(name);
        }
    }
}
