//! The lines with which the first drills get the users and the TLS of production.

use serde_json::json;
use toml::Table;

use lifeboat_drill::internal::scenario::Document;

/// How the user's scripts connect. Paths are relative to the drills.
#[derive(Default)]
pub struct StarterAccess {
    /// The entries of `contexts`.
    pub contexts: Table,
    /// The name of the account in the server configuration.
    pub account: Option<String>,
    pub credentials: Vec<String>,
    pub has_tls: bool,
    pub needs_tls_options: bool,
    pub backup_login: ScriptLogin,
    pub restore_login: ScriptLogin,
    /// The context of the starter scripts, if the selected one may not do.
    pub starter_context: Option<String>,
}

/// The user of a script that names no login.
#[derive(Default, PartialEq, Eq)]
pub enum ScriptLogin {
    #[default]
    DrillUser,
    /// The environment of the script has the login of this user.
    Environment(String),
    SelectedContext(String),
}

impl ScriptLogin {
    /// Returns the command that calls a script with the backup.
    pub(super) fn call(&self, script: &str) -> String {
        let command = format!(r#"./{script} "$LIFEBOAT_WORK/nightly""#);
        match self {
            Self::DrillUser | Self::Environment(_) => command,
            // With an exported NATS_USER, a script that forgets `export` would still change its user.
            Self::SelectedContext(_) => format!("env -u NATS_USER {command}"),
        }
    }

    pub fn user(&self) -> Option<&str> {
        match self {
            Self::DrillUser => None,
            Self::Environment(user) | Self::SelectedContext(user) => Some(user),
        }
    }
}

impl StarterAccess {
    pub fn add_contexts(&self, file: Document) -> Document {
        let file = file.comment("The contexts that your scripts name:");
        if self.contexts.is_empty() {
            file.example(
                r#"contexts = { prod = "streams", sys = "system", dr = { user = "restore" } }"#,
            )
        } else {
            file.fields(&json!({ "contexts": self.contexts }))
        }
    }

    /// Adds the fields of `[cluster]`.
    pub(super) fn add_logins(&self, file: Document) -> Document {
        let file = file.fields(&json!({
            "account": self.account,
            "credentials": (!self.credentials.is_empty()).then_some(&self.credentials),
            "tls": self.has_tls.then_some(true),
        }));
        if !self.needs_tls_options {
            return file;
        }
        file.comment("Your environment names no CA, so a command with its own login has to pass --tlsca too.")
            .fields(&json!({ "explicit_tls": true }))
    }
}
