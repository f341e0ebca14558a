//! `[kubernetes]`: the Helm release that a drill installs in place of its own cluster.

use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;

use super::at::{At, Result};
use super::values::Time;

/// How long pods may take to start, and a rollout to end.
pub const PODS_WITHIN: Duration = Duration::from_mins(5);
const MAX_RELEASE_NAME: usize = 53;

/// A Helm release.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReleaseTable {
    /// Directory or archive of the chart, or a reference that Helm knows, such as `nats/nats`
    #[schemars(title = "path")]
    chart: At<String>,
    /// Version of a chart in a repository [default: the newest]
    #[schemars(title = "version")]
    version: Option<String>,
    /// Files with values; later ones take precedence
    #[serde(default)]
    values: Vec<String>,
    /// Name of the release, in its new namespace [default: nats]
    release: Option<At<String>>,
    /// Image with `sh`, `sleep` and `tar` that reads the volumes [default: that of the server]
    #[schemars(title = "image")]
    reader_image: Option<String>,
    /// Value that the chart merges into the server configuration; it gets the users of the drill [default: config.merge of the chart or dependency that has the servers]
    config_value: Option<At<String>>,
    /// Time limit for the pods to become ready, at the start and at the end [default: 5m]
    within: Option<Time>,
    /// What the steps may change although clients depend on it, such as `user shop: password`, `service nats` or `user *`; `stores` lets servers start empty, and `overridden` lets an upgrade change what overrides remove
    #[serde(default)]
    may_change: Vec<String>,
}

/// A chart and its values.
#[derive(Debug, Clone)]
pub struct ChartSpec {
    pub chart: String,
    pub version: Option<String>,
    pub values: Vec<String>,
}

#[derive(Debug, Clone)]
pub struct ReleaseSpec {
    pub chart: ChartSpec,
    pub name: Option<String>,
    /// The account, if the scenario names one.
    pub account: Option<String>,
    pub reader_image: Option<String>,
    pub config_value: Option<String>,
    pub within: Duration,
    pub may_change: Vec<String>,
}

/// Checks that Helm takes a text as a chart, and not as an option.
pub fn check_chart_name(chart: &At<String>) -> Result<()> {
    match chart.trim().is_empty() || chart.starts_with('-') || chart.contains('\0') {
        true => {
            Err(chart.error("expected the path of a chart, or a reference such as `nats/nats`"))
        }
        false => Ok(()),
    }
}

impl ReleaseTable {
    pub fn resolve(&self, account: Option<&String>) -> Result<ReleaseSpec> {
        check_chart_name(&self.chart)?;
        if let Some(name) = &self.release {
            let is_plain = |one: char| one.is_ascii_lowercase() || one.is_ascii_digit();
            let is_valid = name.len() <= MAX_RELEASE_NAME
                && name
                    .split('-')
                    .all(|part| !part.is_empty() && part.chars().all(is_plain));
            if !is_valid {
                return Err(name.error(format!("`{name}` is not a valid release name; use up to {MAX_RELEASE_NAME} lower-case letters, digits and `-`")));
            }
        }
        if let Some(value) = self
            .config_value
            .as_ref()
            .filter(|one| one.split('.').any(str::is_empty))
        {
            return Err(value.error("expected the path of a value, such as `config.merge`"));
        }
        Ok(ReleaseSpec {
            chart: ChartSpec {
                chart: (*self.chart).clone(),
                version: self.version.clone(),
                values: self.values.clone(),
            },
            name: self.release.as_deref().cloned(),
            account: account.cloned(),
            reader_image: self.reader_image.clone(),
            config_value: self.config_value.as_deref().cloned(),
            within: self.within.map_or(PODS_WITHIN, |time| *time),
            may_change: self.may_change.clone(),
        })
    }
}
