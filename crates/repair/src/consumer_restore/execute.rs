//! Executes the plan for a consumer, and puts a replaced one back if that fails.

use serde_json::Value;

use super::placement::{Placement, Start};
use super::plan::{ConsumerAction, ConsumerPlan};
use lifeboat_client::internal::{Connection, RequestError};
use lifeboat_engine::internal::backup::{BackupError, Result};
use lifeboat_engine::internal::continuity::own_time_ns;
use lifeboat_engine::internal::undo::refusal;
use lifeboat_model::internal::{parse_time_ns, time_text};

/// A new consumer is paused until it is moved. The pause ends by itself, in case the user may not end it.
const PAUSE_NS: i64 = 60_000_000_000;
const PAUSE_FIELD: &str = "pause_until";

impl ConsumerPlan {
    /// Executes a plan that has no obstacles and needs no reload. Returns further notes.
    ///
    /// # Errors
    /// If a server rejects a request or does not respond. The error says whether a replaced consumer is back.
    pub async fn execute(&self, connection: &Connection) -> Result<Vec<String>> {
        let (stream, name) = (&self.stream, &self.consumer);
        match (self.action, self.saved.start) {
            (ConsumerAction::Move, Start::Moved(next)) => {
                let moved = connection.move_consumer(stream, name, next).await;
                moved.map_err(self.failed("moving"))?;
                Ok(Vec::new())
            }
            (ConsumerAction::Create, _) => self.create(connection, &self.saved).await,
            (ConsumerAction::Replace, _) => {
                let removed = connection.remove_consumer(stream, name).await;
                removed.map_err(self.failed("deleting"))?;
                match self.create(connection, &self.saved).await {
                    Ok(notes) => Ok(notes),
                    Err(error) => Err(self.put_back(connection, error).await),
                }
            }
            (ConsumerAction::Skip | ConsumerAction::Reload | ConsumerAction::Move, _) => {
                Ok(Vec::new())
            }
        }
    }

    /// A push consumer delivers as soon as it exists, and a worker can be polling.
    async fn create(&self, connection: &Connection, placement: &Placement) -> Result<Vec<String>> {
        let (stream, name) = (&self.stream, &self.consumer);
        let mut config = placement.config.clone();
        let pause_end_ns = own_time_ns().unwrap_or(0) + PAUSE_NS;
        let saved_pause = config.get(PAUSE_FIELD).and_then(Value::as_str);
        let pauses = matches!(placement.start, Start::Moved(_))
            && saved_pause.and_then(parse_time_ns) < Some(pause_end_ns);
        if pauses {
            config.insert(
                PAUSE_FIELD.to_owned(),
                Value::from(time_text(Some(pause_end_ns))),
            );
        }
        let created = connection.put_consumer(stream, name, &config, true).await;
        created.map_err(self.failed("creating"))?;

        if let Err(error) = self.reach_position(connection, placement.start).await {
            // At a wrong position, it would repeat or skip messages.
            let removed = connection.remove_consumer(stream, name).await;
            let outcome = match removed {
                Ok(()) => String::from("it is deleted again; repeat this command"),
                Err(error) => format!(
                    "it exists at a wrong position ({error}); stop its clients, and repeat this command with --if-exists replace"
                ),
            };
            return Err(BackupError::ReplaceFailed {
                failure: Box::new(error),
                outcome,
            });
        }
        if pauses && let Err(error) = connection.resume_consumer(stream, name, pause_end_ns).await {
            return Ok(vec![format!(
                "it stays paused until {} ({error})",
                time_text(Some(pause_end_ns))
            )]);
        }
        Ok(Vec::new())
    }

    async fn reach_position(&self, connection: &Connection, start: Start) -> Result<()> {
        let (stream, name) = (&self.stream, &self.consumer);
        match start {
            Start::Moved(next) => connection
                .move_consumer(stream, name, next)
                .await
                .map_err(self.failed("moving")),
            Start::AtEnd(next)
                if self
                    .has_skipped(connection, next)
                    .await
                    .map_err(self.failed("checking"))? =>
            {
                let reason =
                    format!("message {next} has just arrived, and consumer {name} would skip it");
                Err(refusal(stream, reason))
            }
            Start::AtEnd(_) | Start::Declared | Start::Rewritten(_) => Ok(()),
        }
    }

    /// Whether a message from this sequence on is older than the consumer.
    async fn has_skipped(&self, connection: &Connection, next: u64) -> Result<bool, RequestError> {
        let Some(message) = connection.next_message(&self.stream, next).await? else {
            return Ok(false);
        };
        let consumers = connection.list_consumers(&self.stream).await?.infos;
        let own = consumers
            .into_iter()
            .find(|info| info.name == self.consumer);
        let created_ns = own.and_then(|info| parse_time_ns(&info.created?));
        Ok(created_ns.is_none_or(|created_ns| message.time_ns <= created_ns))
    }

    fn failed(&self, doing: &str) -> impl FnOnce(RequestError) -> BackupError {
        BackupError::request(format!(
            "{doing} consumer {} of stream {}",
            self.consumer, self.stream
        ))
    }

    async fn put_back(&self, connection: &Connection, failure: BackupError) -> BackupError {
        let Some(existing) = &self.existing else {
            return failure;
        };
        let outcome = match self.create(connection, existing).await {
            Ok(_) => String::from("the earlier consumer is back at its ack floor"),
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
