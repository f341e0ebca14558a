//! Backs up a system to a directory: an ordinary backup of each account, and a record with the JWTs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;

use super::logins::Logins;
use super::options::SystemOptions;
use super::progress::SystemProgress;
use super::roster::Roster;
use crate::backup::{
    AccountJob, AccountProgress, AccountSummary, BackupError, Result, back_up_accounts, now,
};
use crate::survey::SystemConnection;
use lifeboat_archive::internal::offline::StreamRecord::{Failed, Saved};
use lifeboat_archive::internal::offline::{Staging, SystemRecord};
use lifeboat_model::internal::finding::Findings;

/// The result of a system's backup.
#[derive(Debug, Clone)]
pub struct SystemSummary {
    /// The directory of the backup.
    pub directory: PathBuf,
    /// Its record.
    pub record: SystemRecord,
    /// The accounts whose streams were saved, by name.
    pub accounts: BTreeMap<String, AccountSummary>,
    /// How long the backup took.
    pub elapsed: Duration,
}

impl SystemSummary {
    /// Describes everything that the system had and the backup lacks.
    pub fn missing(&self) -> Findings {
        let mut all = self.record.missing.clone();
        for (name, account) in &self.accounts {
            all.extend(account.record.missing().in_account(name));
        }
        all
    }
}

/// Backs up all accounts to a new directory, which is hidden until the end. An account that fails or has no login does not
/// stop the others: callers should check [`SystemSummary::missing`].
///
/// # Errors
/// If the accounts can't be listed, the patterns select no stream, or the directory can't be written.
pub fn back_up_system<'a>(
    system: &'a SystemConnection,
    logins: &'a Logins,
    target: &'a Path,
    options: &'a SystemOptions,
    all: &'a dyn AccountProgress,
) -> BoxFuture<'a, Result<SystemSummary>> {
    Box::pin(async move {
        let (began, staging) = (Instant::now(), Staging::create(target)?);
        let roster = Roster::read(system, logins, options).await?;
        roster.check_selection(options)?;
        all.begin(roster.streams());
        let Roster {
            mut record,
            accounts,
        } = roster;
        let (mut parts, mut jobs) = (Vec::new(), Vec::new());
        for one in &accounts {
            parts.push((
                staging.path().join(record.assign_directory(&one.id)),
                SystemProgress {
                    account: &one.name,
                    all,
                },
            ));
        }
        for (one, (path, progress)) in accounts.iter().zip(&parts) {
            jobs.push(AccountJob::new(
                &one.connection,
                path,
                &one.options,
                progress,
            ));
        }
        let (results, mut summaries) = (back_up_accounts(&jobs).await?, BTreeMap::new());
        for (account, result) in accounts.iter().zip(results) {
            let directory = target.join(record.assign_directory(&account.id));
            let entry = record.accounts.entry(account.id.clone()).or_default();
            match result {
                Ok(mut summary) => {
                    entry.began_at = Some(summary.record.began_at.clone());
                    let tried = summary.record.streams.iter();
                    let tried =
                        tried.filter(|(_, one)| matches!(one, Saved { .. } | Failed { .. }));
                    entry.streams.extend(tried.map(|(name, _)| name.clone()));
                    for (name, stream) in &mut summary.streams {
                        stream.directory = directory.join(name);
                    }
                    summary.directory = directory;
                    summaries.insert(account.name.clone(), summary);
                }
                Err(error) => {
                    entry.directory = None;
                    entry.streams.extend(account.seen_streams().cloned());
                    record.missing.push(SystemRecord::describe_lacking_streams(
                        &account.name,
                        format_args!("was not saved: {error}"),
                    ));
                }
            }
        }
        let saved = Vec::from_iter(
            accounts
                .iter()
                .filter_map(|one| Some((one, &summaries.get(&one.name)?.record))),
        );
        record.ended_at = now();
        (record.missing).extend(Roster::find_unsaved(system, saved).await);
        record.write(staging.path())?;
        staging.commit(None)?;
        Ok(SystemSummary {
            directory: target.to_owned(),
            record,
            accounts: summaries,
            elapsed: began.elapsed(),
        })
    })
}

impl Roster {
    /// A backup of streams that do not exist must not succeed.
    pub fn check_selection(&self, SystemOptions { filter, .. }: &SystemOptions) -> Result<()> {
        let has_patterns = filter.streams.has_patterns() || !filter.excluded_accounts.is_empty();
        if has_patterns && self.streams() == 0 && self.record.missing.is_empty() {
            let reason = "no stream of any account is selected; check --include, --exclude and --exclude-account";
            return Err(BackupError::InvalidInput(reason.into()));
        }
        let streams = self.accounts.iter().flat_map(|one| {
            one.seen_streams()
                .map(|stream| [&*one.id, &one.name, stream])
        });
        match filter.unmatched(&Vec::from_iter(streams)) {
            Some(pattern) if self.record.missing.is_empty() => Err(BackupError::InvalidInput(
                format!("--include {pattern} selects no stream"),
            )),
            Some(_) | None => Ok(()),
        }
    }
}
