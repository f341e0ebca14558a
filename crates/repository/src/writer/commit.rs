//! Uploads the parts of a point, and creates its document.

use super::background::Background;
use super::stages::Writer;
use super::state::State;
use super::upload::upload;
use crate::document::{self, POINTS};
use crate::error::{RepositoryError, Result, unless_damaged};
use crate::point::Point;
use crate::repository::Repository;
use crate::store::Store;
use lifeboat_engine::internal::backup::Changes;

impl Writer {
    pub(super) async fn store(
        &mut self,
        changes: &Changes,
        point: &mut Point,
        is_patient: bool,
    ) -> Result<()> {
        let repository = &self.repository.with_patience(is_patient);
        self.check_newest(repository).await?;
        let state = State::get(&mut self.state, repository, &mut self.events).await?;
        upload(repository, state, changes, point).await?;
        self.commit(&repository.store, point).await
    }

    /// Checks that the point which the next one continues still exists, and that the recipients are the same.
    pub(super) async fn check_newest(&mut self, repository: &Repository) -> Result<()> {
        if let Some(state) = &mut self.state
            && let Err(error) = unless_damaged(state.confirm(&repository.store).await)?
        {
            (self.state, self.background) = (None, Background::default());
            return Err(error);
        }
        repository.check_recipients().await
    }

    pub(super) async fn commit(&mut self, store: &Store, point: &Point) -> Result<()> {
        let name = POINTS.name(point.number);
        let state = self.state.take();
        let mut state = state.ok_or_else(|| RepositoryError::Conflict(name.clone()))?;
        let document = document::encode(&name, point)?;
        store.commit(&name, document.clone()).await?;
        // Another writer may have taken this number so long ago that its point is pruned. This one is then not listed.
        let dropped = state.pruned.dropped.clone();
        state.pruned.update(store).await?;
        if point.number < state.pruned.first {
            return Err(RepositoryError::Conflict(name));
        }
        state.advance(point.clone(), &document);
        // It must not continue a stream that was dropped meanwhile.
        self.state = Some(state).filter(|state| state.pruned.dropped == dropped);
        Ok(())
    }
}
