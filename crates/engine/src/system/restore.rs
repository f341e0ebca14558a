//! Executes the plan of a system's restore: the JWTs, then the streams of all accounts, upstreams before their copies.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use super::jwts::JwtAction;
use super::logins::Logins;
use super::options::SystemRestoreOptions;
use super::plan::SystemPlan;
use super::progress::SystemProgress;
use crate::backup::{
    AccountProgress, AccountRestoreSummary, BackupError, Reservations, RestoreTarget, Result, Stop,
    path_next_to, restore_streams_of, run_until,
};
use crate::copies::{StreamKey, UpstreamName};
use crate::survey::SystemConnection;
use lifeboat_model::internal::finding::Kind;
use lifeboat_model::internal::{NameFilter, group_by_upstreams};

/// The result of a system's restore. The keys are the names of accounts.
#[derive(Debug, Default)]
pub struct SystemRestoreSummary {
    /// What happened to the JWTs.
    pub jwts: BTreeMap<String, JwtAction>,
    /// The results of the streams.
    pub accounts: BTreeMap<String, AccountRestoreSummary>,
    /// The accounts that could not be restored.
    pub not_restorable: BTreeMap<String, BackupError>,

    /// How long the restore took.
    pub elapsed: Duration,
}

impl SystemRestoreSummary {
    /// Returns the information about whole accounts, in sentences.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        for (name, account) in &self.accounts {
            let findings = account
                .findings
                .clone()
                .prefixed(&format!("account {name}"));
            notes.extend(findings.texts(Kind::Information));
        }
        notes
    }
}

/// Executes a plan from [`plan_system`](super::plan_system) that has passed [`SystemPlan::check`]. When `stop` is ready, the
/// partial streams are deleted. Another restore with [`IfExists::Skip`](crate::backup::IfExists::Skip) continues.
///
/// # Errors
/// [`BackupError::Interrupted`] if `stop` was ready, and the errors of a plan that the JWTs have made possible. Those of
/// single accounts and streams are in the summary.
pub async fn restore_system(
    system: &SystemConnection,
    logins: &Logins,
    plan: SystemPlan,
    options: &SystemRestoreOptions,
    progress: &dyn AccountProgress,
    stop: impl Future<Output = ()> + Send,
) -> Result<SystemRestoreSummary> {
    restore_system_boxed(
        system,
        logins,
        plan,
        options,
        progress,
        stop.boxed().shared(),
    )
    .await
}

fn restore_system_boxed<'a>(
    system: &'a SystemConnection,
    logins: &'a Logins,
    mut plan: SystemPlan,
    options: &'a SystemRestoreOptions,
    progress: &'a dyn AccountProgress,
    stop: Stop<'a>,
) -> BoxFuture<'a, Result<SystemRestoreSummary>> {
    Box::pin(async move {
        let (began, mut jwts) = (Instant::now(), plan.jwts.clone());
        if jwts.values().any(|action| action.pushes()) {
            let mut next = SystemPlan::new(&plan.backup);
            next.not_restorable = std::mem::take(&mut plan.not_restorable);
            // The older JWT can have been the obstacle.
            next.not_restorable
                .retain(|name, _| jwts.get(name) != Some(&JwtAction::Update));
            plan = next;
            run_until(&stop, plan.add_jwts(system, &options.filter, false)).await?;
            jwts = std::mem::take(&mut plan.jwts);
            if !options.only_jwts {
                run_until(&stop, plan.add_streams(system, logins, options)).await?;
            }
            plan.jwts.clone_from(&jwts);
            plan.check(options.all_or_nothing)?;
        }
        let summary = restore_streams(plan, options, progress, stop).await?;
        Ok(SystemRestoreSummary {
            jwts,
            elapsed: began.elapsed(),
            ..summary
        })
    })
}

/// Returns groups of streams, each with the id of its account, in the order of their restore.
fn order(plan: &SystemPlan) -> Vec<(String, BTreeSet<String>)> {
    let (mut streams, mut batches) = (Vec::new(), Vec::new());
    for (id, account) in &plan.planned {
        for stream in account.plan.streams() {
            let upstreams =
                UpstreamName::all_of(&stream.config).filter_map(|one| one.key(&account.connection));
            streams.push((
                StreamKey::new(id, &stream.stream),
                upstreams.collect(),
                (id, &stream.stream),
            ));
        }
    }
    for group in group_by_upstreams(streams) {
        let accounts = group.chunk_by(|one, next| one.0 == next.0);
        batches.extend(accounts.map(|own| {
            (
                own[0].0.clone(),
                own.iter().map(|one| one.1.clone()).collect(),
            )
        }));
    }
    batches
}

async fn restore_streams(
    plan: SystemPlan,
    options: &SystemRestoreOptions,
    all: &dyn AccountProgress,
    stop: Stop<'_>,
) -> Result<SystemRestoreSummary> {
    // The accounts share their servers, so a stream can need the room that one of another account reserves.
    let reservations = Reservations::default();
    let restored = restore_batches(plan, options, &reservations, all, stop).await;
    let missing_limits = reservations.finish().await;
    let mut summary = restored?;
    for limit in missing_limits {
        let account = summary.accounts.entry(limit.account).or_default();
        account.add_missing_limit(&limit.stream, limit.description);
    }
    Ok(summary)
}

async fn restore_batches(
    mut plan: SystemPlan,
    options: &SystemRestoreOptions,
    reservations: &Reservations,
    all: &dyn AccountProgress,
    stop: Stop<'_>,
) -> Result<SystemRestoreSummary> {
    let (batches, mut summary) = (order(&plan), SystemRestoreSummary::default());
    all.begin(batches.iter().map(|(_, names)| names.len()).sum());
    let path = plan
        .backup
        .path
        .canonicalize()
        .unwrap_or_else(|_| plan.backup.path.clone());
    let beside = || {
        path_next_to(
            &path,
            &path.file_name().unwrap_or_default().to_string_lossy(),
        )
    };
    let keep_old = options.stream.keep_old.clone().unwrap_or_else(beside);
    for (id, names) in batches {
        let Some(account) = plan.planned.get_mut(&id) else {
            continue;
        };
        let mut own = options.of_account(NameFilter::default());
        own.stream.keep_old = Some(keep_old.join(plan.backup.record.assign_directory(&id)));
        let (batch, progress) = (
            account.plan.take(&names),
            SystemProgress {
                account: &account.name,
                all,
            },
        );
        let target = RestoreTarget {
            connection: &account.connection,
            reservations: &reservations.of_account(&account.name),
        };
        let stop = stop.clone().boxed();
        let restored = restore_streams_of(target, batch, &own, &progress, stop).await?;
        let total = summary.accounts.entry(account.name.clone()).or_default();
        total.restored.extend(restored.restored);
        total.failed.extend(restored.failed);
        total.elapsed += restored.elapsed;
    }
    for account in plan.planned.into_values() {
        let total = summary.accounts.entry(account.name).or_default();
        total.not_restorable = account.plan.not_restorable;
        total.findings = account.plan.findings;
    }
    summary.not_restorable = plan.not_restorable;
    Ok(summary)
}
