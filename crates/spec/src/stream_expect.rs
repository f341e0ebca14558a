//! `[stream.expect]`: how a stream differs at the end from what the scenario declares and its steps do. Labs need it for
//! the changes of other clients.

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::at::{At, Result};
use super::stream_config::{Config, Place, check_evicts_nothing, config_fields};
use lifeboat_check::model::StreamSource;
use lifeboat_model::internal::did_you_mean;

/// The state of a stream at the end, where it follows neither from its declaration nor from the steps.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct StreamExpectTable {
    /// Whether the stream exists at the end [default: unless a step deletes it]
    exists: Option<bool>,
    /// Subjects at the end [default: as declared]
    subjects: Option<At<Vec<String>>>,
    /// Fields of the stream configuration that have other values at the end
    #[serde(default)]
    config: Config,
    /// Consumers that no longer exist at the end
    #[serde(default)]
    deleted_consumers: Vec<At<String>>,
    /// Do not publish a probe message at the end, because the stream cannot accept one
    #[serde(default)]
    no_probe: bool,
}

#[derive(Debug, Clone, Default)]
pub struct StreamExpectation {
    pub exists: Option<bool>,
    /// Fields of the configuration, with the subjects.
    pub config: Map<String, Value>,
    pub deleted_consumers: Vec<String>,
    pub no_probe: bool,
}

impl StreamExpectTable {
    pub(crate) fn resolve(
        &self,
        source: &StreamSource,
        consumers: &[String],
    ) -> Result<StreamExpectation> {
        for key in self.config.keys() {
            match key.as_str() {
                "num_replicas" => return Err(key.error("use `replicas` in [expect]")),
                "subjects" => return Err(key.error("use `subjects` outside of `config`")),
                _ => {}
            }
        }
        let mut config = config_fields(&self.config, Place::Update)?;
        if !source.is_published() {
            check_evicts_nothing(source, &self.config)?;
        }
        if let Some(subjects) = &self.subjects {
            if subjects.is_empty() || subjects.iter().any(String::is_empty) {
                return Err(subjects.error("a stream needs a subject"));
            }
            config.insert(String::from("subjects"), json!(**subjects));
        }
        let deleted = self.deleted_consumers.iter();
        if let Some(name) = deleted.clone().find(|name| !consumers.contains(name)) {
            let hint = did_you_mean(name, consumers);
            return Err(name.error(format!("the stream has no consumer `{name}`{hint}")));
        }
        Ok(StreamExpectation {
            exists: self.exists,
            config,
            deleted_consumers: deleted.map(|name| (**name).clone()).collect(),
            no_probe: self.no_probe,
        })
    }
}
