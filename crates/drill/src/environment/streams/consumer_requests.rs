//! Creates, updates and deletes a consumer, and records that in the history and in the intended account.

use std::time::Duration;

use serde_json::{Map, Value};

use super::stream_update::repeat;
use crate::environment::consumer_intents::ConsumerIntent;
use crate::environment::context::DrillContext;
use crate::environment::step_error::{Outcome, failed, not_run};
use crate::history::{AccountFact, Event};
use crate::model::ConsumerRules;
use lifeboat_client::internal::{Connection, RequestError};
use lifeboat_spec::internal::{Config, StreamSpec, change_consumer_fields};

/// The status of a request that is wrong in itself.
const BAD_REQUEST: u16 = 400;

pub(crate) struct ConsumerRequests<'c, 'a> {
    pub(crate) context: &'c DrillContext<'a>,
    pub(crate) connection: Connection,
    pub(crate) stream: &'c StreamSpec,
    pub(crate) name: &'c str,
    pub(crate) within: Duration,
}

impl<'c, 'a> ConsumerRequests<'c, 'a> {
    pub(crate) async fn new(
        context: &'c DrillContext<'a>,
        stream: &str,
        name: &'c str,
        within: Duration,
    ) -> Outcome<Self> {
        let spec = context.stream(stream)?;
        // A lab starts the clients of its workload before it knows its steps.
        if !spec.all_consumers().any(|known| known == name) {
            return Err(not_run(format!(
                "{stream} has no consumer `{name}`; in a lab, declare it in `consumers`, or create it with your own client"
            )));
        }
        Ok(Self {
            context,
            connection: context.connection_to(stream).await?,
            stream: spec,
            name,
            within,
        })
    }

    /// Creates a consumer that does not exist. One that existed before gets its last settings with these changes.
    pub(crate) async fn add(&self, changes: &Config) -> Outcome {
        let existing = self
            .connection
            .consumer_config(&self.stream.name, self.name);
        if existing.await.map_err(not_run)?.is_some() {
            return Err(not_run(format!("{} exists already", self.name)));
        }
        let Ok(earlier) = self.intent() else {
            return self
                .create(self.stream.consumer_fields(self.name))
                .await
                .map_err(failed);
        };
        let is_lost_by_restore = self
            .stream
            .later_consumers
            .iter()
            .any(|name| name == self.name)
            && !self.context.intent.lock().is_original(&self.stream.name);
        if is_lost_by_restore {
            self.record_deletion();
        }
        if earlier.is_deleted || is_lost_by_restore {
            self.context.record(Event::ConsumerRecreated {
                stream: self.stream.name.clone(),
                consumer: self.name.to_owned(),
                after: 0,
            });
        }
        self.create(changed(earlier.requested, changes)?)
            .await
            .map_err(failed)
    }

    pub(crate) async fn create(&self, fields: Map<String, Value>) -> Result<(), String> {
        let Self {
            connection, name, ..
        } = self;
        let stream = &self.stream.name;
        let rules = ConsumerRules(&fields);
        let create = || async {
            connection
                .create_consumer(stream, &Value::Object(fields.clone()))
                .await?;
            let created = connection.consumer(stream, name).info().await?;
            // Later messages were stored after the consumer had chosen its start.
            let starts_after = match rules.deliver_policy() {
                "new" | "last" | "last_per_subject" => {
                    connection.stream_info(stream).await?.state.last_seq
                }
                _ => rules.skipped_sequences(),
            };
            Ok((created.config, starts_after))
        };
        let created = repeat(self.within, create, is_invalid).await;
        let (config, starts_after) = created
            .map_err(|error| format!("consumer {name} of {stream} was not created: {error}"))?;
        let was_deleted = self.intent().is_ok_and(|earlier| earlier.is_deleted);
        if was_deleted || !self.stream.is_plain() {
            self.record_creation(fields.clone(), starts_after);
        }
        self.set_intent(ConsumerIntent {
            requested: fields,
            config,
            updated_at: None,
            is_deleted: false,
        });
        Ok(())
    }

