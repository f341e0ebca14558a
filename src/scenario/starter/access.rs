//! The lines with which the first drills get the users and the TLS of production.

use toml::{Table, Value};

/// How the user's scripts connect. Paths are relative to the drills.
#[derive(Default)]
pub(crate) struct StarterAccess {
    /// The entries of `contexts`.
    pub(crate) contexts: Table,
    /// The name of the account in the server configuration.
    pub(crate) account: Option<String>,
    pub(crate) credentials: Vec<String>,
    pub(crate) has_tls: bool,
    pub(crate) needs_tls_options: bool,
    pub(crate) backup_login: ScriptLogin,
    pub(crate) restore_login: ScriptLogin,
    /// The context of the starter scripts, if the selected one may not do.
    pub(crate) starter_context: Option<String>,
}

/// The user of a script that names no login.
#[derive(Default, PartialEq, Eq)]
pub(crate) enum ScriptLogin {
    #[default]
    DrillUser,
    /// The environment of the script has the login of this user.
    Environment(String),
    SelectedContext(String),
}

impl StarterAccess {
    pub(super) fn context_lines(&self) -> String {
        let contexts = match self.contexts.is_empty() {
            true => String::from(
                r#"# contexts = { prod = "streams", sys = "system", dr = { user = "restore" } }"#,
            ),
            false => format!("contexts = {}", Value::from(self.contexts.clone())),
        };
        format!("# The contexts that your scripts name:\n{contexts}\n")
    }

    /// The lines for `[cluster]`.
    pub(super) fn cluster_lines(&self) -> String {
        let explicit_tls = "# Your environment names no CA, so a command with its own login has to pass --tlsca too.\nexplicit_tls = true\n";
        let lines = [
            self.account
                .as_deref()
                .map(|name| format!("account = {}\n", Value::from(name))),
            (!self.credentials.is_empty())
                .then(|| format!("credentials = {}\n", Value::from(self.credentials.clone()))),
            self.has_tls.then(|| String::from("tls = true\n")),
            self.needs_tls_options.then(|| String::from(explicit_tls)),
        ];
        lines.into_iter().flatten().collect()
    }
}
