//! Removes old points, and the objects that only they need.
//!
//! It needs no lock. A writer continues only the newest point, which is always kept, and names its parts after the next one
//! or after a number that it reserves.
//!
//! A prune first records which points stay listed, and then deletes what these do not need. A writer checks that record after
//! each commit, because its number may have been taken and pruned.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use time::OffsetDateTime;

use crate::catalog::{Catalog, Moment, Pruned};
use crate::chain::{find_chain, verify_parts};
use crate::closure::{Acceptance, AcceptedLoss};
use crate::document::{self, POINTS, PRUNES};
use crate::dropping::{decide_drops, dropped_states};
use crate::error::{RepositoryError, Result};
use crate::hold::{Hold, end_old_holds};
use crate::incident::Incident;
use crate::part::{DATA, PartId, directory_of};
use crate::point::Point;
use crate::repository::Repository;
use crate::store::PARALLEL;
use lifeboat_model::internal::finding::{Finding, Findings, topics};
use lifeboat_model::internal::{NameFilter, Sequences};

/// The number of objects that are deleted together.
const BATCH: usize = 1000;

/// What to remove. By default, nothing.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct PruneOptions {
    /// Every moment from this time on stays restorable. Without it, all do.
    pub keep_since: Option<OffsetDateTime>,
    /// The streams whose incidents are closed, so that `keep_since` applies to the points before them.
    pub forget: Option<NameFilter>,
    /// Whether `forget` leaves the [`Hold`]s of these streams. Otherwise it releases them.
    pub keeps_holds: bool,
    /// What the user has accepted. Unlike `forget`, it releases no [`Hold`].
    pub acceptance: Option<Acceptance>,
    /// The first point that stays listed, instead of a time.
    pub keep_from: Option<u64>,
    /// The streams to remove from all points. Backups must no longer select them.
    pub drop_streams: BTreeSet<String>,
    /// The streams to remove from the points before their last full backup.
    pub drop_histories: BTreeSet<String>,
    /// Whether to check only that the parts of the newest point exist, and not to read them.
    pub is_quick: bool,
    /// Whether to change nothing.
    pub dry_run: bool,
}

/// What a prune has removed, or would remove.
#[derive(Debug, Clone, Default)]
pub struct PruneSummary {
    /// The points that are no longer listed.
    pub removed: Sequences,
    /// The points that are still listed.
    pub kept: Sequences,
    /// The incidents that were closed.
    pub forgotten: Vec<Incident>,
    /// The incidents that are still open.
    pub incidents: Vec<Incident>,
    /// The streams whose incidents have kept all later points.
    pub findings: Findings,
    /// The holds that keep an old point.
    pub holds: Vec<Hold>,
    /// The dropped streams, each with the last point whose version of it is removed.
    pub dropped: BTreeMap<String, u64>,
    /// The number of deleted parts.
    pub parts: u64,
    /// Their size in bytes.
    pub bytes: u64,
}

/// The points whose parts are needed, by the directory of their stream in lower case: some file systems ignore the case.
type Needed = BTreeMap<String, Sequences>;

impl Repository {
    /// Removes old points. It keeps the newest one, and the one before each open incident or [`Hold`]. An interrupted prune is
    /// completed by the next one.
    ///
    /// # Errors
    /// If the store can't be changed, or another prune runs. Damage that hides what a kept point needs is an error too, and so
    /// is a missing or damaged part of the newest one.
    pub async fn prune(&self, options: &PruneOptions) -> Result<PruneSummary> {
        let catalog = self.catalog().await?;
        let newest = catalog
            .choose(Some(Moment::Latest), &NameFilter::default())
            .await?;
        let (streams, histories) = (&options.drop_streams, &options.drop_histories);
        let dropped = decide_drops(&catalog, &newest, streams, histories).await?;
        let Decision {
            pruned,
            forgotten,
            findings,
        } = decide(&catalog, &newest, &dropped, options).await?;
        let needed = self.find_needed(&pruned).await?;
        let kept = pruned.listed(newest.number);
        let mut summary = PruneSummary {
            removed: catalog.numbers() - &kept,
            incidents: pruned.incidents.clone(),
            holds: pruned
                .holds
                .iter()
                .filter(|hold| hold.point_before < pruned.first)
                .cloned()
                .collect(),
            kept,
            forgotten,
            findings,
            dropped,
            ..PruneSummary::default()
        };
        let deletes = !summary.removed.is_empty() || !summary.dropped.is_empty();
        if deletes {
            let newest = pruned.read_point(&self.store, newest.number).await?;
            self.check_restorable(&newest, options.is_quick).await?;
        }
        let has_new_holds = !catalog.pruned.later_holds(&newest).is_empty();
        let closes = options.forget.is_some() || options.acceptance.is_some();
        if (deletes || closes || has_new_holds) && !options.dry_run {
            if deletes {
                // The decision hides the points at once, also if the store then refuses to delete them.
                let absent = vec![POINTS.name(0), format!("{DATA}/=absent")];
                self.store.delete(absent).await?;
            }
            let name = PRUNES.name(pruned.number);
            self.store
                .commit(&name, document::encode(&name, &pruned)?)
                .await?;
        }
        (summary.parts, summary.bytes) =
            self.remove_parts(&pruned, &needed, options.dry_run).await?;
        if !options.dry_run {
            let mut unused = needed
                .values()
                .fold(catalog.stored - &summary.kept, |rest, needed| rest - needed);
            unused.remove_range(pruned.first..);
            self.store
                .delete(unused.iter().map(|number| POINTS.name(number)).collect())
                .await?;
        }
        Ok(summary)
    }

