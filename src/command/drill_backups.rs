//! Keeps the backups of drills, which have generated messages, away from other servers.

use std::path::Path;

use super::Failure;
use super::repo_source::Source;
use crate::cli::DrillBackupArgs;
use crate::environment::DrillServers;
use crate::exit::Exit;
use lifeboat_archive::internal::offline::find_backup_of_drill;
use lifeboat_client::internal::Connection;

/// Fails if the source has a stream of a drill, unless the target is a drill too.
pub(super) async fn refuse_backup_of_drill(
    source: &Source,
    target: &Connection,
    arguments: &DrillBackupArgs,
) -> Result<(), Failure> {
    if arguments.allow_drill_backup {
        return Ok(());
    }
    let Some(directory) = find_backup_of_drill(&source.path) else {
        return Ok(());
    };
    if target.is_to_drill().await {
        return Ok(());
    }
    Err(refusal(&source.lasting_name(&directory)))
}

/// A data directory does not show whose it is, so only the script of a drill may extract such a backup.
pub(super) fn refuse_extraction_of_drill(backup: &Path) -> Result<(), Failure> {
    if DrillServers::from_env().is_some() {
        return Ok(());
    }
    find_backup_of_drill(backup).map_or(Ok(()), |directory| Err(refusal(&directory)))
}

fn refusal(backup: &Path) -> Failure {
    let text = format!(
        "{} is a backup of a drill's cluster, so its messages can be generated ones, and nothing was changed; \
         choose another backup, or pass --allow-drill-backup",
        backup.display()
    );
    Failure::new(Exit::Refused, text)
}
