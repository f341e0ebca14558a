//! Plans a restore before anything is changed, and collects all of its obstacles instead of stopping at the first.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use futures_util::future::BoxFuture;
use semver::Version;
use tracing::debug;

use super::backup_span::BackupSpan;
use super::copies::kept_upstreams::check_copies_of_kept;
use super::existing::recreated_queue::find_unfinished_jobs;
use super::other_account::compare_accounts;
use super::permissions::check_permissions;
use super::publishers::detect_publisher_of_backup;
use super::restore_plan::{Action, RestorePlan};
use super::room::{plan_uploads, tier_of};
use super::surroundings::check_surroundings;
use super::target_account::TargetAccount;
use super::upload_form::ArchiveChoice;
use crate::backup::error::{BackupError, Result, check_name};
use crate::backup::options::RestoreOptions;
use crate::backup::overrides::eviction_obstacles;
use crate::backup::stream_backup::StreamBackup;
use lifeboat_archive::internal::ArchiveFormat;
use lifeboat_archive::internal::offline::raise_size_limit;
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::StoredAmount;
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::finding::{Detail, Findings, topics};

/// Opens a backup and plans its restore. The plan contains what prevents the restore: see [`RestorePlan::check`].
///
/// # Errors
/// When the backup is damaged, a server does not respond, or the options contradict each other.
pub fn plan_restore<'a>(
    connection: &'a Connection,
    directory: &'a Path,
    options: &'a RestoreOptions,
) -> BoxFuture<'a, Result<(StreamBackup, RestorePlan)>> {
    Box::pin(async move {
        let backup = StreamBackup::open(directory).await?;
        let target = TargetAccount::fetch(connection).await?;
        let planning = async {
            let mut plan = plan_stream(&target, &backup, options).await?;
            check_target(&target, &backup, options, &mut plan).await?;
            Ok::<_, BackupError>(plan)
        };
        // Listening for publishers takes about as long as the plan of a small or distant stream.
        let (planned, published) = tokio::join!(
            Box::pin(planning),
            detect_publisher_of_backup(connection, directory)
        );
        let mut plan = planned?;
        if plan.sends_messages() {
            plan.warn_about_publisher(published.as_deref());
        }
        Ok((backup, plan))
    })
}

/// Makes the checks that the plan of an account makes for all of its streams together.
pub async fn check_target(
    target: &TargetAccount,
    backup: &StreamBackup,
    options: &RestoreOptions,
    plan: &mut RestorePlan,
) -> Result<()> {
    let alone = vec![(backup, &mut *plan)];
    let surroundings = check_surroundings(target, alone, &BackupSpan::default()).await?;
    plan.findings
        .add_all(topics::NO_ROOM, surroundings.exceeded);
    plan.findings
        .extend(compare_accounts(&backup.files.origin(), &target.origin));
    plan.refuse_if_all_expired();
    if plan.action == Action::Skip {
        let kept = BTreeMap::from([(plan.stream.as_str(), backup)]);
        let remarks =
            check_copies_of_kept(target, &kept, &BTreeSet::new(), &BackupSpan::default()).await;
        plan.findings.extend(remarks);
    }
    plan.findings.extend(surroundings.findings);
    plan.findings.add_all(
        topics::TARGET_BEHAVIOUR,
        target.describe_unconfirmed_loading(),
    );
    check_permissions(&target.connection, vec![plan], options).await?;
    Ok(())
}

/// Plans how an open backup is uploaded. Does not check the permissions, the limits of the account, or whether
/// clients publish.
///
/// # Errors
/// When the options contradict each other, or no server responds for an existing stream.
pub fn plan_stream<'a>(
    target: &'a TargetAccount,
    backup: &'a StreamBackup,
    options: &'a RestoreOptions,
) -> BoxFuture<'a, Result<RestorePlan>> {
    Box::pin(async move {
        let mut plan = begin_stream_plan(target, backup, options).await?;
        plan_uploads(target, vec![(backup, &mut plan)], options.if_exists).await;
        finish_stream_plan(target, backup, options, plan).await
    })
}

/// Plans the configuration of a stream, which decides how much room the stream needs.
pub(super) async fn begin_stream_plan(
    target: &TargetAccount,
    backup: &StreamBackup,
    options: &RestoreOptions,
) -> Result<RestorePlan> {
    let mut plan = plan_offline(backup, options)?;
    plan.find_saved_streams(target);
    if let Some(keeping) = &options.keep_newer {
        plan.newer.only_consumer.clone_from(&keeping.only_consumer);
        plan.newer.family.clone_from(&keeping.family);
        plan.keep_settings(target, backup, &options.overrides)?;
        plan.refuse_encrypted_streams();
    }
    plan.unlink_if_renamed(backup, &options.overrides);
    plan.has_identity = target.restarts_sources();
    plan.is_on_standalone = target.connection.is_standalone();
    if plan.settings().is_in_memory() {
        let version = target.version(&plan.config).await;
        plan.choose_storage(version.as_ref(), &options.overrides);
    }
    plan.keep_ignored_ttls(backup, &options.overrides).await?;
    plan.check_kept_storage(&options.overrides);
    let original = plan.newer.live_config.as_ref().unwrap_or(backup.config()?);
    if StreamConfig::of(original).is_in_memory() && !plan.settings().is_in_memory() {
        raise_size_limit(&mut plan.config, plan.bytes);
    }
    let limits = tier_of(&target.totals, plan.replicas()).limits;
    plan.upload.requires_max_bytes = limits.max_bytes_required;
    Ok(plan)
}