    /// Deletes the parts that no listed point needs. Returns their number and size.
    async fn remove_parts(
        &self,
        pruned: &Pruned,
        needed: &Needed,
        dry_run: bool,
    ) -> Result<(u64, u64)> {
        let dropped = pruned.dropped.iter();
        let dropped: BTreeMap<_, _> = dropped
            .map(|(name, last)| (directory_of(name), *last))
            .collect();
        let garbage = self.store.list(DATA, "").try_filter(|(name, _)| {
            let point = PartId::parse(name).map_or(u64::MAX, |id| id.point);
            let directory = name.rsplit_once('/').map_or("", |(directory, _)| directory);
            let is_needed =
                (needed.get(&directory.to_lowercase())).is_some_and(|all| all.contains(point));
            let is_dropped = dropped.get(directory).is_some_and(|last| point <= *last);
            std::future::ready(is_dropped || (point < pruned.first && !is_needed))
        });
        let (mut batches, mut parts, mut bytes) = (garbage.chunks(BATCH), 0, 0);
        while let Some(batch) = batches.next().await {
            let (names, sizes): (Vec<String>, Vec<u64>) =
                batch.into_iter().collect::<Result<_>>()?;
            parts += names.len() as u64;
            bytes += sizes.iter().sum::<u64>();
            if !dry_run {
                self.store.delete(names).await?;
            }
        }
        Ok((parts, bytes))
    }

    /// Checks the parts of a point, before the points go that could replace it.
    async fn check_restorable(&self, point: &Point, is_quick: bool) -> Result<()> {
        let checks = point.streams().map(|stream| async move {
            let version = point.version(&self.store, stream).await?;
            let parts = find_chain(&self.store, stream, &version).await?;
            if is_quick {
                return Ok(());
            }
            verify_parts(&self.store, &parts).await
        });
        let checks = stream::iter(checks.collect::<Vec<_>>()).buffer_unordered(PARALLEL);
        checks.try_collect().await
    }

    /// Later points need only what the first one needs or reserves, and their own parts.
    async fn find_needed(&self, pruned: &Pruned) -> Result<Needed> {
        let mut needed = Needed::new();
        for number in pruned
            .listed(pruned.first)
            .iter()
            .filter(|number| *number > 1 || pruned.first > 1)
        {
            let point = pruned.read_point(&self.store, number).await?;
            for (stream, own) in &point.streams {
                let points = needed
                    .entry(directory_of(stream).to_lowercase())
                    .or_default();
                let version = point.version(&self.store, stream).await?;
                points.extend([*own, version.head()]);
                *points |= version.earlier;
            }
            for (stream, number) in &point.reserved {
                let points = needed.entry(directory_of(stream).to_lowercase());
                points.or_default().insert(*number);
            }
        }
        Ok(needed)
    }
}

struct Decision {
    /// What stays listed.
    pruned: Pruned,
    /// The incidents that are closed.
    forgotten: Vec<Incident>,
    findings: Findings,
}

