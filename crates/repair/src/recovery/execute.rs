//! Carries out the plan of a recovery. Each stream gets one attempt.
//!
//! From nats-server 2.15 on, a source copies a replaced upstream from its start again. So the sources that the plan realigns are
//! detached first, and the replacement of their stream attaches them again. After an interruption, the next plan finds them detached.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _};

use super::plan::RecoveryPlan;
use super::repair::{Repair, UpstreamLink, read_upstream};
use lifeboat_archive::internal::offline::{SourcePositions, Staging};
use lifeboat_engine::internal::backup::{
    BackupError, Progress, RestoreSummary, Result, Slots, Stop, TargetAccount, detach_sources,
    restore_as_planned, run_until, take_snapshot,
};
use lifeboat_engine::internal::family::Family;
use lifeboat_engine::internal::undo::refusal;

/// The number of large streams that are restored at the same time.
const PARALLEL_RESTORES: usize = 4;
/// The plan of a restore is made again if the user has taken longer to agree.
const PLAN_LIFETIME: Duration = Duration::from_secs(10);

/// The caller's part in a recovery.
pub trait RecoveryProgress: Sync {
    /// Returns the directory in which a stream is saved before its replacement.
    fn saved_directory(&self, label: &str) -> PathBuf;
    /// Reports that the restore of a stream has succeeded, and how many messages a copy has given up to have each once.
    fn restored(&self, _label: &str, _withdrawn: u64) {}
    /// Returns what shows the progress of the restores.
    fn transfer(&self) -> &dyn Progress {
        &()
    }
}

impl RecoveryPlan {
    /// Gives the running streams their saved limits back, and returns their labels. Such a stream has kept losing messages since
    /// this plan was made, so only a new plan finds those in its copies.
    ///
    /// # Errors
    /// If a server rejects a limit.
    pub async fn raise_limits(&self) -> Result<Vec<String>> {
        let mut labels = Vec::new();
        for repair in self
            .groups
            .iter()
            .flatten()
            .filter(|repair| !repair.limits.is_empty())
        {
            let Repair {
                connection, name, ..
            } = repair;
            let failed = || BackupError::request(format!("raising the limits of {}", repair.label));
            let mut config = connection.leader_info(name).await.map_err(failed())?.config;
            for (field, value) in &repair.limits {
                config[field] = value.clone();
            }
            connection
                .update_stream(name, &config)
                .await
                .map_err(failed())?;
            labels.push(repair.label.clone());
        }
        Ok(labels)
    }

    /// Returns the result of each repair, by the label of its stream. A failure stops only the copies of that stream.
    ///
    /// # Errors
    /// If a source can't be detached, or `stop` was ready. The replacements that had begun are undone then.
    pub fn execute<'a>(
        &'a self,
        progress: &'a dyn RecoveryProgress,
        stop: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, Result<BTreeMap<String, Result<RestoreSummary>>>> {
        Box::pin(async move {
            let repairs = self.groups.iter().flatten();
            let round_trip = repairs.map(|repair| repair.connection.round_trip()).max();
            let slots = Slots::new(PARALLEL_RESTORES, round_trip.unwrap_or_default());
            let stop = stop.shared();
            let is_fresh = self.made_at.elapsed() < PLAN_LIFETIME;
            for repair in self.groups.iter().flatten() {
                run_until(&stop, repair.detach()).await?;
            }
            let mut results = BTreeMap::new();
            for group in &self.groups {
                let mut attempts = Vec::new();
                for repair in group {
                    let attempt = Attempt {
                        plan: self,
                        repair,
                        earlier: &results,
                        is_fresh,
                        progress,
                        stop: stop.clone(),
                    };
                    attempts.push(attempt.run(&slots).boxed());
                }
                let ended: Vec<_> = futures_util::stream::iter(attempts)
                    .buffered(slots.count())
                    .collect()
                    .await;
                results.extend(group.iter().map(|repair| repair.label.clone()).zip(ended));
                if stop.peek().is_some() {
                    return Err(BackupError::Interrupted);
                }
            }
            Ok(results)
        })
    }
}

impl Repair {
    async fn detach(&self) -> Result<()> {
        let sources = self.links.iter().filter(|linked| !linked.link.is_mirror());
        let keys: BTreeSet<_> = sources
            .map(|linked| SourcePositions::key(&linked.link.config))
            .collect();
        if keys.is_empty() {
            return Ok(());
        }
        detach_sources(&self.connection, &self.name, |source| {
            keys.contains(&SourcePositions::key(source))
        })
        .await
    }
}

struct Attempt<'a, 's> {
    plan: &'a RecoveryPlan,
    repair: &'a Repair,
    /// The results of the groups before its own, by the labels of their streams.
    earlier: &'a BTreeMap<String, Result<RestoreSummary>>,
    /// Whether the plan of its restore still holds.
    is_fresh: bool,
    progress: &'a dyn RecoveryProgress,
    stop: Stop<'s>,
}

impl Attempt<'_, '_> {
    async fn run(self, slots: &Slots) -> Result<RestoreSummary> {
        let repair = self.repair;
        // A copy that is fitted to a damaged upstream could lose what only that copy has.
        let mut upstreams = repair.repaired_upstreams.iter();
        if let Some(upstream) =
            upstreams.find(|label| self.earlier.get(*label).is_some_and(Result::is_err))
        {
            return Err(refusal(
                &repair.name,
                format_args!("its upstream {upstream} was not repaired"),
            ));
        }
        let _slots = slots.take(repair.backup.bytes()).await;
        // The last check of the restore reads the snapshots of the upstreams again.
        let scratch = Staging::create_transient(self.plan.scratch.path())?;
        let family = run_until(&self.stop, self.read_family(scratch.path())).await?;
        let mut options = repair.options(family);
        let directory = self.progress.saved_directory(&repair.label);
        options.keep_old = Some(directory);

        let planning = async {
            if let Some(plan) = repair.plan.clone().filter(|_| self.is_fresh) {
                return Ok(plan);
            }
            let target = TargetAccount::fetch_again(&repair.connection).await?;
            repair.plan_restore(&target, &options).await
        };
        let plan = run_until(&self.stop, planning).await?;
        plan.check()?;
        let summary = restore_as_planned(
            &repair.connection,
            &repair.backup,
            plan,
            &options,
            self.progress.transfer(),
            self.stop.clone(),
        )
        .await?;
        self.progress
            .restored(&repair.label, summary.withdrawn.len());
        Ok(summary)
    }

    /// Reads the upstreams as their repairs have left them.
    async fn read_family(&self, scratch: &Path) -> Result<Family> {
        let mut family = self.repair.family.clone();
        let mut snapshots = BTreeMap::new();
        for (number, UpstreamLink { link, upstream }) in self.repair.links.iter().enumerate() {
            let snapshot = match snapshots.entry(upstream) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(place) => {
                    let (address, directory) = (
                        &self.plan.upstreams[upstream],
                        scratch.join(number.to_string()),
                    );
                    place.insert(
                        take_snapshot(&address.connection, &address.name, &directory).await?,
                    )
                }
            };
            let summary = self
                .earlier
                .get(upstream)
                .and_then(|result| result.as_ref().ok());
            let withdrawn = summary
                .map(|summary| summary.withdrawn.clone())
                .unwrap_or_default();
            family
                .upstreams
                .push(read_upstream(link, snapshot, withdrawn).await?);
        }
        Ok(family)
    }
}
