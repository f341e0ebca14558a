//! Plans the restore of a system, for all accounts before the first change.
//!
//! No client can log in to an account without a JWT. Such an account is therefore planned as far as its files allow, and again
//! after the push.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;

use super::homes::plan_homes;
use super::jwts::{JwtAction, refusal, restore_jwts};
use super::links::{check_copies, check_imports};
use super::logins::{Logins, Sessions};
use super::options::SystemRestoreOptions;
use super::planned::PlannedAccount;
use super::readiness::{load_accounts, wait_ready};
use super::roster::{member, take_survey};
use super::survivors::{check_groups, check_replaced, check_skipped};
use crate::backup::{
    AccountPlan, BackupError, BackupSpan, Result, describe_system_shortages, for_each_account,
    plan_account, plan_account_offline,
};
use crate::survey::{Health, Survey, SystemConnection};

use lifeboat_archive::internal::offline::StreamRecord::{Failed, Saved};
use lifeboat_archive::internal::offline::{AccountEntry, AccountFiles, SystemFiles};
use lifeboat_model::internal::{NameFilter, SystemFilter};

const NEW_KEY: &str = "if the account has a new name or key, use `lifeboat restore account`";
const UNLOADED_JWT: &str = "a MEMORY or URL resolver accepts no JWT from a restore, so such a resolver needs the \
    account first, for example in `resolver_preload`";
const MAX_REASONS: usize = 10;
const NEEDS_RESTART: &str = "the servers still have its streams, and lacked only the account when they started; once they \
    have its JWT or configuration, restart them one at a time, and run `lifeboat triage`";

/// What a restore of a system would do. The keys are the names of accounts.
#[derive(Debug)]
pub struct SystemPlan {
    /// What happens to the JWTs.
    pub jwts: BTreeMap<String, JwtAction>,
    /// The accounts that can't be restored.
    pub not_restorable: BTreeMap<String, BackupError>,
    /// Limits of the servers that the accounts exceed together.
    pub exceeded_limits: Vec<String>,
    pub backup: SystemFiles,
    /// By id.
    pub(super) planned: BTreeMap<String, PlannedAccount>,
    /// The accounts without a JWT, whose plans can't be executed.
    preliminary: BTreeMap<String, AccountPlan>,
}

impl SystemPlan {
    /// Returns the plan of each account, by name.
    pub fn accounts(&self) -> BTreeMap<&String, &AccountPlan> {
        self.planned
            .values()
            .map(|one| (&one.name, &one.plan))
            .chain(&self.preliminary)
            .collect()
    }

    /// Checks that the restore can start.
    ///
    /// # Errors
    /// [`BackupError::AccountNotRestorable`] if the streams exceed the limits of the servers, if nothing can be restored, if
    /// a harm is not allowed, or if `all_or_nothing` is set and something can't.
    pub fn check(&self, all_or_nothing: bool) -> Result<()> {
        let (mut reasons, accounts) = (self.exceeded_limits.clone(), self.accounts());
        let has_work = self.jwts.values().any(|one| one.pushes())
            || accounts.values().any(|one| one.streams().next().is_some());
        if all_or_nothing || !has_work {
            let reason_of = |error: &BackupError| {
                if let BackupError::AccountNotRestorable(reason) = error {
                    reason.clone()
                } else {
                    error.to_string()
                }
            };
            reasons.extend(
                self.not_restorable
                    .iter()
                    .map(|(name, error)| format!("{name}: {}", reason_of(error))),
            );
            for (account, plan) in accounts {
                reasons.extend(
                    plan.not_restorable
                        .iter()
                        .map(|(name, error)| format!("{account}/{name}: {error}")),
                );
            }
        }
        for (account, plan) in self.accounts() {
            let harms = plan.refused_harms().into_iter();
            reasons.extend(harms.map(|harm| format!("account {account}: {harm}")));
        }
        if let more @ 1.. = reasons.len().saturating_sub(MAX_REASONS) {
            reasons.splice(
                MAX_REASONS..,
                [format!("and {more} more, which --dry-run lists")],
            );
        }
        if reasons.is_empty() {
            Ok(())
        } else {
            Err(refusal(reasons.join("; ")))
        }
    }

