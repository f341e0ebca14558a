//! The files that the first drills need, and the streams that they get.

use std::path::Path;

use crate::spec::{Diagnostic, StreamSpec};
use lifeboat_drill::scenario::load_unfinished;

const BACKUP_SCRIPT: &str = r#"#!/bin/sh
# Saves all streams to a new directory. Replace it with your own script.
set -eu
lifeboat backup account "$1"
"#;
const RESTORE_SCRIPT: &str = r#"#!/bin/sh
# Restores the streams that do not exist. Replace it with your own script.
set -eu
lifeboat restore account "$1" --if-exists skip
"#;

/// A file for the directory of the drills.
pub(crate) struct StarterFile {
    #[doc(hidden)]
    pub(crate) name: String,
    #[doc(hidden)]
    pub(crate) text: String,
}

pub(super) fn scripts() -> [StarterFile; 2] {
    [("backup.sh", BACKUP_SCRIPT), ("restore.sh", RESTORE_SCRIPT)].map(|(name, text)| StarterFile {
        name: name.to_owned(),
        text: text.to_owned(),
    })
}

/// Returns the streams of a drill in this directory with this line.
pub(super) fn read_streams(line: &str, directory: &Path) -> Result<Vec<StreamSpec>, Diagnostic> {
    let probe = format!(
        "name = 'x'\nguarantee = 'x'\nabout = 'x'\n{line}\n\
         cluster = {{ nodes = 5 }}\nexpect = {{ lost = 'nothing' }}"
    );
    let scenario = load_unfinished(directory.join("drill.toml").as_path(), &probe);
    let scenario = scenario.map_err(|error| Diagnostic {
        path: directory.to_owned(),
        position: None,
        ..error
    })?;
    Ok(scenario.setup.streams)
}
