//! Updates the configuration of a stream.

use std::time::Duration;

use lifeboat_wait::{Probe, until};

use super::prelude::*;
use crate::environment::{change_unavailable_stream, changed_fields};
use lifeboat_client::internal::RequestError;
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_spec::internal::{Config, Place, config_fields, fields_of, subjects_of};

/// An election takes up to nine seconds, and can fail.
const UPDATED_WITHIN: Duration = Duration::from_secs(30);

/// Update the configuration of a stream
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Update {
    /// Stream to update
    stream: At<String>,
    /// Fields to change, as the server names them, such as `max_age` or `subjects`
    config: Config,
    /// The servers have to reject the request
    #[serde(default)]
    fails: bool,
    /// The stream is unavailable: the meta leader carries out the request, but no server responds
    #[serde(default)]
    unavailable: bool,
}

impl Update {
    /// The names of the fields to change.
    fn fields(&self) -> String {
        let fields: Vec<_> = self.config.keys().map(|key| key.as_str()).collect();
        fields.join(", ")
    }
}

impl fmt::Display for Update {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "update {} of {}", self.fields(), self.stream)
    }
}

impl Action for Update {
    const WEIGHT: usize = 3;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.stream(&self.stream)?;
        if self.config.is_empty() {
            return Err(self.stream.error("`config` is empty"));
        }
        if self.fails && self.unavailable {
            let message = "`fails` and `unavailable` exclude each other: no server responds";
            return Err(self.stream.error(message));
        }
        if self.fails {
            return config_fields(&self.config, Place::Update).map(drop);
        }
        if let Some(replicas) = StreamConfig::of(&fields_of(&self.config)).stated_replicas() {
            scope.set_replicas(&self.stream, Some(replicas));
        }
        scope.change_config(&self.stream, &self.config, Place::Update)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let stream = &*self.stream;
        let connection = context.connection_to(stream).await?;
        if self.unavailable {
            let changes = fields_of(&self.config);
            change_unavailable_stream(&connection, &context.any_stream(stream)?, changes.clone())
                .await;
            // The request has the declared values of all other fields, and may be lost.
            let mut intent = context.intent.lock();
            intent.allow_former(stream);
            intent.allow(stream, changes);
            return Ok(());
        }
        let config = connection.stream_config(stream).await.map_err(failed)?;
        let mut config = config.ok_or_else(|| failed(format!("stream {stream} does not exist")))?;
        config.extend(fields_of(&self.config));
        let request = async || connection.put_stream(stream, &config, false).await;
        if self.fails {
            let response = request().await;
            // A request without a response can be carried out later.
            if !response.as_ref().is_err_and(RequestError::is_rejection) {
                context.intent.lock().allow(stream, fields_of(&self.config));
            }
            return response.map(drop).map_err(failed);
        }
        context.intent.lock().allow(stream, fields_of(&self.config));
        // There may be no meta leader at the moment.
        let updated = until(UPDATED_WITHIN, || async {
            match request().await {
                Err(error) if error.is_transient() => Probe::Pending(error.to_string()),
                updated => Probe::Ready(updated),
            }
        });
        let updated = updated.await.map_err(failed)?.map_err(failed)?;
        // Servers change other fields, too: for example, when they seal a stream.
        let mut changes = fields_of(&self.config);
        changes.extend(changed_fields(&config, &updated));
        context.follow_change(stream, &changes);
        context.intent.lock().change(stream, changes);
        let requested = fields_of(&self.config);
        if requested.contains_key("subjects")
            && let Ok(publisher) = context.any_publisher(stream)
        {
            let subjects = subjects_of(&requested).map(str::to_owned);
            publisher.customization.update_subjects(subjects.collect());
        }
        // Older servers ignore fields that they do not know.
        let is_scalar = |value: &Value| !value.is_object() && !value.is_array();
        let mut scalars = requested.iter().filter(|(_, value)| is_scalar(value));
        let ignored = scalars.find(|(field, value)| {
            let actual = updated.get(*field);
            actual != Some(value) && !(is_default(value) && actual.is_none_or(is_default))
        });
        match ignored {
            Some((field, value)) => {
                let actual = updated.get(field).unwrap_or(&Value::Null);
                Err(failed(format!(
                    "{field} is {actual} after the update, not {value}"
                )))
            }
            None => Ok(()),
        }
    }

    fn must_fail(&self) -> bool {
        self.fails
    }

    fn fault(&self) -> Option<String> {
        Some(format!("update {}", self.fields()))
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let config = if plan.subjects.is_some() {
            plan.require_quorum()?;
            plan.choose(&[
                json!({ "max_msgs": 20 }),
                json!({ "max_msgs": -1 }),
                json!({ "max_msgs_per_subject": 1 }),
                json!({ "max_msgs_per_subject": 3 }),
                json!({ "max_msgs_per_subject": -1 }),
                json!({ "subjects": ["orders.>", "returns.>"] }),
                json!({ "subjects": ["orders.*", "orders.*.>"] }),
            ])
        } else {
            json!({ "num_replicas": plan.scale()? })
        };
        Some(json!({ "stream": ClusterPlan::STREAM, "config": config }))
    }
}

/// Whether a value means the same as a missing one.
fn is_default(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::String(text) => text.is_empty(),
        Value::Number(number) => matches!(number.as_i64(), Some(0 | -1)),
        Value::Bool(true) | Value::Array(_) | Value::Object(_) => false,
    }
}