    pub(crate) async fn update(&self, changes: &Config) -> Outcome {
        let stream = &self.stream.name;
        let earlier = self.begin_change()?;
        let requested = changed(earlier.requested, changes)?;
        let update = || async {
            self.connection
                .put_consumer(stream, self.name, &requested, false)
                .await?;
            // After a restart, a single server responds to the first update with the former configuration.
            let config = self
                .connection
                .consumer(stream, self.name)
                .info()
                .await?
                .config;
            Ok((
                config,
                self.connection.stream_info(stream).await?.state.last_seq,
            ))
        };
        let is_final = |error: &RequestError| error.err_code().is_some() && !error.is_transient();
        let updated = repeat(self.within, update, is_final).await;
        let updated_at = updated
            .as_ref()
            .ok()
            .map(|(_, last_sequence)| *last_sequence);
        self.record(AccountFact::ConsumerUpdated {
            stream: stream.clone(),
            consumer: self.name.to_owned(),
            config: requested.clone(),
            last_sequence: updated_at,
        });
        let (config, _) = updated.map_err(failed)?;
        let config = changed(config, changes)?;
        self.set_intent(ConsumerIntent {
            requested,
            config,
            updated_at,
            is_deleted: false,
        });
        Ok(())
    }

    pub(crate) async fn delete(&self) -> Outcome {
        let earlier = self.begin_change()?;
        // A late acknowledgement would otherwise reach the next consumer of this name.
        let _pause = self
            .context
            .recorder
            .clients
            .switches()
            .pause_consumers()
            .await;
        self.record_deletion();
        self.set_intent(ConsumerIntent {
            is_deleted: true,
            ..earlier
        });
        let consumer = self.connection.consumer(&self.stream.name, self.name);
        let delete = || async {
            match consumer.delete().await {
                // An earlier attempt, whose response was lost, has succeeded.
                Err(error) if error.is_consumer_not_found() => Ok(()),
                response => response,
            }
        };
        repeat(self.within, delete, is_invalid)
            .await
            .map_err(failed)
    }

    /// Returns the consumer as it is. The history of a lab has no settings of a plain one so far, so they are added.
    fn begin_change(&self) -> Outcome<ConsumerIntent> {
        let intent = self.intent()?;
        let is_unchanged = intent.updated_at.is_none()
            && intent.requested == self.stream.consumer_fields(self.name);
        if self.stream.is_plain() && is_unchanged {
            self.record_creation(intent.requested.clone(), 0);
        }
        Ok(intent)
    }

    fn intent(&self) -> Outcome<ConsumerIntent> {
        let intent = self
            .context
            .intent
            .lock()
            .consumer(&self.stream.name, self.name);
        intent.ok_or_else(|| not_run(format!("{} was not created", self.name)))
    }

    fn set_intent(&self, intent: ConsumerIntent) {
        self.context
            .intent
            .lock()
            .set_consumer(&self.stream.name, self.name, intent);
    }

    fn record_deletion(&self) {
        self.record(AccountFact::ConsumerDeleted {
            stream: self.stream.name.clone(),
            consumer: self.name.to_owned(),
        });
    }

    fn record_creation(&self, config: Map<String, Value>, starts_after: u64) {
        let mut external = self.stream.external_consumers.iter();
        self.record(AccountFact::ConsumerCreated {
            stream: self.stream.name.clone(),
            consumer: self.name.to_owned(),
            config,
            starts_after,
            is_external: external.any(|name| name == self.name),
        });
    }

    fn record(&self, fact: AccountFact) {
        self.context.record(Event::Account { fact });
    }
}

pub(crate) fn changed(
    mut fields: Map<String, Value>,
    changes: &Config,
) -> Outcome<Map<String, Value>> {
    change_consumer_fields(&mut fields, changes).map_err(|error| not_run(error.message))?;
    Ok(fields)
}

/// Servers also respond with this status while they cannot place a consumer.
fn is_invalid(error: &RequestError) -> bool {
    matches!(error, RequestError::Rejected { code: BAD_REQUEST, description, .. }
        if !description.contains("peers") && !description.contains("insufficient"))
}
