//! Keeps the backups of drills, which have generated messages, away from other servers.

use super::Failure;
use super::repo_source::Source;
use crate::cli::DrillBackupArgs;
use crate::exit::Exit;
use lifeboat_archive::offline::find_backup_of_drill;
use lifeboat_engine::jetstream::Connection;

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
    let text = format!(
        "{} is a backup of a drill's cluster, so its messages can be generated ones, and nothing was changed; \
         choose another backup, or pass --allow-drill-backup",
        source.lasting_name(&directory).display()
    );
    Err(Failure::new(Exit::Refused, text))
}
