//! Restores one stream of the backup, and assigns errors to the checks that they violate.

use std::sync::Arc;
use std::time::Instant;

use serde_json::{Map, Value};

use super::backup_checks::summarize;
use super::backup_input::StreamInput;
use super::check::{Check, CheckName};
use super::cluster::{TestCluster, replicas_of};
use super::record::{StreamTest, Timing};
use super::settings::RestoreTestSettings;
use super::timing::PhaseTimer;
use crate::model::TestResult;
use lifeboat_archive::internal::Level;
use lifeboat_archive::internal::offline::{BackupFiles, OfflineError, verify};
use lifeboat_engine::internal::backup::{
    BackupError, IfExists, Overrides, Progress, RestoreOptions, RestoreSummary, StreamBackup,
    plan_stream,
};
use lifeboat_model::internal::count;
use lifeboat_model::internal::finding::{Detail, Finding, Findings, Kind, topics};

pub(super) struct Attempt {
    pub(super) restore_test: StreamTest,
    /// Absent if the restore could not be planned.
    pub(super) config: Option<Map<String, Value>>,
    /// Absent if it could not be read.
    pub(super) backup: Option<Arc<StreamBackup>>,
    /// Number of messages that the server has removed as expired.
    pub(super) expired: u64,
}

impl Attempt {
    /// Records that the stream did not get its size limit in the end.
    pub(super) fn add_missing_limit(&mut self, description: String) {
        let checks = &mut self.restore_test.checks;
        checks.retain(|check| *check != restored());
        checks.push(Check::fail(CheckName::Restored, description));
    }
}

/// Returns an inconclusive check if all messages have expired. A stream of short-lived messages beside others is normal.
pub(super) fn check_expiry(attempts: &[Attempt]) -> Option<Check> {
    let expired: u64 = attempts.iter().map(|attempt| attempt.expired).sum();
    let saved: u64 = attempts
        .iter()
        .map(|attempt| attempt.restore_test.messages)
        .sum();
    (expired > 0 && expired == saved).then(|| {
        let detail = format!(
            "no message was compared, because the server has removed the {} of the backup as expired; test a newer backup, or \
             add --set max_age=0",
            count(expired, "message")
        );
        Check::inconclusive(CheckName::Equal, detail)
    })
}

/// Restores a stream and compares it with its backup. Whether it works is checked after all streams were restored.
pub(super) async fn restore(
    cluster: &TestCluster,
    stream: &StreamInput,
    settings: &RestoreTestSettings,
    progress: Arc<dyn Progress>,
) -> Attempt {
    let began = Instant::now();
    let timer = PhaseTimer::new(progress);
    let mut attempt = Attempt {
        restore_test: StreamTest {
            stream: stream.name.clone(),
            result: TestResult::Inconclusive,
            restored: false,
            checks: Vec::new(),
            replicas: replicas_of(stream, settings),
            messages: 0,
            last_sequence: 0,
            bytes: stream.bytes,
            consumers: 0,
            recovery_seconds: 0.0,
            timing: Timing::default(),
            notes: Vec::new(),
        },
        config: None,
        backup: None,
        expired: 0,
    };
    timer.phase("reading", None);
    match StreamBackup::open(&stream.path).await {
        Ok(backup) => {
            restore_backup(cluster, stream, &backup, settings, &timer, &mut attempt).await;
            attempt.backup = Some(Arc::new(backup));
        }
        Err(error) => {
            let check = check_unreadable(stream, &error).await;
            attempt.restore_test.checks.push(check);
        }
    }
    attempt.restore_test.timing = timer.finish();
    attempt.restore_test.recovery_seconds = began.elapsed().as_secs_f64();
    attempt
}

