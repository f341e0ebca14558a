//! `accept`: records that what streams lack of their backups was intended. It finds those losses with the code of the audit.

mod record;

use serde_json::json;

use super::output::{print_result, start_output};
use super::saved::Sources;
use super::target::{SystemTarget, Target};
use super::{Failure, Outcome};
use crate::cli::Accept;
use crate::exit::Exit;
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::{NameFilter, SystemFilter};
use lifeboat_triage::internal::audit::{audit_system, observe};

pub(super) use record::{AuditedAccount, Recorder, add_to_directory, add_to_repository};

pub(super) async fn run(arguments: Accept) -> Outcome {
    start_output(&arguments.output);
    let all = Sources::new(
        &arguments.backups,
        &arguments.repo,
        arguments.output.no_progress,
    );
    let all = all.ok_or_else(|| Failure::new(Exit::Usage, "pass --backups or --repo"))?;
    let mut recorder = Recorder::new(&arguments.names, &arguments.backups);
    let target = Box::pin(arguments.logins.open(arguments.logins.has_system_login())).await?;
    Box::pin(record(&target, all, &mut recorder)).await?;

    let json = || {
        let accepted = recorder.accepted.iter();
        let accepted = accepted.map(|(name, what)| json!({ "name": name, "detail": what }));
        json!({ "accepted": Vec::from_iter(accepted), "refused": recorder.refused })
    };
    let text = || {
        recorder
            .lines()
            .reduce(|text, line| text + "\n" + &line)
            .unwrap_or_else(|| String::from("nothing was recorded"))
    };
    print_result(arguments.output.json, json, text)?;
    recorder.warn();
    Ok(if recorder.refused.is_empty() {
        Exit::Done
    } else {
        Exit::Refused
    })
}

/// Finds the losses that the recorder names, and records them.
pub(super) async fn record(
    target: &Target,
    all: Sources,
    recorder: &mut Recorder<'_>,
) -> Result<(), Failure> {
    // An audit of the directories alone can find a loss that the points explain.
    let directories = all.only_directories();
    for sources in [all].into_iter().chain(directories) {
        match target {
            Target::Account { connection, .. } => {
                Box::pin(in_account(connection, sources, recorder)).await?
            }
            Target::System(target) => Box::pin(in_system(target, sources, recorder)).await?,
        }
    }
    Ok(())
}

async fn in_account(
    connection: &Connection,
    sources: Sources,
    recorder: &mut Recorder<'_>,
) -> Result<(), Failure> {
    let (origin, all) = (connection.account_origin().await?, NameFilter::default());
    let saved = sources.read_account(origin.clone(), &all).await?;
    let mut facts = observe(connection, None, &all).await?;
    let mut absences = saved.compare(connection, &mut facts).await;
    let account = AuditedAccount {
        name: origin.account.as_deref(),
        origin: origin.clone(),
        saved: &saved,
    };
    recorder.record(&account, &mut absences).await
}

async fn in_system(
    target: &SystemTarget,
    sources: Sources,
    recorder: &mut Recorder<'_>,
) -> Result<(), Failure> {
    let system = &target.system;
    let backups = sources.read_system(system.origin(), None).await?;
    let logins = target.log_in(Some(&backups)).await;
    let mut audit = audit_system(system, &logins, &SystemFilter::default(), Some(&backups)).await?;
    recorder
        .record_system(&mut audit, &backups, &system.origin())
        .await
}
