//! The first drills for a user's system, with the scripts and the workflow that they need.

mod access;
mod capacity;
mod drills;
mod files;
mod parts;
mod release;
mod upgrades;

use std::path::Path;

use serde_json::Value;

pub use access::{ScriptLogin, StarterAccess};
pub use capacity::StoreLimits;
use drills::Drills;
pub use drills::System;
pub use files::StarterFile;
use files::{repair_script, scripts};
use lifeboat_spec::internal::Diagnostic;
pub use release::{NEXT_OVERRIDES, OVERRIDES, StarterRelease, release_files};
pub use upgrades::{Stage, stage_file};

const WORKFLOW: &str = include_str!("starter/workflow.yml");

/// Returns the drills that apply to a system, their scripts, and a workflow that runs `command`.
///
/// # Errors
/// If the definitions are invalid.
pub fn starter_files(
    system: &System,
    directory: &Path,
    command: &str,
) -> Result<Vec<StarterFile>, Diagnostic> {
    let streams = system.streams(directory)?;
    let drills = Drills {
        system,
        streams: &streams,
    };
    let context = system.access.starter_context.as_deref();
    let deleted_stream = drills.deleted_stream();
    let repair = deleted_stream.is_some().then(|| repair_script(context));
    let all = [
        drills.lost_node(),
        drills.lost_replica(),
        Some(drills.lost_cluster()),
        deleted_stream,
        Some(drills.upgrade()),
    ];
    // A JSON string is valid YAML.
    let workflow = WORKFLOW.replace("{command}", &Value::from(command).to_string());
    let workflow = StarterFile {
        name: String::from("github-workflow.yml"),
        text: workflow,
    };
    Ok(all
        .into_iter()
        .flatten()
        .chain(scripts(&streams, context))
        .chain(repair)
        .chain([workflow])
        .collect())
}
