//! Removes old points, and the objects that only they need.
//!
//! It needs no lock. A writer continues only the newest point, which is always kept, and names its parts after the next one.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use time::OffsetDateTime;

use crate::catalog::{Catalog, Moment, Pruned};
use crate::chain::find_chain;
use crate::document::{self, POINTS, PRUNES};
use crate::error::{RepositoryError, Result};
use crate::part::{DATA, PartId, directory_of};
use crate::point::{Incident, Point};
use crate::repository::Repository;
use crate::store::PARALLEL;
use lifeboat_archive::Sequences;
use lifeboat_archive::model::NameFilter;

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
    /// Whether to change nothing.
    pub dry_run: bool,
}

/// What a prune has removed, or would remove.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct PruneSummary {
    /// The points that are no longer listed.
    pub removed: Sequences,
    /// The points that are still listed.
    pub kept: Sequences,
    /// The incidents that were closed.
    pub forgotten: Vec<Incident>,
    /// The incidents that are still open.
    pub incidents: Vec<Incident>,
    /// The number of deleted parts.
    pub parts: u64,
    /// Their size in bytes.
    pub bytes: u64,
}

/// The points whose parts are needed, by the directory of their stream in lower case: some file systems ignore the case.
type Needed = BTreeMap<String, Sequences>;

impl Repository {
    /// Removes old points. It keeps the newest one, and the one before each open incident. An interrupted prune is completed
    /// by the next one.
    ///
    /// # Errors
    /// If the store can't be changed, or another prune runs. Damage that hides what a kept point needs is an error too, and so
    /// is a missing part of the newest one.
    pub async fn prune(&self, options: &PruneOptions) -> Result<PruneSummary> {
        let catalog = self.catalog().await?;
        let newest = catalog
            .choose(Some(Moment::Latest), &NameFilter::default())
            .await?;
        let (pruned, forgotten) = decide(&catalog, &newest, options).await?;
        let needed = self.find_needed(&pruned).await?;
        let kept = pruned.listed(newest.number);
        let mut summary = PruneSummary {
            removed: catalog.numbers() - &kept,
            incidents: pruned.incidents.clone(),
            kept,
            forgotten,
            ..PruneSummary::default()
        };
        if !summary.removed.is_empty() {
            self.check_restorable(&newest).await?;
        }
        let has_decided = !summary.removed.is_empty() || !summary.forgotten.is_empty();
        if has_decided && !options.dry_run {
            if !summary.removed.is_empty() {
                // The decision hides the points at once, also if the store then refuses to delete them.
                let absent = vec![POINTS.name(0), format!("{DATA}/=absent")];
                self.store.delete(absent).await?;
            }
            let name = PRUNES.name(pruned.number);
            self.store
                .commit(&name, document::encode(&name, &pruned)?)
                .await?;
        }
        let garbage = self.store.list(DATA, "").try_filter(|(name, _)| {
            let point = PartId::parse(name).map_or(u64::MAX, |id| id.point);
            let points = name
                .rsplit_once('/')
                .and_then(|(directory, _)| needed.get(&directory.to_lowercase()));
            std::future::ready(
                point < pruned.first && !points.is_some_and(|points| points.contains(point)),
            )
        });
        let mut batches = garbage.chunks(BATCH);
        while let Some(batch) = batches.next().await {
            let (names, sizes): (Vec<String>, Vec<u64>) =
                batch.into_iter().collect::<Result<_>>()?;
            summary.parts += names.len() as u64;
            summary.bytes += sizes.iter().sum::<u64>();
            if !options.dry_run {
                self.store.delete(names).await?;
            }
        }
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

    /// Checks that the parts of a point exist, before the points go that could replace it.
    async fn check_restorable(&self, point: &Point) -> Result<()> {
        let checks = point.streams().map(|stream| async move {
            let version = point.version(&self.store, stream).await?;
            find_chain(&self.store, stream, &version).await.map(drop)
        });
        let checks = stream::iter(checks.collect::<Vec<_>>()).buffer_unordered(PARALLEL);
        checks.try_collect().await
    }

    /// Later points need only what the first one needs, and their own parts.
    async fn find_needed(&self, pruned: &Pruned) -> Result<Needed> {
        let mut needed = Needed::new();
        for number in pruned
            .listed(pruned.first)
            .iter()
            .filter(|number| *number > 1 || pruned.first > 1)
        {
            let point = Point::read(&self.store, number).await?;
            for (stream, own) in &point.streams {
                let points = needed
                    .entry(directory_of(stream).to_lowercase())
                    .or_default();
                *points |= point.version(&self.store, stream).await?.earlier;
                points.insert(*own);
            }
        }
        Ok(needed)
    }
}

/// Returns what stays listed, and the incidents that are closed.
async fn decide(
    catalog: &Catalog,
    newest: &Point,
    options: &PruneOptions,
) -> Result<(Pruned, Vec<Incident>)> {
    let earlier = &catalog.pruned;
    let mut first = earlier.first.max(1);
    if let Some(time) = options.keep_since {
        first = first.max(
            catalog
                .last_until(time)
                .await?
                .0
                .map_or(0, |point| point.number),
        );
    }
    let is_forgotten = |incident: &Incident| {
        options
            .forget
            .as_ref()
            .is_some_and(|names| names.matches(&incident.stream))
    };
    let (forgotten, incidents): (Vec<_>, Vec<_>) = earlier
        .open_incidents(newest)
        .into_iter()
        .partition(is_forgotten);
    if options.forget.is_some() && forgotten.is_empty() {
        let reason = "no stream of this name has an open incident; `lifeboat repo list` shows them";
        return Err(RepositoryError::InvalidInput(reason.into()));
    }
    let mut kept: BTreeSet<u64> = incidents.iter().map(|one| one.point_before).collect();
    if options.keep_since.is_none() {
        kept.extend(&earlier.kept);
    }
    let pruned = Pruned {
        kept,
        number: earlier.number + 1,
        first,
        newest: newest.number,
        incidents,
    };
    Ok((pruned, forgotten))
}