    pub fn new(backup: &SystemFiles) -> Self {
        Self {
            jwts: BTreeMap::new(),
            not_restorable: BTreeMap::new(),
            exceeded_limits: Vec::new(),
            backup: backup.clone(),
            planned: BTreeMap::new(),
            preliminary: BTreeMap::new(),
        }
    }

    /// Compares the JWTs with those of the servers, and pushes them unless it `is_dry_run`.
    pub(super) async fn add_jwts(
        &mut self,
        system: &SystemConnection,
        filter: &SystemFilter,
        is_dry_run: bool,
    ) -> Result<()> {
        let all = &self.backup.record.accounts;
        let selected = Vec::from_iter(
            all.iter()
                .filter(|(id, one)| filter.streams_of(id, &one.name).is_some()),
        );
        for (id, action) in restore_jwts(system, selected, is_dry_run).await? {
            match action {
                Ok(action) => drop(self.jwts.insert(all[&id].name.clone(), action)),
                Err(error) => drop(self.not_restorable.insert(all[&id].name.clone(), error)),
            }
        }
        Ok(())
    }

    /// Plans the streams of the accounts that are not known to be not restorable.
    pub(super) async fn add_streams(
        &mut self,
        system: &SystemConnection,
        logins: &Logins,
        options: &SystemRestoreOptions,
    ) -> Result<()> {
        let backup = self.backup.clone();
        let parts = self.open_parts(&backup, &options.filter)?;
        let (roll_call, health) = wait_ready(system).await?;
        let mut system = SystemConnection {
            roll_call,
            ..system.clone()
        };
        let wanted = parts
            .iter()
            .filter(|one| !one.lacks_jwt)
            .map(|one| one.id.clone())
            .collect();
        load_accounts(&system, &wanted).await?;
        let sessions = logins.connect(&system, &wanted).await;
        let survey = take_survey(&system).await?;
        system.roll_call.clone_from(&survey.roll_call);
        let target = Target {
            system: &system,
            backup: &backup,
            survey: &survey,
            health: &health,
            sessions: &sessions,
        };
        let plans =
            for_each_account(parts.iter().map(|part| target.plan(part, logins, options))).await;
        for (Part { id, entry, .. }, plan) in parts.into_iter().zip(plans) {
            let name = entry.name.clone();
            match (plan, member(&sessions, id, entry, &survey)) {
                (Ok(plan), Some(connection)) => drop(self.planned.insert(
                    id.clone(),
                    PlannedAccount {
                        name,
                        connection,
                        plan,
                    },
                )),
                (Ok(plan), None) => drop(self.preliminary.insert(name, plan)),
                (Err(error), _) => drop(self.not_restorable.insert(name, error)),
            }
        }
        let span = BackupSpan::of_system(&backup.record);
        check_copies(&system, logins, &survey, &span, &mut self.planned).await?;
        let streams = self.accounts().into_values().flat_map(AccountPlan::streams);
        let shortages = describe_system_shortages(streams, &survey.roll_call);
        self.exceeded_limits.extend(shortages);
        Ok(())
    }

    /// Opens the backups of the accounts that had selected streams.
    fn open_parts<'a>(
        &mut self,
        backup: &'a SystemFiles,
        filter: &SystemFilter,
    ) -> Result<Vec<Part<'a>>> {
        let mut parts = Vec::new();
        for (id, entry) in &backup.record.accounts {
            let names = filter
                .streams_of(id, &entry.name)
                .filter(|_| !self.not_restorable.contains_key(&entry.name));
            let Some(names) = names else { continue };
            match backup.account(id) {
                Ok(Some(files)) if had_selected(&files, &names) => {
                    let lacks_jwt = self.jwts.get(&entry.name) == Some(&JwtAction::Add);
                    parts.push(Part {
                        id,
                        entry,
                        files,
                        names,
                        lacks_jwt,
                    });
                }
                Ok(_) => {}
                Err(error) => drop(self.not_restorable.insert(entry.name.clone(), error.into())),
            }
        }
        if parts.is_empty() && self.not_restorable.is_empty() {
            let reason = "the backup has none of the selected streams; `lifeboat verify` lists its streams, and --only-jwts restores its JWTs";
            return Err(BackupError::InvalidInput(reason.into()));
        }
        let streams = parts.iter().flat_map(|one| {
            let names = one
                .files
                .record
                .iter()
                .flat_map(|record| record.streams.keys());
            names.map(|stream| [&**one.id, &one.entry.name, stream])
        });
        match filter.unmatched(&Vec::from_iter(streams)) {
            Some(pattern) if self.not_restorable.is_empty() => Err(BackupError::InvalidInput(
                format!("--include {pattern} matches no stream of the backup"),
            )),
            Some(_) | None => Ok(parts),
        }
    }
}

