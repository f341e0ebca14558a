//! Executes the plan for a consumer, and puts a replaced one back if that fails.

use super::plan::{ConsumerAction, ConsumerPlan, Placement};
use crate::backup::error::{BackupError, Result};
use crate::jetstream::{Connection, RequestError};

impl ConsumerPlan {
    /// Executes a plan that has no obstacles.
    ///
    /// # Errors
    /// If a server rejects a request or does not respond. The error says whether a replaced consumer is back.
    pub async fn execute(&self, connection: &Connection) -> Result<()> {
        let (stream, name) = (&self.stream, &self.consumer);
        let failed =
            |doing| BackupError::request(format!("{doing} consumer {name} of stream {stream}"));
        match self.action {
            ConsumerAction::Skip => Ok(()),
            ConsumerAction::Move => self
                .advance(connection, &self.saved)
                .await
                .map_err(failed("moving")),
            ConsumerAction::Create => self
                .create(connection, &self.saved)
                .await
                .map_err(failed("creating")),
            ConsumerAction::Replace => {
                let removed = connection.remove_consumer(stream, name).await;
                removed.map_err(failed("deleting"))?;
                match self.create(connection, &self.saved).await {
                    Ok(()) => Ok(()),
                    Err(error) => Err(self.put_back(connection, failed("creating")(error)).await),
                }
            }
        }
    }

    async fn create(
        &self,
        connection: &Connection,
        placement: &Placement,
    ) -> Result<(), RequestError> {
        let config = &placement.config;
        connection
            .put_consumer(&self.stream, &self.consumer, config, true)
            .await?;
        self.advance(connection, placement).await
    }

    async fn advance(
        &self,
        connection: &Connection,
        placement: &Placement,
    ) -> Result<(), RequestError> {
        match placement.move_to {
            Some(next) => {
                connection
                    .move_consumer(&self.stream, &self.consumer, next)
                    .await
            }
            None => Ok(()),
        }
    }

    async fn put_back(&self, connection: &Connection, failure: BackupError) -> BackupError {
        let Some(existing) = &self.existing else {
            return failure;
        };
        let outcome = match self.create(connection, existing).await {
            Ok(()) => String::from("the earlier consumer is back at its ack floor"),
            Err(error) => format!(
                "the earlier consumer could not be created again either ({error}); repeat this command"
            ),
        };
        BackupError::ReplaceFailed {
            failure: Box::new(failure),
            outcome,
        }
    }
}
