//! Opens the backups that a recovery needs, and logs in to their accounts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use lifeboat_repository::internal::Purpose;

use crate::cli::{DrillBackupArgs, FromRepo, SystemConnect, Triage as Arguments, moment};
use crate::command::Failure;
use crate::command::drill_backups::refuse_backup_of_drill;
use crate::command::repo_source::Source;
use crate::exit::Exit;
use crate::ui;
use lifeboat_archive::internal::offline::LoginSource;
use lifeboat_client::internal::Connection;
use lifeboat_triage::internal::{BackupPlace, Triage};

pub(super) struct Connections {
    pub(super) system: Connection,
    /// By the ids of their accounts.
    pub(super) accounts: BTreeMap<String, Connection>,
}

pub(super) async fn log_in(arguments: &Arguments, triage: &Triage) -> Result<Connections, Failure> {
    let (system, logins) = Box::pin(arguments.connect.open()).await?;
    let accounts: BTreeSet<_> = triage
        .streams
        .iter()
        .map(|stream| stream.evidence.account_id.clone())
        .collect();
    let (connections, failures) = logins.open_accounts(&system, &accounts).await;
    for failure in failures {
        ui::status(&format!("warning: {failure}"));
    }
    Ok(Connections {
        system: system.connection().clone(),
        accounts: connections,
    })
}

/// Returns the logins with which the backups were taken, if the user has passed none and this machine has them.
pub(super) async fn find_saved_logins(
    given: &SystemConnect,
    triage: &Triage,
) -> Option<SystemConnect> {
    if !given.context.is_empty() || !given.creds_dir.is_empty() {
        return None;
    }
    let mut connect = given.clone();
    for login in &triage.saved_logins {
        if let LoginSource::Context(name) = login {
            connect.context.push(name.clone());
        } else if let LoginSource::CredsDir(directory) = login {
            connect.creds_dir.push(directory.clone());
        }
    }
    connect
        .read_logins(&connect.system_settings().ok()?)
        .await
        .ok()?;
    (!connect.context.is_empty() || !connect.creds_dir.is_empty()).then_some(connect)
}

/// The point of a repository is exported, and removed with the result.
pub(super) async fn open_backup(
    arguments: &Arguments,
    place: &BackupPlace,
    stream: &str,
    target: &Connection,
) -> Result<Source, Failure> {
    let mut from = FromRepo {
        repo: None,
        at: None,
        identity: Vec::new(),
        work_dir: None,
    };
    let mut argument = place.location.as_path();
    if let Some(at) = &place.at {
        from.repo = Some(place.location.to_string_lossy().into_owned());
        from.at = Some(moment(at).map_err(|reason| Failure::new(Exit::Usage, reason))?);
        from.identity.clone_from(&arguments.identity);
        argument = Path::new(stream);
    }
    let source = Box::pin(Source::of_stream_for(Purpose::Recovery, argument, &from)).await?;
    let refusal = DrillBackupArgs {
        allow_drill_backup: false,
    };
    refuse_backup_of_drill(&source, target, &refusal).await?;
    Ok(source)
}
