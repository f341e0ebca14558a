//! The files that the first drills need, and the streams that they get.

use std::path::Path;

use serde_json::json;

use lifeboat_drill::internal::model::quote;
use lifeboat_drill::internal::scenario::{Document, load_unfinished};
use lifeboat_spec::internal::{Diagnostic, StreamSpec};

const BACKUP_SCRIPT: &str = r#"#!/bin/sh
# Saves all streams to a new directory. Replace it with your own script.
set -eu
lifeboat backup account "$1""#;
const RESTORE_SCRIPT: &str = r#"#!/bin/sh
# Restores the streams that are missing or empty. Stop the publishers first. Replace it with your own script.
set -eu
lifeboat restore account "$1" --replace-empty"#;
pub(super) const REPAIR_SCRIPT_NAME: &str = "repair.sh";
const REPAIR_SCRIPT: &str = r#"#!/bin/sh
# Brings a deleted stream back while its clients run. If your backup.sh packs or uploads the backup, first unpack it to "$1" here.
set -eu
if [ -z "$(find "$1/" -name backup.json 2>/dev/null)" ]; then
    echo "the triage needs a directory of 'lifeboat backup account'; if backup.sh packs it, unpack it in repair.sh" >&2
    exit 2
fi
backups=$(cd "$1" && pwd)
# The triage saves the streams that it replaces in its current directory.
cd "$(dirname "$1")"
lifeboat triage --apply --yes --allow gone-for-good --backups "$backups" --sys-context lifeboat-system"#;
const WITH_COPIES: &str = " --with-copies
# CAUTION: --with-copies also sets healthy mirrors and sources of a lost stream back to the backup. Their newer messages are
# then only in the directory that the command prints. Without the option, these copies can skip new messages.";

/// A file for the directory of the drills.
pub struct StarterFile {
    pub name: String,
    pub text: String,
}

/// `context` is the context that both scripts name.
pub(super) fn scripts(streams: &[StreamSpec], context: Option<&str>) -> [StarterFile; 2] {
    let login = context.map_or_else(String::new, |name| format!(" --context {}", quote(name)));
    let is_single = |name: &String| {
        streams
            .iter()
            .any(|stream| stream.name == *name && stream.replicas == 1)
    };
    let can_outlive_upstream = |copy: &StreamSpec| copy.source.upstreams().iter().any(is_single);
    let copies = if streams.iter().any(can_outlive_upstream) {
        WITH_COPIES
    } else {
        ""
    };

    let scripts = [
        ("backup.sh", format!("{BACKUP_SCRIPT}{login}\n")),
        ("restore.sh", format!("{RESTORE_SCRIPT}{login}{copies}\n")),
    ];
    scripts.map(|(name, text)| StarterFile {
        name: name.to_owned(),
        text,
    })
}

/// The script of the drill `deleted-stream`.
pub(super) fn repair_script(context: Option<&str>) -> StarterFile {
    let context = quote(context.unwrap_or("lifeboat"));
    StarterFile {
        name: REPAIR_SCRIPT_NAME.to_owned(),
        text: format!("{REPAIR_SCRIPT} --context {context}\n"),
    }
}

/// Returns the streams of a drill in this directory that begins with these lines.
pub(super) fn read_streams(
    head: Document,
    directory: &Path,
) -> Result<Vec<StreamSpec>, Diagnostic> {
    let rest = json!({
        "name": "x", "guarantee": "x", "about": "x",
        "cluster": { "nodes": 5 },
        "expect": { "lost": "nothing" },
    });
    let probe = head.tables(&rest).into_text();
    let scenario = load_unfinished(directory.join("drill.toml").as_path(), &probe);
    let scenario = scenario.map_err(|error| Diagnostic {
        path: directory.to_owned(),
        position: None,
        ..error
    })?;
    Ok(scenario.setup.streams)
}
