//! The configuration file of a production server, reduced to the settings that are safe in a test.

mod error;
mod file_settings;
mod keys;
mod parser;
mod scanner;
mod settings;
#[cfg(test)]
mod tests;
mod value;
mod wrong_type;

use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use error::ConfigError;
pub(crate) use error::Origin;
pub(crate) use file_settings::FileSettings;
pub(crate) use settings::{Key, Kind, Settings, is_plain, write_lines};
pub(crate) use value::quote;
pub(crate) use wrong_type::ExpectedType;

/// Reads all settings of a file, with its logins and keys. A variable without a value gives null.
///
/// # Errors
/// If a file can't be read, or has a syntax error.
pub fn read_config(
    path: &Path,
    environment: &dyn Fn(&str) -> Option<String>,
) -> Result<serde_json::Value, ConfigError> {
    Ok(value::Value::Map(parser::parse_file(path, environment)?).into_json())
}

/// The settings of a `nats-server` configuration file that affect behaviour, such as limits and timing. Pass it to
/// [`ClusterBuilder::server_config`](crate::ClusterBuilder::server_config).
///
/// It has no address, path, login or key of the file, only their names.
#[derive(Debug, Clone)]
pub struct ServerConfig {
    path: PathBuf,
    pub(crate) settings: Arc<Settings>,
}

impl ServerConfig {
    /// Reads a file, with its includes, its variables, and the environment variables of this process. Variables in
    /// settings that are not used need no value.
    ///
    /// # Errors
    /// If a file can't be read, is empty, or has a syntax error. [`ServerConfig::check`] finds invalid keys and values.
    pub fn read(path: impl AsRef<Path>) -> Result<Self, ConfigError> {
        let path = path.as_ref();
        let file = parser::parse_file(path, &|name| std::env::var(name).ok())?;
        // An export that failed leaves such a file, and a test with it would have no limits.
        if file.is_empty() {
            let message = format!(
                "{} has no settings; check how it was written",
                path.display()
            );
            return Err(ConfigError::new(message));
        }
        Ok(Self {
            path: path.to_owned(),
            settings: Arc::new(Settings::of(&file)?),
        })
    }

    /// Returns the path of the file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns whether the file enables encryption at rest.
    pub fn is_encrypted(&self) -> bool {
        self.settings.is_encrypted
    }
}
