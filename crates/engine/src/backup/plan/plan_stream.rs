//! Plans a restore before anything is changed, and collects all of its obstacles instead of stopping at the first.

use std::path::Path;

use futures_util::future::BoxFuture;
use semver::Version;
use tracing::debug;

use super::backup_span::BackupSpan;
use super::permissions::check_permissions;
use super::publishers::detect_publisher_of_backup;
use super::restore_plan::{Action, RestorePlan};
use super::room::{plan_uploads, tier_of};
use super::surroundings::check_surroundings;
use super::target_account::{Keeping, TargetAccount};
use super::upload_form::ArchiveChoice;
use crate::backup::error::{Result, check_name};
use crate::backup::options::RestoreOptions;
use crate::backup::overrides::{StoredAmount, eviction_obstacles};
use crate::backup::stream_backup::StreamBackup;
use crate::jetstream::Connection;
use lifeboat_archive::ArchiveFormat;
use lifeboat_archive::compat::remarks::is_about_redelivery;
use lifeboat_archive::model::Identity;
use lifeboat_archive::model::config::StreamConfig;
use lifeboat_archive::offline::raise_size_limit;

/// Opens a backup and plans its restore. The plan contains what prevents the restore: see [`RestorePlan::check`].
///
/// # Errors
/// When the backup is damaged, a server does not respond, or the options contradict each other.
pub async fn plan_restore(
    connection: &Connection,
    directory: &Path,
    options: &RestoreOptions,
) -> Result<(StreamBackup, RestorePlan)> {
    plan_restore_keeping(connection, directory, options, None).await
}

pub(crate) fn plan_restore_keeping<'a>(
    connection: &'a Connection,
    directory: &'a Path,
    options: &'a RestoreOptions,
    keeping: Option<Keeping>,
) -> BoxFuture<'a, Result<(StreamBackup, RestorePlan)>> {
    Box::pin(async move {
        // Both take some time: listening for publishers, and reading a large archive.
        let (backup, published) = tokio::join!(
            StreamBackup::open(directory),
            detect_publisher_of_backup(connection, directory)
        );
        let backup = backup?;
        let mut target = TargetAccount::fetch(connection).await?;
        target.keeping = keeping;
        let mut plan = plan_alone(&target, &backup, options).await?;
        if plan.sends_messages() {
            plan.warn_about_publisher(published.as_deref());
        }
        Ok((backup, plan))
    })
}

/// Plans the restore of a stream that no other one accompanies.
pub(crate) async fn plan_alone(
    target: &TargetAccount,
    backup: &StreamBackup,
    options: &RestoreOptions,
) -> Result<RestorePlan> {
    let mut plan = plan_restore_into(target, backup, options).await?;
    let alone = vec![(backup, &mut plan)];
    let surroundings = check_surroundings(target, alone, &BackupSpan::default()).await?;
    plan.obstacles.extend(surroundings.exceeded);
    plan.notes.extend(describe_accounts(backup, target));
    plan.notes.extend(surroundings.notes);
    plan.notes.extend(target.describe_unconfirmed_loading());
    check_permissions(&target.connection, vec![&mut plan], options).await?;
    Ok(plan)
}

/// Names the accounts of a backup and of its target, unless they are known to be the same.
pub(crate) fn describe_accounts(backup: &StreamBackup, target: &TargetAccount) -> Option<String> {
    let (saved, own) = (backup.files.origin(), &target.origin);
    (saved.compare(own) != Identity::Same)
        .then(|| format!("the backup is of {saved}; the target is {own}"))
}

/// Plans the restore of one of several streams. Like [`plan_restore`], but the caller has to check the
/// permissions, the limits of the account, and whether clients publish.
///
/// # Errors
/// When the options contradict each other, or no server responds for an existing stream.
pub async fn plan_restore_into(
    target: &TargetAccount,
    backup: &StreamBackup,
    options: &RestoreOptions,
) -> Result<RestorePlan> {
    plan_restore_into_boxed(target, backup, options).await
}

fn plan_restore_into_boxed<'a>(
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
    if let Some(keeping) = &target.keeping {
        plan.newer.only_consumer.clone_from(&keeping.only_consumer);
        plan.keep_settings(target, backup, &options.overrides)?;
    }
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
    if plan.action == Action::Skip {
        plan.obstacles.clear();
    }
    if plan.sends_messages() {
        plan.check_servers(target).await;
        plan.check_api_level(target, backup);
        plan.replace_reserved_deliver_subjects(target).await;
        plan.detach_sources();
        plan.note_forgotten_ids(target, backup).await?;
    }
    if plan.action == Action::Replace {
        plan.check_replacement(target).await;
        plan.find_later_messages(&target.connection, backup).await;
        match &target.keeping {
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
    Ok(RestorePlan {
        obstacles: eviction_obstacles(original, &config, stored),
        missing: backup.missing.clone(),
        notes: notes_of(backup),
        messages,
        last_sequence: backup.scan.last_sequence,
        bytes,
        ..RestorePlan::new(stream, config)
    })
}

/// Returns the notes of a backup. The plan counts repeated deliveries itself, because they also depend on the target.
fn notes_of(backup: &StreamBackup) -> Vec<String> {
    let mut notes = backup.files.notes();
    notes.extend(backup.files.describe_unsaved_consumers(&backup.scan));
    notes.retain(|note| !is_about_redelivery(note));
    if (backup.files.manifest.as_ref()).is_some_and(|manifest| manifest.replaced) {
        notes.push(String::from(
            "this backup was created automatically by --if-exists replace",
        ));
    }
    notes
}
