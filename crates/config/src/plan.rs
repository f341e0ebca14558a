//! Compares saved configurations with a server, and plans the changes. Planning changes nothing.

use std::collections::HashSet;
use std::fmt;

use serde::Serialize;
use serde_json::{Map, Value};

use super::error::{ConfigFilesError, Result};
use super::read::{Config, SavedConfigs};
use super::removals::{Update, find_removals};
use super::repeats::find_repeats;
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::BackupError;
use lifeboat_model::internal::config::{
    Change, ConfigKind, config_to_create, config_to_update, differences,
};
use lifeboat_model::internal::finding::Findings;

/// The steps that apply saved configurations to a server.
#[derive(Debug)]
pub struct Plan {
    /// The steps in order: streams, with origins before their mirrors, then consumers.
    pub steps: Vec<Step>,
    /// The updates that would remove or repeat messages, and the saved consumers that can't be created or could skip messages.
    pub findings: Findings,
}

/// A step of a plan: the action for one stream or consumer.
#[derive(Debug, Serialize)]
pub struct Step {
    /// The stream.
    pub stream: String,
    /// The consumer. `None` if the step concerns the stream itself.
    pub consumer: Option<String>,
    /// The sequence after which a new consumer starts, if it gets its saved position.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<u64>,
    /// The action.
    #[serde(flatten)]
    pub action: Action,
    /// The saved configuration.
    #[serde(skip)]
    pub(crate) saved: Config,
    /// The configuration to send.
    #[serde(skip)]
    pub(crate) config: Config,
}

/// The action of a step.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "lowercase", tag = "action")]
pub enum Action {
    /// Create the stream or consumer, because it does not exist.
    Create,
    /// Update the existing stream or consumer.
    Update {
        /// The fields that differ.
        changes: Vec<Change>,
    },
    /// Change nothing, because the stream or consumer matches.
    Unchanged,
}

impl Plan {
    /// Compares saved configurations with a server. With `update`, the plan updates existing streams and consumers
    /// that differ. [`Plan::findings`] has the updates that would remove or repeat messages, and the caller has to refuse those.
    ///
    /// # Errors
    /// [`ConfigFilesError::Conflict`] with all differences if `update` is not set, and with the streams and
    /// consumers that cannot be created.
    pub async fn make(connection: &Connection, saved: &SavedConfigs, update: bool) -> Result<Self> {
        let mut planner = Planner {
            connection,
            update,
            steps: Vec::new(),
            updates: Vec::new(),
            conflicts: Vec::new(),
        };
        planner.plan_streams(saved).await?;
        planner.plan_consumers(saved).await?;
        planner.check_fields().await;
        if planner.conflicts.is_empty() {
            let mut findings = find_removals(connection, &planner.updates).await?;
            findings.extend(find_repeats(connection, &planner.updates).await?);
            return Ok(Self {
                steps: planner.steps,
                findings,
            });
        }
        Err(ConfigFilesError::Conflict(planner.conflicts))
    }
}

struct Planner<'a> {
    connection: &'a Connection,
    update: bool,
    steps: Vec<Step>,
    updates: Vec<Update>,
    conflicts: Vec<String>,
}

