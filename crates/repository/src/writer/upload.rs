//! Uploads the parts of a round.

use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use super::state::State;
use crate::error::{RepositoryError, Result};
use crate::part;
use crate::point::Point;
use crate::repository::Repository;
use lifeboat_engine::internal::backup::Changes;

/// The number of parts that are uploaded at the same time.
const PARALLEL_UPLOADS: usize = 4;

/// Uploads the parts of a point, and adds their versions to it.
pub(super) async fn upload(
    repository: &Repository,
    state: &State,
    changes: &Changes,
    point: &mut Point,
) -> Result<()> {
    let number = point.number;
    let uploads = changes.streams.iter().map(|(stream, change)| async move {
        let (name, bytes) = part::upload(
            &repository.store,
            stream,
            number,
            change,
            &repository.recipients,
        )
        .await?;
        Ok::<_, RepositoryError>((stream.clone(), state.version(stream, change, name), bytes))
    });
    let mut uploads = stream::iter(uploads.collect::<Vec<_>>()).buffer_unordered(PARALLEL_UPLOADS);
    while let Some((stream, version, bytes)) = uploads.try_next().await? {
        point.versions.insert(stream, version);
        point.added_bytes += bytes;
    }
    Ok(())
}
