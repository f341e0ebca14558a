//! `audit`: reports what an account would lose if a node failed.

use super::result::{findings_of, finish, rules_of};
use crate::cli::Audit;
use crate::command::output::start_output;
use crate::command::repo_place::read_identities;
use crate::command::report_files::MetricsFile;
use crate::command::saved::Sources;
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::report::{AuditReport, AuditView};
use crate::ui::TransferProgress;
use lifeboat_client::internal::{ConnectSettings, Connection};
use lifeboat_engine::internal::backup::Progress as _;
use lifeboat_engine::internal::losses::Absence;
use lifeboat_model::internal::NameFilter;
use lifeboat_triage::internal::audit::{Facts, SavedAccount, check_room, check_system, observe};

pub(super) async fn run(
    options: &Audit,
    connection: Connection,
    system: Option<ConnectSettings>,
    metrics: MetricsFile,
) -> Outcome {
    let can_draw = start_output(&options.output);
    let names = NameFilter::from(&options.names);
    // Without the system account, the audit has fewer checks. It reports the error and continues.
    let system = match system {
        Some(settings) => Some(Connection::open(&settings).await),
        None => None,
    };
    // Read before the streams: a backup that ends later would be ahead of its stream.
    let backups = match Sources::new(&options.backups, &options.repo, options.output.no_progress) {
        Some(sources) => Some(
            sources
                .with_identities(read_identities(&options.identity)?)
                .read_account(connection.account_origin().await?, &names)
                .await?,
        ),
        None => None,
    };
    let progress = TransferProgress::new(can_draw);
    progress.phase("requesting", None);
    let system_connection = system.as_ref().and_then(|system| system.as_ref().ok());
    let facts = tokio::select! {
        facts = observe(&connection, system_connection, &names) => facts,
        error = connection.wait_unreachable() => Err(error),
    };
    progress.clear();
    let mut facts = facts?;
    let mut of_system = match system_connection {
        Some(system) => Box::pin(check_system(&connection, system, &mut facts)).await,
        None => Vec::new(),
    };
    of_system.extend(Box::pin(check_room(&connection, system_connection, &mut facts)).await);
    if let Some(Err(error)) = system {
        facts.check_unanswered(format!("replica states of each server: {error}"));
    }
    let absences = match backups {
        Some(saved) => Box::pin(compare(saved, &connection, &mut facts, options)).await?,
        None => {
            facts.skip_check("backups; use --backups to check them");
            Vec::new()
        }
    };

    if facts.streams.is_empty() && absences.is_empty() && names.has_patterns() {
        let all = connection.stream_names().await.unwrap_or_default();
        return Err(Failure::new(Exit::Usage, names.no_match_message(&all)));
    }
    let rules = rules_of(options);
    let findings = findings_of(&facts, &rules, None, options);
    let view = AuditView {
        facts: &facts,
        findings: &findings,
        rules: &rules,
    };
    let report = AuditReport::new(&view, &absences).with_system(&of_system);
    finish(report, options, metrics)
}

/// Returns what the account lacks of its backups, apart from what the user accepts.
async fn compare(
    mut saved: SavedAccount,
    connection: &Connection,
    facts: &mut Facts,
    options: &Audit,
) -> Result<Vec<Absence>, Failure> {
    saved.dismiss(None, &options.dismiss);
    saved.found.allow_deletions(None, &options.allow_deletions);
    let mut absences = saved.compare(connection, facts).await;
    facts.skip_storage_limits();
    absences.retain(|absence| !absence.is_dismissed(None, &options.dismiss));
    Ok(absences)
}