impl Planner<'_> {
    async fn plan_streams(&mut self, saved: &SavedConfigs) -> Result<()> {
        let (connection, names) = (self.connection, saved.streams_in_order());
        let mut configs =
            connection.queries(names.iter().map(|name| connection.stream_config(name)));
        for name in &names {
            let live = configs.next_in_order().await.transpose();
            let live = live.map_err(BackupError::request(format!("reading stream {name}")))?;
            let (live, config) = (live.flatten(), &saved.streams[*name]);
            if live.is_none() && config.get("sealed") == Some(&Value::Bool(true)) {
                // Servers only seal existing streams, and reject new ones that are sealed (10109).
                self.conflicts.push(format!(
                    "stream {name} is sealed and cannot be created from its configuration; restore it from a backup"
                ));
            }
            self.add_step(name, None, config, live);
        }
        Ok(())
    }

    async fn plan_consumers(&mut self, saved: &SavedConfigs) -> Result<()> {
        let created = self
            .steps
            .iter()
            .filter(|step| step.action == Action::Create);
        let new_streams: HashSet<_> = created.map(|step| step.stream.clone()).collect();
        let connection = self.connection;
        let mut configs = connection.queries(saved.consumers.keys().map(|(stream, name)| {
            let is_new = new_streams.contains(stream);
            async move {
                if is_new {
                    return Ok(None);
                }
                connection.consumer_config(stream, name).await
            }
        }));
        for ((stream, name), consumer) in &saved.consumers {
            match configs.next_in_order().await.transpose() {
                Ok(live) => self.add_step(stream, Some(name), &consumer.config, live.flatten()),
                Err(error) if error.is_stream_not_found() => self.conflicts.push(format!(
                    "the stream of consumer {name} is missing: {stream} exists neither on the server nor in the directory"
                )),
                Err(error) => {
                    let doing = format!("reading consumer {name} of stream {stream}");
                    return Err(BackupError::request(doing)(error).into());
                }
            }
        }
        Ok(())
    }

    /// Asks the server whether it knows the fields of the steps, once for each set of fields.
    async fn check_fields(&mut self) {
        let mut accepted = HashSet::new();
        for step in &self.steps {
            let shape = shape_of(&step.config);
            if step.action == Action::Unchanged || accepted.contains(&shape) {
                continue;
            }
            let (stream, consumer) = (&step.stream, step.consumer.as_deref());
            let check = self.connection.check_config(stream, consumer, &step.config);
            match check.await {
                Ok(None) => drop(accepted.insert(shape)),
                Ok(Some(reason)) => self.conflicts.push(format!(
                    "the server rejects the configuration of {}: {reason}",
                    step.target()
                )),
                // A user who may only read can still compare files with the server.
                Err(_) => return,
            }
        }
    }

    fn add_step(
        &mut self,
        stream: &str,
        consumer: Option<&str>,
        saved: &Config,
        live: Option<Config>,
    ) {
        let mut step = Step {
            stream: stream.to_owned(),
            consumer: consumer.map(str::to_owned),
            after: None,
            action: Action::Create,
            saved: saved.clone(),
            config: config_to_create(saved),
        };
        if let Some(live) = live {
            let changes = differences(step.config_kind(), saved, &live);
            step.config = config_to_update(step.config_kind(), saved, &live);
            if changes.is_empty() {
                step.action = Action::Unchanged;
            } else {
                step.action = Action::Update { changes };
                self.updates.push(Update {
                    stream: step.stream.clone(),
                    consumer: step.consumer.clone(),
                    before: live,
                    after: step.config.clone(),
                });
            }
        }
        if let (Action::Update { changes }, false) = (&step.action, self.update) {
            let fields: Vec<&str> = changes.iter().map(|change| &*change.field).collect();
            self.conflicts.push(format!(
                "{} exists with another configuration (use --update-streams to update it): {}",
                step.target(),
                fields.join(", ")
            ));
        }
        self.steps.push(step);
    }
}

/// Returns the parts of a configuration that decide whether a server can decode it. The types of the other values
/// were checked when the file was read.
fn shape_of(config: &Config) -> Vec<String> {
    let parts = config.iter().map(|(field, value)| {
        let is_nested = value.is_object() || value.get(0).is_some_and(Value::is_object);
        match is_nested || field.ends_with("_policy") || field.ends_with("_mode") {
            true => format!("{field}={value}"),
            false => field.clone(),
        }
    });
    parts.collect()
}

impl Step {
    /// Returns the stream or consumer of the step, for messages.
    pub fn target(&self) -> String {
        match &self.consumer {
            None => format!("stream {}", self.stream),
            Some(name) => format!("consumer {name} of stream {}", self.stream),
        }
    }

    fn config_kind(&self) -> ConfigKind {
        match self.consumer {
            None => ConfigKind::Stream,
            Some(_) => ConfigKind::Consumer,
        }
    }

    /// Describes the fields that the server set to other values than requested.
    pub(crate) fn deviations(&self, live: &Map<String, Value>) -> Vec<String> {
        let changes = differences(self.config_kind(), &self.saved, live);
        let deviations = changes.into_iter().map(|change| {
            format!(
                "{}: the server set {} to {}, not {}",
                self.target(),
                change.field,
                change.old,
                change.new
            )
        });
        deviations.collect()
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let target = self.target();
        match &self.action {
            Action::Create => match self.after {
                Some(sequence) => write!(f, "create {target}, after sequence {sequence}"),
                None => write!(f, "create {target}"),
            },
            Action::Unchanged => write!(f, "keep   {target}"),
            Action::Update { changes } => {
                let changes = changes.iter();
                let changes: Vec<String> = changes.map(ToString::to_string).collect();
                write!(f, "update {target}: {}", changes.join(", "))
            }
        }
    }
}