/// Plans the archive of a stream whose upload is planned, and checks the stream against the target.
pub(super) async fn finish_stream_plan(
    target: &TargetAccount,
    backup: &StreamBackup,
    options: &RestoreOptions,
    mut plan: RestorePlan,
) -> Result<RestorePlan> {
    let overrides = &options.overrides;
    if plan.upload.form.archive == ArchiveChoice::Messages {
        plan.format = ArchiveFormat::Message;
    }
    if plan.depends_on_version(backup) || plan.newer.keeps_stream {
        plan.server = target.version(&plan.config).await;
    }
    plan.newer.planned_config.clone_from(&plan.config);
    plan.choose_archive(backup, overrides).await?;
    plan.plan_consumer_limit(&target.totals);
    plan.check_name(target, backup, options.if_exists).await?;
    plan.check_interrupted_replacement(target, backup, options.if_exists);
    if plan.action == Action::Skip {
        plan.findings.retain(|finding| !finding.kind().is_refusal());
        if let Some(existing) = target.stream(&plan.stream) {
            let unfinished =
                find_unfinished_jobs(&target.connection, existing, &backup.files).await;
            plan.findings.extend(unfinished);
        }
    }
    if plan.sends_messages() {
        plan.count_expired(backup).await?;
        plan.check_servers(target).await;
        plan.check_api_level(target, backup);
        plan.replace_reserved_deliver_subjects(target).await;
        plan.detach_sources();
        plan.note_forgotten_ids(target, backup).await?;
    }
    if plan.action == Action::Replace {
        plan.check_replacement(target).await;
        plan.find_later_messages(&target.connection, backup).await;
        match &options.keep_newer {
            Some(keeping) => {
                plan.forecast_merge(target, keeping, backup, overrides)
                    .await
            }
            None => plan.note_rollback(target, backup).await,
        }
    }
    debug!(
        stream = plan.stream,
        action = ?plan.action,
        format = ?plan.format,
        upload = ?plan.upload,
        rewritten = plan.rewrite_reason,
        oldest_server = plan.server.as_ref().map(Version::to_string),
        "planned the restore"
    );
    Ok(plan)
}

/// Begins a plan with what does not depend on the target.
pub(super) fn plan_offline(backup: &StreamBackup, options: &RestoreOptions) -> Result<RestorePlan> {
    let original = backup.config()?;
    let overrides = &options.overrides;
    let config = overrides.apply(original)?;
    let stream = overrides
        .rename
        .as_deref()
        .unwrap_or(backup.stream())
        .to_owned();
    check_name(&stream)?;
    let (messages, bytes) = (backup.scan.live.len(), backup.bytes());
    let stored = StoredAmount {
        messages,
        bytes,
        age_ns: if messages > 0 { backup.age_ns() } else { 0 },
    };
    let mut findings = Findings::default();
    findings.add_all(
        topics::EVICTING_SETTINGS,
        eviction_obstacles(original, &config, stored),
    );
    findings.extend(notes_of(backup));
    findings.extend(backup.missing.clone());
    let reports = backup.files.saved_consumers.iter();
    let last_sequence = backup.scan.last_sequence;
    findings.add_all(
        topics::SKIPPED_MESSAGES,
        reports.filter_map(|report| {
            report.describe_skipped(StreamConfig::of(original), last_sequence)
        }),
    );
    Ok(RestorePlan {
        findings,
        allowances: options.allowances.clone(),
        messages,
        last_sequence,
        bytes,
        ..RestorePlan::new(stream, config)
    })
}

/// Returns the notes of a backup. The plan counts repeated deliveries itself, because they also depend on the target.
fn notes_of(backup: &StreamBackup) -> Findings {
    let mut notes = backup.files.notes();
    notes.add_all(
        topics::BACKUP_REMARK,
        backup.files.describe_unsaved_consumers(&backup.scan),
    );
    notes.retain(|note| !note.is(Detail::Redelivery));
    if (backup.files.manifest.as_ref()).is_some_and(|manifest| manifest.replaced) {
        notes.add(
            topics::BACKUP_REMARK,
            "this backup was created automatically by --if-exists replace",
        );
    }
    notes
}
