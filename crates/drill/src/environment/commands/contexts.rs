//! Writes contexts for the `nats` CLI, separate from those of the user.

use std::path::Path;
use std::{fs, io};

use serde_json::json;

/// A context of the `nats` CLI.
pub struct CliContext<'a> {
    pub name: String,
    pub description: String,
    pub urls: &'a [String],
    pub user: &'a str,
    pub password: &'a str,
}

/// Writes contexts, and selects the first one. `config_home` is a private directory, the value of `XDG_CONFIG_HOME`.
pub fn write_contexts(config_home: &Path, contexts: &[CliContext<'_>]) -> io::Result<()> {
    let home = config_home.join("nats");
    let directory = home.join("context");
    fs::create_dir_all(&directory)?;
    for context in contexts {
        let fields = json!({
            "description": context.description,
            "url": context.urls.join(","),
            "user": context.user,
            "password": context.password,
        });
        let path = directory.join(format!("{}.json", context.name));
        fs::write(path, format!("{fields:#}\n"))?;
    }
    let selected = contexts.first().map_or("", |context| &context.name);
    fs::write(home.join("context.txt"), selected)
}
