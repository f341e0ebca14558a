//! `audit`: reports what an account would lose if a node failed.

use time::OffsetDateTime;

use super::backups::Saved;
use crate::cli::Audit;
use crate::command::output::{print_result, start_output};
use crate::command::report_files::MetricsFile;
use crate::command::{Failure, Outcome, connect};
use crate::compat::backup_output::AUDIT;
use crate::exit::Exit;
use crate::report::{AuditReport, AuditView};
use crate::ui::TransferProgress;
use lifeboat_archive::model::NameFilter;
use lifeboat_engine::audit::{Rules, Severity, check, check_system, observe};
use lifeboat_engine::backup::Progress as _;
use lifeboat_engine::jetstream::Connection;

pub(crate) async fn run(options: Audit) -> Outcome {
    let can_draw = start_output(&options.output);
    let metrics = MetricsFile::create(options.metrics.as_deref())?;
    let system = connect::system_settings(&options.connect, &options.system)?;
    let connection = connect::open(&options.connect).await?;
    let names = NameFilter::from(&options.names);
    // Without the system account, the audit has fewer checks. It reports the error and continues.
    let system = match system {
        Some(settings) => Some(Connection::open(&settings).await),
        None => None,
    };
    // Read before the streams: a backup that ends later would be ahead of its stream.
    let backups = Saved::read(&connection, &options, &names).await?;
    let progress = TransferProgress::new(can_draw);
    progress.phase("requesting", None);
    let system_connection = system.as_ref().and_then(|system| system.as_ref().ok());
    let facts = tokio::select! {
        facts = observe(&connection, system_connection, &names) => facts,
        error = connection.wait_unreachable() => Err(error),
    };
    progress.clear();
    let mut facts = facts?;
    let of_system = match system_connection {
        Some(system) => Box::pin(check_system(&connection, system, &mut facts)).await,
        None => Vec::new(),
    };
    if let Some(Err(error)) = system {
        facts.check_unanswered(format!("replica states of each server: {error}"));
    }
    let absences = match backups {
        Some(saved) => {
            saved
                .compare(&connection, &mut facts, &options.dismiss)
                .await
        }
        None => {
            facts.skip_check("backups; use --backups to check them");
            Vec::new()
        }
    };
    if facts.streams.is_empty() && absences.is_empty() && names.has_patterns() {
        let all = connection.stream_names().await.unwrap_or_default();
        return Err(Failure::new(Exit::Usage, names.no_match_message(&all)));
    }
    let rules = Rules {
        now: OffsetDateTime::now_utc(),
        max_age: options.max_age,
        max_lag: options.max_lag,
        max_last_seen: options.max_last_seen,
    };
    let findings = check(&facts, &rules);
    let view = AuditView {
        facts: &facts,
        findings: &findings,
        rules: &rules,
    };
    let report = AuditReport::new(&view, &absences).with_system(&of_system);
    print_result(
        options.output.json,
        || AUDIT.add_to(report.json()),
        || report.text(),
    )?;
    metrics.write(|| report.metrics())?;
    Ok(exit_code(&report, &options.fail_on))
}

/// Findings take precedence over checks that got no response.
fn exit_code(report: &AuditReport<'_>, fail_on: &str) -> Exit {
    let least = Severity::named(fail_on);
    if (least.zip(report.worst())).is_some_and(|(least, worst)| worst >= least) {
        Exit::Failed
    } else if report
        .view
        .facts
        .unchecked
        .iter()
        .any(|check| check.no_response)
    {
        Exit::Inconclusive
    } else {
        Exit::Done
    }
}