async fn restore_backup(
    cluster: &TestCluster,
    stream: &StreamInput,
    backup: &StreamBackup,
    settings: &RestoreTestSettings,
    timer: &PhaseTimer,
    attempt: &mut Attempt,
) {
    let restore_test = &mut attempt.restore_test;
    restore_test.messages = backup.scan.live.len();
    restore_test.last_sequence = backup.scan.last_sequence;
    restore_test.checks.push(sound(backup));
    if !backup.sealed {
        let note = "the backup has no manifest, so it may lack messages of the stream";
        restore_test.notes.push(String::from(note));
    }
    let options = RestoreOptions {
        overrides: overrides(cluster, stream, settings, &mut restore_test.notes),
        if_exists: IfExists::Fail,
        every_replica: settings.every_replica,
        ..RestoreOptions::default()
    };
    let planning = async {
        let target = cluster.target_of(stream).await?;
        plan_stream(&target, backup, &options).await
    };
    let plan = match planning.await {
        Ok(plan) => plan,
        Err(error) => {
            restore_test.checks.push(complete(&backup.missing, backup));
            restore_test.checks.extend(checks_of_error(&error));
            return;
        }
    };
    let mut missing_in_backup = plan.findings.clone();
    missing_in_backup.retain(|finding| finding.kind() == Kind::Incomplete);
    restore_test
        .checks
        .push(complete(&missing_in_backup, backup));
    attempt.config = Some(plan.config.clone());
    restore_test.replicas = plan.replicas();
    restore_test.consumers = plan.consumers.len();
    if let Err(error) = plan.check() {
        restore_test.checks.extend(checks_of_error(&error));
        return;
    }
    let member = (cluster.restores).add(&stream.name, cluster.connection_of(stream));

    match member.restore(backup, plan, &options, timer).await {
        Ok(summary) => {
            restore_test.restored = true;
            attempt.expired = summary.missing_messages.expired;
            restore_test
                .checks
                .extend(checks_of_success(&summary, &missing_in_backup));
            restore_test
                .notes
                .extend(summary.findings.texts(Kind::Information));
        }
        Err(error) => restore_test.checks.extend(checks_of_error(&error)),
    }
}

/// Returns the changes to the configuration of a stream. If its placement names another cluster, the temporary
/// cluster replaces it.
fn overrides(
    cluster: &TestCluster,
    stream: &StreamInput,
    settings: &RestoreTestSettings,
    notes: &mut Vec<String>,
) -> Overrides {
    let mut overrides = settings.overrides.clone();
    let name = cluster.cluster.name();
    let other_cluster = stream
        .placement_cluster()
        .filter(|cluster| *cluster != name);
    if let Some(other) = other_cluster {
        notes.push(format!(
            "its placement was changed from cluster {other} to the temporary cluster {name}"
        ));
    }
    let excluded = stream.excluded_tags().find(|tag| {
        let mut tags = cluster.tags.iter();
        tags.any(|present| present == tag)
    });
    if let Some(tag) = excluded {
        notes.push(format!(
            "its placement excludes servers with the tag {tag}; this was ignored, because other streams need it"
        ));
    }
    if other_cluster.is_some() || excluded.is_some() {
        overrides.cluster = Some(name.to_owned());
        if overrides.tags.is_empty() {
            overrides.tags = stream.placement_tags();
        }
    }
    overrides
}

fn sound(backup: &StreamBackup) -> Check {
    let sealed = if backup.sealed {
        "with a manifest"
    } else {
        "without a manifest"
    };
    let detail = format!(
        "{} up to sequence {}, all checksums are correct; {sealed}",
        count(backup.scan.live.len(), "message"),
        backup.scan.last_sequence
    );
    Check::pass(CheckName::Sound, detail)
}

fn complete(missing: &Findings, backup: &StreamBackup) -> Check {
    if !missing.is_empty() {
        return Check::fail(CheckName::Complete, missing.sentences().join("; "));
    }
    let detail = if backup.sealed {
        "the backup contains everything that its manifest lists"
    } else {
        "the backup contains everything that its metadata lists; without a manifest, it can still lack data"
    };
    Check::pass(CheckName::Complete, detail)
}

