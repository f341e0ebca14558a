//! `audit`: reports what an account would lose if a node failed.

use lifeboat_repository::{Moment, Repository, RepositoryError};
use time::OffsetDateTime;

use super::offline::run_with_progress;
use super::output::{print_result, start_output};
use super::report_files::MetricsFile;
use super::{Failure, Outcome, connect};
use crate::cli::Audit;
use crate::compat::backup_output::AUDIT;
use crate::exit::Exit;
use crate::report::{AuditView, audit_as_metrics, audit_json, audit_text};
use crate::ui::{self, TransferProgress};
use lifeboat_archive::files::is_repository;
use lifeboat_archive::model::NameFilter;
use lifeboat_engine::audit::{
    Backup, Backups, Facts, Finding, Kind, RejectedBackup, Rules, Severity, check, find_backups,
    observe,
};
use lifeboat_engine::backup::Progress as _;
use lifeboat_engine::jetstream::Connection;

pub(super) async fn run(options: Audit) -> Outcome {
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
    let backups = read_backups(&options, &names).await?;
    let progress = TransferProgress::new(can_draw);
    progress.phase("requesting", None);
    let system_connection = system.as_ref().and_then(|system| system.as_ref().ok());
    let facts = tokio::select! {
        facts = observe(&connection, system_connection, &names) => facts,
        error = connection.wait_unreachable() => Err(error),
    };
    progress.clear();
    let mut facts = facts?;
    if let Some(Err(error)) = system {
        facts.check_unanswered(format!("replica states of each server: {error}"));
    }
    if facts.streams.is_empty() && names.has_patterns() {
        let all = connection.stream_names().await.unwrap_or_default();
        return Err(Failure::new(Exit::Usage, names.no_match_message(&all)));
    }
    if backups.is_none() {
        facts.skip_check("backups; use --backups to check them");
    }
    facts.backups = backups;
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
    print_result(
        options.output.json,
        || AUDIT.add_to(audit_json(&view)),
        || audit_text(&view),
    )?;
    metrics.write(|| audit_as_metrics(&view))?;
    Ok(exit_code(&findings, &facts, &options.fail_on))
}

async fn read_backups(options: &Audit, names: &NameFilter) -> Result<Option<Backups>, Failure> {
    if options.backups.is_empty() && options.repo.is_empty() {
        return Ok(None);
    }
    let (repositories, directories): (Vec<_>, Vec<_>) = options
        .backups
        .iter()
        .cloned()
        .partition(|path| is_repository(path));
    let repositories = repositories.iter().map(|path| path.display().to_string());
    let selected = names.clone();
    let backups = run_with_progress(
        "reading backups",
        options.output.no_progress,
        move |on_read| find_backups(&directories, &selected, Some(&on_read)),
    );
    let mut backups = backups.await?;
    for location in repositories.chain(options.repo.clone()) {
        Box::pin(add_repository(&mut backups, &location, names)).await?;
    }
    Ok(Some(backups))
}

/// Adds the streams of the newest point, unless another backup is newer.
async fn add_repository(
    backups: &mut Backups,
    location: &str,
    names: &NameFilter,
) -> Result<(), Failure> {
    let repository = Repository::open(location).await?;
    let catalog = repository.catalog().await?;
    let mut reject = |stream, reason| {
        let (path, kind) = (location.into(), Kind::BackupUnusable);
        backups.rejected.push(RejectedBackup {
            path,
            stream,
            kind,
            reason,
        });
    };
    let point = match catalog.choose(Some(Moment::Latest), names).await {
        Err(error @ (RepositoryError::Damaged { .. } | RepositoryError::InvalidInput(_))) => {
            reject(None, error.to_string());
            return Ok(());
        }
        point => point?,
    };
    for incident in catalog
        .incidents()
        .await?
        .into_iter()
        .filter(|one| names.matches(&one.stream))
    {
        ui::status(&format!("warning: {location}: {incident}"));
    }
    for (name, stream) in repository
        .streams(&point)
        .await?
        .into_iter()
        .filter(|(name, _)| names.matches(name))
    {
        let stream = match stream {
            Ok(stream) => stream,
            Err(error) => {
                reject(Some(name), error.to_string());
                continue;
            }
        };
        let missing = stream
            .is_incomplete
            .then(|| String::from("it lacks messages or consumers"));
        let backup = Backup {
            path: location.into(),
            taken_at: stream.at,
            messages: stream.messages,
            last_sequence: stream.last_sequence,
            missing: missing.into_iter().collect(),
        };
        if backups
            .newest
            .get(&name)
            .is_none_or(|other| other.taken_at < backup.taken_at)
        {
            backups.newest.insert(name, backup);
        }
    }
    Ok(())
}

/// Findings take precedence over checks that got no response.
fn exit_code(findings: &[Finding], facts: &Facts, fail_on: &str) -> Exit {
    let least = Severity::named(fail_on);
    let is_failure = |finding: &Finding| least.is_some_and(|least| finding.severity >= least);
    if findings.iter().any(is_failure) {
        Exit::Failed
    } else if facts.unchecked.iter().any(|check| check.no_response) {
        Exit::Inconclusive
    } else {
        Exit::Done
    }
}
