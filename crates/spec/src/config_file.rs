//! `config` of a cluster: the user's server configuration.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use lifeboat_harness::{ConfigError, ServerConfig};

/// A file that is read when it is first needed, because reports load scenarios without it. Clones share the content,
/// so that all runs of a matrix have the same.
#[derive(Debug, Clone)]
pub struct ConfigFile {
    /// The path as the scenario has it.
    pub path: PathBuf,
    content: Arc<OnceLock<Result<ServerConfig, ConfigError>>>,
}

impl ConfigFile {
    pub fn new(path: &str) -> Self {
        Self {
            path: PathBuf::from(path),
            content: Arc::default(),
        }
    }

    /// Reads the file. `directory` is that of the scenario.
    pub fn read(&self, directory: &Path) -> Result<ServerConfig, ConfigError> {
        let read = || ServerConfig::read(directory.join(&self.path));
        self.content.get_or_init(read).clone()
    }

    /// The digest of its settings, if it was read.
    pub fn digest(&self) -> Option<String> {
        self.content.get()?.as_ref().ok().map(ServerConfig::digest)
    }
}
