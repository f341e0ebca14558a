//! Removes the artifacts of a test that needs none. A suite would otherwise leave a directory for each test and run.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use crate::ui;

/// The default of `--artifacts`.
const DEFAULT_ROOT: &str = "lifeboat-runs";

/// The directory of a run, as soon as the drill has created it.
#[derive(Debug, Default)]
pub(super) struct Artifacts(OnceLock<PathBuf>);

impl Artifacts {
    pub(super) fn set(&self, directory: &Path) {
        self.0.get_or_init(|| directory.to_owned());
    }

    pub(super) fn remove(&self) {
        let Some(directory) = self.0.get() else {
            return;
        };
        if let Err(error) = fs::remove_dir_all(directory) {
            ui::status(&format!("can't remove {}: {error}", directory.display()));
        }
        if let Some(root) = directory
            .parent()
            .filter(|root| root.ends_with(DEFAULT_ROOT))
        {
            // Fails while it has other runs.
            let _removed = fs::remove_dir(root);
        }
    }
}
