//! `[[app]]`: an application that runs during the drill, and whose traffic is recorded.

use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;

use super::at::{At, Result};
use super::values::Within;
use crate::history::Roles;

const MAX_APPS: usize = 16;

/// An application. It starts before the first step, and runs until the end.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct AppTable {
    /// Name of the application
    name: At<String>,
    /// Shell command, run in the directory of the scenario; it has to connect to `$NATS_URL`
    #[schemars(title = "text")]
    command: At<String>,
    /// Whether it has to publish after the last step [default: if it did before]
    publishes: Option<bool>,
    /// Whether it has to consume after the last step [default: if it did before]
    consumes: Option<bool>,
    /// Time limit to connect after a start, and to work again after the last step [default: 60s]
    #[serde(default)]
    within: Within,
}

#[derive(Debug, Clone)]
pub(crate) struct AppSpec {
    pub(crate) name: String,
    pub(crate) command: String,
    pub(crate) roles: Roles,
    pub(crate) within: Duration,
}

impl AppTable {
    pub(crate) fn resolve_all(tables: &[Self]) -> Result<Vec<AppSpec>> {
        let mut apps: Vec<AppSpec> = Vec::new();
        for table in tables {
            let (name, command) = (&table.name, &table.command);
            name.check_name("app name")?;
            if apps.iter().any(|app| app.name == **name) {
                return Err(name.error(format!("duplicate app `{name}`")));
            }
            if apps.len() == MAX_APPS {
                return Err(name.error(format!("a scenario has at most {MAX_APPS} apps")));
            }
            if command.trim().is_empty() || command.contains('\0') {
                return Err(command.error("expected a shell command, such as `python worker.py`"));
            }
            apps.push(AppSpec {
                name: (**name).clone(),
                command: (**command).clone(),
                roles: Roles {
                    publishes: table.publishes,
                    consumes: table.consumes,
                },
                within: *table.within,
            });
        }
        Ok(apps)
    }
}