fn had_selected(files: &AccountFiles, names: &NameFilter) -> bool {
    let mut streams = files.record.iter().flat_map(|record| &record.streams);
    streams
        .any(|(name, record)| names.matches(name) && matches!(record, Saved { .. } | Failed { .. }))
}

/// The backup of one account.
struct Part<'a> {
    id: &'a String,
    entry: &'a AccountEntry,
    files: AccountFiles,
    names: NameFilter,
    lacks_jwt: bool,
}

#[derive(Clone, Copy)]
struct Target<'a> {
    system: &'a SystemConnection,
    backup: &'a SystemFiles,
    survey: &'a Survey,
    health: &'a Health,
    sessions: &'a Sessions,
}

impl Target<'_> {
    async fn plan(
        self,
        part: &Part<'_>,
        logins: &Logins,
        options: &SystemRestoreOptions,
    ) -> Result<AccountPlan> {
        let (id, options) = (part.id, options.of_account(part.names.clone()));
        let is_detached =
            self.health.streams.keys().any(|key| {
                key.account == *id && !self.health.detached(key, self.survey).is_empty()
            });
        if is_detached || self.health.unknown_accounts.contains(id) {
            return Err(refusal(NEEDS_RESTART));
        }
        let Some(connection) = member(self.sessions, id, part.entry, self.survey) else {
            if part.lacks_jwt && logins.may_have(id) {
                return plan_account_offline(&part.files.path, &options).await;
            }
            let is_jwt_login = part.entry.jwt.is_some() && logins.may_have(id);
            let reasons = [self.sessions.describe_lack(id)]
                .into_iter()
                .chain(self.sessions.describe_unclaimed())
                .chain(is_jwt_login.then(|| String::from(UNLOADED_JWT)))
                .chain([String::from(NEW_KEY)]);
            return Err(refusal(Vec::from_iter(reasons).join("; ")));
        };
        let mut plan = plan_account(&connection, &part.files.path, &options).await?;
        if !plan.exceeded_limits.is_empty() {
            return Err(refusal(plan.exceeded_limits.join("; ")));
        }
        check_replaced(&self.backup.record.origin, &self.system.origin(), &mut plan);
        check_groups(self.survey, id, &mut plan);
        check_skipped(&connection, &part.files, &mut plan).await?;
        plan_homes(&connection, part.entry, &self.survey.roll_call, &mut plan);
        check_imports(self.system, id, part.entry, &mut plan).await?;
        Ok(plan)
    }
}

/// Plans the restore of a system. Every selected archive is read to its end.
///
/// # Errors
/// When the servers do not respond or have no meta leader, or no selected stream is in the backup.
pub fn plan_system<'a>(
    system: &'a SystemConnection,
    logins: &'a Logins,
    backup: &'a SystemFiles,
    options: &'a SystemRestoreOptions,
) -> BoxFuture<'a, Result<SystemPlan>> {
    Box::pin(async move {
        let mut plan = SystemPlan::new(backup);
        plan.add_jwts(system, &options.filter, true).await?;
        if !options.only_jwts {
            plan.add_streams(system, logins, options).await?;
        } else if plan.jwts.is_empty() && plan.not_restorable.is_empty() {
            return Err(BackupError::InvalidInput(String::from(
                "the backup has no JWT of a selected account",
            )));
        }
        Ok(plan)
    })
}
