//! Finds the chain of a stream: the parts that have its messages at a point.

use std::collections::BTreeMap;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use crate::error::{RepositoryError, Result, unless_damaged};
use crate::part::{PartId, directory_of, prefix_of, verify_content};
use crate::point::{Point, StreamAtPoint, Version, marks_text};
use crate::repository::Repository;
use crate::store::{Listed, PARALLEL, Store};

/// A part in the store.
#[derive(Clone)]
pub(crate) struct StoredPart {
    pub(crate) id: PartId,
    pub(crate) name: String,
    pub(crate) bytes: u64,
}

/// Returns the parts of a version, oldest first. It fails if one is missing, but reads none.
pub(crate) async fn find_chain(
    store: &Store,
    stream: &str,
    version: &Version,
) -> Result<Vec<StoredPart>> {
    let head =
        PartId::parse(&version.part).ok_or_else(|| RepositoryError::missing(&version.part))?;
    let first = version.earlier.min().unwrap_or(head.point);
    let mut listed = store.list(&directory_of(stream), &prefix_of(stream, first));
    let mut candidates = BTreeMap::<u64, Vec<Listed>>::new();
    while let Some(object) = listed.try_next().await? {
        let point = PartId::parse(&object.0).map_or(0, |id| id.point);
        if point == head.point || version.earlier.contains(point) {
            candidates.entry(point).or_default().push(object);
        }
    }
    let of = |point| candidates.get(&point).map_or(&[][..], Vec::as_slice);
    for trusts_names in [true, false] {
        let find = |point| async move {
            let name = match of(point) {
                [(name, _)] if trusts_names => name.clone(),
                _ => version.part_name(store, stream, point).await?,
            };
            select(of(point), &name)
        };
        let finding: Vec<_> = version.earlier.iter().map(find).collect();
        let mut parts: Vec<_> = stream::iter(finding)
            .buffered(PARALLEL)
            .try_collect()
            .await?;
        if marks_text(parts.iter().map(|part| part.id.mark)) == version.earlier_marks {
            parts.push(select(of(head.point), &version.part)?);
            return Ok(parts);
        }
    }
    Err(RepositoryError::damaged(
        &version.part,
        "continues other parts than the repository has",
    ))
}

fn select(candidates: &[Listed], name: &str) -> Result<StoredPart> {
    let found = candidates.iter().find(|(candidate, _)| candidate == name);
    let (id, (name, bytes)) = PartId::parse(name)
        .zip(found.cloned())
        .ok_or_else(|| RepositoryError::missing(name))?;
    Ok(StoredPart { id, name, bytes })
}

/// Reads parts, and compares each with its digest.
pub(crate) async fn verify_parts(store: &Store, parts: &[StoredPart]) -> Result<()> {
    let reads: Vec<_> = parts
        .iter()
        .map(|part| verify_content(store, &part.name, part.bytes))
        .collect();
    let reads = stream::iter(reads).buffer_unordered(PARALLEL);
    reads.try_collect().await
}

pub(crate) async fn describe_stream(
    store: &Store,
    point: &Point,
    stream: &str,
) -> Result<Option<StreamAtPoint>> {
    if !point.streams.contains_key(stream) {
        return Ok(None);
    }
    Ok(Some(
        point.describe(stream, &point.version(store, stream).await?),
    ))
}

pub(crate) async fn describe_streams(
    store: &Store,
    point: &Point,
) -> Result<BTreeMap<String, Result<StreamAtPoint>>> {
    let describe = |stream| async move {
        let version = point.version(store, stream).await?;
        let mut parts = find_chain(store, stream, &version).await?;
        // A writer that could not replace a damaged part names it in the failure of its stream.
        let failure = point.failure_of(stream).unwrap_or_default();
        parts.retain(|part| failure.contains(&part.name));
        verify_parts(store, &parts).await?;
        Ok(point.describe(stream, &version))
    };
    let streams = point.streams().map(|stream| async move {
        Ok((stream.to_owned(), unless_damaged(describe(stream).await)?))
    });
    let streams: Vec<_> = streams.collect();
    stream::iter(streams).buffered(PARALLEL).try_collect().await
}

impl Repository {
    /// Describes one stream of a point, if the point has it.
    ///
    /// # Errors
    /// If the store can't be read, or an earlier point that describes the stream is damaged.
    pub async fn stream(&self, point: &Point, stream: &str) -> Result<Option<StreamAtPoint>> {
        describe_stream(&self.store, point, stream).await
    }

    /// Describes the streams of a point, and checks that their parts exist. It reads only those that the writer has found damaged.
    ///
    /// # Errors
    /// If the store can't be read. A missing object is the result of its stream.
    pub async fn streams(&self, point: &Point) -> Result<BTreeMap<String, Result<StreamAtPoint>>> {
        describe_streams(&self.store, point).await
    }
}
