//! What to salvage.

use std::path::PathBuf;

use serde_json::{Map, Value};

use crate::StoreKeys;
use lifeboat_model::internal::NameFilter;

/// What to salvage. Begin with [`SalvageOptions::new`].
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct SalvageOptions {
    /// Data directories, directories of streams, and backups. They are only read.
    pub sources: Vec<PathBuf>,
    /// The new directory, which gets a backup for each account. Without one, nothing is written.
    pub target: Option<PathBuf>,
    /// The only account to salvage. Backups belong to it.
    pub account: Option<String>,
    /// The streams to salvage.
    pub names: NameFilter,
    /// Configurations that replace those of the streams with their names.
    pub configs: Vec<Map<String, Value>>,
    /// The sources whose history counts where histories fork, the most important first.
    pub preferred: Vec<PathBuf>,
    /// The keys of encrypted stores.
    pub keys: StoreKeys,
}

impl SalvageOptions {
    /// Returns the options for a dry run of all streams in these sources.
    pub fn new(sources: impl IntoIterator<Item = impl Into<PathBuf>>) -> Self {
        let sources = sources.into_iter().map(Into::into).collect();
        Self {
            sources,
            ..Self::default()
        }
    }
}
