//! Lets steps use the streams that clients have created. What a step changes there is recorded as a change by that client.

use serde_json::{Map, Value};

use crate::environment::context::DrillContext;
use crate::environment::step_error::{Outcome, failed, not_run};
use crate::environment::workload::Publisher;
use crate::history::{AppConsumer, AppEvent, ConsumerRules};
use lifeboat_spec::internal::{Config, StreamSpec, change_consumer_fields};

impl DrillContext<'_> {
    /// The streams that applications use, and that the scenario does not declare.
    pub(crate) fn client_streams(&self) -> Vec<StreamSpec> {
        let mut names = self.followed_streams();
        names.retain(|name| self.stream(name).is_err());
        self.apps.faults().targets(|targets| {
            let specs = names.iter().map(|name| {
                let mut spec = StreamSpec::of_client(
                    name,
                    &targets.streams.get(name).cloned().unwrap_or_default(),
                );
                let consumers = targets
                    .workers
                    .iter()
                    .filter(|consumer| consumer.stream == *name);
                spec.external_consumers
                    .extend(consumers.map(|consumer| consumer.name.clone()));
                spec
            });
            specs.collect()
        })
    }

    /// The existing streams that applications can use, with their current settings.
    pub(crate) fn streams_of_apps(&self) -> Vec<StreamSpec> {
        let mut names = self.followed_streams();
        names.retain(|name| !self.intent.lock().may_be_deleted(name));
        self.apps.faults().targets(|targets| {
            let streams = targets
                .current_streams()
                .filter(|(name, _)| names.contains(*name));
            streams
                .map(|(name, config)| StreamSpec::of_client(name, config))
                .collect()
        })
    }

    /// Returns a declared stream, or one of a client.
    pub(crate) fn any_stream(&self, name: &str) -> Outcome<StreamSpec> {
        self.stream(name).cloned().or_else(|unknown| {
            self.client_streams()
                .into_iter()
                .find(|stream| stream.name == name)
                .ok_or(unknown)
        })
    }

    pub(crate) fn any_publisher(&self, stream: &str) -> Outcome<Publisher> {
        if self.stream(stream).is_ok() {
            return self.publisher(stream).cloned();
        }
        let spec = self.any_stream(stream)?;
        let mut publishers = self.client_publishers.lock();
        let publisher = publishers.entry(spec.name.clone());
        Ok(publisher
            .or_insert_with(|| {
                Publisher::new(self.recorder.for_stream(&spec), &spec, self.setup.workload)
            })
            .clone())
    }

    /// Follows the fields that a step sets in the configuration of any stream.
    pub(crate) fn follow_change(&self, stream: &str, fields: &Map<String, Value>) {
        let changed = self.apps.faults().targets(|targets| {
            let config = targets.streams.get_mut(stream)?;
            config.extend(fields.clone());
            Some(config.clone())
        });
        if changed.is_some() && !fields.is_empty() && self.stream(stream).is_err() {
            self.record_as_client(
                stream,
                &AppEvent::StreamConfigured {
                    stream: stream.to_owned(),
                    config: changed,
                },
            );
        }
    }

    /// Creates or updates a durable consumer of a client's stream.
    pub(crate) async fn put_client_consumer(
        &self,
        stream: &str,
        name: &str,
        changes: &Config,
    ) -> Outcome {
        let connection = self.connection().await?;
        let existing = connection
            .consumer_config(stream, name)
            .await
            .map_err(not_run)?;
        let is_new = existing.is_none();
        let mut fields = existing.unwrap_or_else(|| {
            Map::from_iter(
                [("durable_name", name), ("ack_policy", "explicit")]
                    .map(|(field, value)| (field.to_owned(), value.into())),
            )
        });
        change_consumer_fields(&mut fields, changes).map_err(|error| not_run(error.message))?;
        connection
            .put_consumer(stream, name, &fields, is_new)
            .await
            .map_err(failed)?;
        let config = connection
            .consumer(stream, name)
            .info()
            .await
            .map_err(failed)?
            .config;
        let rules = ConsumerRules::with_config(config, true);
        self.record_as_client(
            stream,
            &AppEvent::ConsumerFound(AppConsumer::new(stream, name), rules),
        );
        Ok(())
    }

    pub(crate) async fn delete_client_consumer(&self, stream: &str, name: &str) -> Outcome {
        let connection = self.connection().await?;
        self.record_as_client(
            stream,
            &AppEvent::ConsumerDeleted(AppConsumer::new(stream, name)),
        );
        connection
            .consumer(stream, name)
            .delete()
            .await
            .map_err(failed)
    }

    fn record_as_client(&self, stream: &str, event: &AppEvent) {
        for app in self.apps.all() {
            if app.activity(|activity| activity.streams.contains(stream)) {
                app.record(event.clone());
            }
        }
    }
}