/// Explains why a backup could not be opened. For a damaged backup, the defects are listed.
async fn check_unreadable(stream: &StreamInput, error: &BackupError) -> Check {
    let name = CheckName::Sound;
    let is_unreadable = matches!(error, BackupError::Io { .. })
        || matches!(error, BackupError::Archive(error) if error.is_inconclusive());
    if is_unreadable {
        return Check::inconclusive(name, error.to_string());
    }
    let path = stream.path.clone();
    let verification = lifeboat_wait::spawn_blocking(move || {
        let report = verify(&BackupFiles::open(&path)?, Level::Content, None)?;
        let defects = report.defects.kept().iter();
        let damage = defects.filter(|defect| defect.is_damage());
        Ok::<_, OfflineError>(summarize(damage))
    });
    let damage = match verification.await {
        Ok(Ok(damage)) => damage,
        Ok(Err(_)) | Err(_) => None,
    };
    Check::fail(name, damage.unwrap_or_else(|| error.to_string()))
}

/// Returns the checks that a successful restore has passed. `missing_in_backup` is what the check `complete` reports.
fn checks_of_success(summary: &RestoreSummary, missing_in_backup: &Findings) -> [Check; 3] {
    let replicas: Vec<&str> = summary
        .replicas
        .iter()
        .map(String::as_str)
        .filter(|name| !name.is_empty())
        .collect();
    let nodes = match replicas[..] {
        [] => String::from("the only replica"),
        _ => replicas.join(", "),
    };
    let compared = summary
        .messages
        .saturating_sub(summary.missing_messages.total());
    let mut equal = format!("{} compared on {nodes}", count(compared, "message"));
    for note in summary.missing_messages.notes() {
        equal.push_str("; ");
        equal.push_str(&note);
    }
    let consumers = if !summary.misplaced_consumers.is_empty() {
        Check::fail(CheckName::Consumers, summary.misplaced_consumers.join("; "))
    } else if summary.consumers == 0 {
        Check::not_applicable(CheckName::Consumers, "the backup contains no consumers")
    } else {
        let consumers = count(summary.consumers as u64, "consumer");
        let repeats = |finding: &Finding| finding.is(Detail::Redelivery);
        let detail = match summary.findings.iter().any(repeats) {
            true => format!("{consumers} restored; the notes say which messages come again"),
            false => format!("{consumers} restored with unchanged positions"),
        };
        Check::pass(CheckName::Consumers, detail)
    };
    // A test can restore a stream without its upstreams.
    let mut findings = summary.findings.clone();
    findings.retain(|finding| finding.topic != topics::TEMPORARY_START);
    findings.retain(|finding| {
        !missing_in_backup.contains(finding) && !finding.is(Detail::MisplacedConsumer)
    });
    let differences = findings.texts(Kind::Incomplete);
    let restored = if differences.is_empty() {
        restored()
    } else {
        Check::fail(CheckName::Restored, differences.join("; "))
    };
    [restored, Check::pass(CheckName::Equal, equal), consumers]
}

fn restored() -> Check {
    Check::pass(CheckName::Restored, "the server restored the backup")
}

/// Returns the checks that follow from the error of a restore.
fn checks_of_error(error: &BackupError) -> Vec<Check> {
    use CheckName::{Consumers, Equal, Restored};
    if let BackupError::RollbackFailed { failure, .. } = error {
        return checks_of_error(failure);
    }
    let text = error.to_string();
    if matches!(error, BackupError::ContentMismatch { .. }) {
        return vec![restored(), Check::fail(Equal, text)];
    }
    if matches!(error, BackupError::ConsumerMissing { .. }) {
        let equal = Check::pass(Equal, "all messages were compared");
        return vec![restored(), equal, Check::fail(Consumers, text)];
    }
    if matches!(
        error,
        BackupError::ComparisonIncomplete { .. } | BackupError::MarkerNotRemoved { .. }
    ) {
        return vec![restored(), Check::inconclusive(Equal, text)];
    }
    let is_rejected_by_server =
        matches!(error, BackupError::Request { source, .. } if source.is_rejection());
    let is_damaged = matches!(error, BackupError::Archive(error) if !error.is_inconclusive());
    let is_rejected = is_rejected_by_server
        || is_damaged
        || matches!(
            error,
            BackupError::NotRestorable { .. }
                | BackupError::StreamExists { .. }
                | BackupError::NotABackup { .. }
        );
    if is_rejected {
        return vec![Check::fail(Restored, text)];
    }
    // Without a response, for example from an overloaded server, it is unknown whether the backup can be restored.
    vec![Check::inconclusive(Restored, text)]
}
