//! Decides up to which point a prune removes the versions of single streams.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::TryStreamExt as _;

use crate::catalog::Catalog;
use crate::error::{RepositoryError, Result};
use crate::incident::Incident;
use crate::part::{PartId, directory_of};
use crate::point::Point;

/// Returns the last point whose version is removed, for each stream to drop and each whose history is dropped.
pub(crate) async fn decide_drops(
    catalog: &Catalog,
    newest: &Point,
    streams: &BTreeSet<String>,
    histories: &BTreeSet<String>,
) -> Result<BTreeMap<String, u64>> {
    let mut dropped = BTreeMap::new();
    for stream in streams.union(histories) {
        let refused = |reason: &str| RepositoryError::Refused(format!("stream {stream} {reason}"));
        // Some file systems keep the parts of both in one directory.
        if let Some(twin) =
            (newest.streams()).find(|one| one != stream && one.eq_ignore_ascii_case(stream))
        {
            return Err(refused(&format!(
                "can't be dropped while the repository has {twin}"
            )));
        }
        let is_selected = (newest.unconfirmed.get(stream))
            .map_or(newest.streams.contains_key(stream), |one| {
                one.failure.is_some()
            });
        let last = match (
            newest.streams.contains_key(stream),
            streams.contains(stream),
        ) {
            (_, true) if is_selected => {
                return Err(refused(
                    "is still backed up; delete it or add it to --exclude, and drop it after the next point",
                ));
            }
            (_, true) => newest.number,
            (true, false) => {
                (newest.version(&catalog.store, stream).await?.since).saturating_sub(1)
            }
            (false, false) => return Err(refused("is not in the newest point; use --drop")),
        };
        let (mut parts, mut has_parts) = (catalog.store.list(&directory_of(stream), ""), false);
        while !has_parts && let Some((name, _)) = parts.try_next().await? {
            has_parts = PartId::parse(&name).is_some_and(|id| id.point <= last);
        }
        if !has_parts {
            return Err(RepositoryError::InvalidInput(
                match streams.contains(stream) {
                    true => format!(
                        "the repository has no stream {stream}; `lifeboat repo list` shows its streams"
                    ),
                    false => format!(
                        "stream {stream} has nothing from before its last full backup; add one with `lifeboat backup stream \
                     {stream} --repo LOCATION --full`"
                    ),
                },
            ));
        }
        dropped.insert(stream.clone(), last);
    }
    Ok(dropped)
}

/// Returns the stream and the point of each incident whose earlier state is dropped.
pub(crate) async fn dropped_states<'a>(
    catalog: &Catalog,
    open: &'a [Incident],
    dropped: &BTreeMap<String, u64>,
) -> Result<BTreeSet<(&'a String, u64)>> {
    let mut lost = BTreeSet::new();
    for incident in open {
        // A stream that was saved in the background has a full backup with a number before its incident.
        if let Some(last) = dropped.get(&incident.stream)
            && (incident.point_before <= *last
                || catalog
                    .point(incident.point_before)
                    .await?
                    .streams
                    .get(&incident.stream)
                    <= Some(last))
        {
            lost.insert((&incident.stream, incident.point));
        }
    }
    Ok(lost)
}