async fn decide(
    catalog: &Catalog,
    newest: &Point,
    dropped: &BTreeMap<String, u64>,
    options: &PruneOptions,
) -> Result<Decision> {
    let earlier = &catalog.pruned;
    let mut first = earlier.first.max(1);
    if let Some(time) = options.keep_since {
        first = first.max(catalog.first_needed_since(time).await?);
    }
    if let Some(number) = options.keep_from {
        first = first.max(catalog.point(number).await?.number);
    }
    let open = earlier.open_incidents(newest);
    let lost = dropped_states(catalog, &open, dropped).await?;
    let is_forgotten = |incident: &Incident| {
        (options.forget.as_ref()).is_some_and(|names| names.matches(&incident.stream))
            || lost.contains(&(&incident.stream, incident.point))
    };
    let (mut forgotten, mut incidents): (Vec<_>, Vec<_>) =
        open.iter().cloned().partition(is_forgotten);
    check_named(&forgotten, options)?;
    let acceptance = options.acceptance.clone().unwrap_or_default();
    forgotten.extend(incidents.extract_if(.., |incident| acceptance.rest_of(incident).is_none()));
    incidents = incidents
        .iter()
        .filter_map(|incident| acceptance.rest_of(incident))
        .collect();
    let blocking = incidents
        .iter()
        .filter(|incident| incident.covers_later_losses && incident.point < first);
    let findings = blocking.clone().map(describe_blocking).collect();
    if let Some(number) = blocking.map(|incident| incident.point).min() {
        first = number.max(earlier.first);
    }
    let mut holds = earlier.open_holds(newest);
    let releasing = options.forget.as_ref().filter(|_| !options.keeps_holds);
    let is_released = |hold: &mut Hold| releasing.is_some_and(|names| names.matches(&hold.stream));
    let released = holds.extract_if(.., is_released).count();
    let has_no_effect = forgotten.is_empty() && released == 0;
    if let Some(names) = options.forget.as_ref().filter(|_| has_no_effect) {
        check_recovered(newest, names)?;
    }
    if holds.iter().any(|hold| hold.point_before < first) {
        holds = end_old_holds(holds, first, catalog.point(first).await?.ended_at);
    }
    let mut kept: BTreeSet<u64> = incidents
        .iter()
        .map(|incident| incident.point_before)
        .collect();
    let held = holds.iter().map(|hold| hold.point_before);
    kept.extend(held.filter(|number| *number < first));
    if options.keep_since.is_none() && options.keep_from.is_none() {
        kept.extend(&earlier.kept);
    }
    let mut all_dropped = earlier.dropped.clone();
    all_dropped.extend(dropped.clone());
    let pruned = Pruned {
        kept,
        number: earlier.number + 1,
        first,
        newest: newest.number,
        incidents,
        holds,
        accepted: accepted_losses(earlier, newest.number, acceptance),
        dropped: all_dropped,
    };
    Ok(Decision {
        pruned,
        forgotten,
        findings,
    })
}

fn describe_blocking(incident: &Incident) -> Finding {
    let stream = &incident.stream;
    let text = format!(
        "stream {stream} has too many open incidents, so all points from {} on are kept; if the losses were intended, run \
         `lifeboat accept {stream}`, and pass --allow-deletions to the backup",
        incident.point_before
    );
    Finding::new(topics::PRUNE_BLOCKED, text).of_stream(stream)
}

/// A runbook can forget an incident that its restore has closed already.
fn check_recovered(newest: &Point, names: &NameFilter) -> Result<()> {
    let mut recoveries = newest.recoveries.iter();
    if recoveries.any(|recovery| names.matches(&recovery.stream)) {
        return Ok(());
    }
    let reason = "no stream of this name has an open incident; `lifeboat repo list` shows them";
    Err(RepositoryError::InvalidInput(reason.into()))
}

/// A severe incident is closed only on request.
fn check_named(forgotten: &[Incident], options: &PruneOptions) -> Result<()> {
    let is_unasked = |incident: &&Incident| {
        let is_named = options.drop_streams.contains(&incident.stream)
            || (options.forget.as_ref()).is_some_and(|names| names.matches(&incident.stream));
        incident.is_severe() && !is_named
    };
    match forgotten.iter().find(is_unasked) {
        Some(incident) => Err(RepositoryError::Refused(format!(
            "{incident}; --drop-history would remove that state, so add --forget {} if it is no longer needed",
            incident.stream
        ))),
        None => Ok(()),
    }
}

/// An accepted loss is needed until a point has recorded it. But points keep a lost position for as long as the consumer lacks it.
fn accepted_losses(earlier: &Pruned, newest: u64, acceptance: Acceptance) -> Vec<AcceptedLoss> {
    let is_needed =
        |accepted: &&AcceptedLoss| accepted.point == newest || accepted.loss.is_of_position();
    let added = acceptance.losses.into_iter().map(|loss| AcceptedLoss {
        point: newest,
        loss,
    });
    earlier
        .accepted
        .iter()
        .filter(is_needed)
        .cloned()
        .chain(added)
        .collect()
}
