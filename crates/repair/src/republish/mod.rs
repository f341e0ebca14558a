//! Publishes what a running stream lacks of a backup: messages, the totals of counters, or the values of keys and objects. Clients
//! can keep working meanwhile.
//!
//! ```text
//! backup → saved entries ─┬→ events, counters, keys or objects → publications → plan: the model tries each → publish
//! stream → live entries ──┘
//! ```

mod counters;
mod entry;
mod events;
mod names;
mod objects;
mod options;
mod order;
mod plan;
mod publication;
mod publish;
mod saved;
mod scope;
mod sender;
mod situation;
mod stored;
mod summary;
mod upload;
mod values;

use std::path::Path;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tracing::debug;

use self::publication::Choice;
use self::publish::publish;
use self::sender::{Sender, find_route};
use self::situation::Situation;
use self::upload::Upload;
use lifeboat_archive::internal::offline::mark_replaced;
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::{
    BackupError, Progress, Result, StreamBackup, back_up_replaced, check_name, path_next_to,
    run_until,
};
use lifeboat_engine::internal::undo::refusal;
use lifeboat_model::internal::effects::Meaning;
use lifeboat_model::internal::finding::topics;
use lifeboat_model::internal::{StreamKind, time_text};

pub use options::{BucketKind, RepublishOptions, Undo};
pub use summary::{RepublishSummary, ValueCounts};

/// Publishes in the order of the backup, and stops at the first error. A repeated call continues. At `stop`, it removes the chunks of
/// an object that it has not completed.
///
/// # Errors
/// [`BackupError::NotRestorable`] if the stream can't take the messages. Nothing was published then.
pub fn republish<'a>(
    connection: &'a Connection,
    directory: &'a Path,
    options: &'a RepublishOptions,
    progress: &'a dyn Progress,
    stop: BoxFuture<'a, ()>,
) -> BoxFuture<'a, Result<RepublishSummary>> {
    Box::pin(async move {
        let stop = &stop.shared();
        progress.phase("reading", None);
        let backup = run_until(stop, StreamBackup::open(directory)).await?;
        let upload = run_until(stop, prepare_upload(connection, &backup, options)).await?;
        let situation = run_until(stop, Situation::read(connection, &backup, options)).await?;
        let mut choice = match situation.model.meaning {
            Meaning::Events | Meaning::Jobs => events::choose(&situation),
            Meaning::Counters => counters::choose(&situation),
            Meaning::Keys => values::choose_keys(&situation),
            Meaning::Objects => objects::choose(&situation, &upload),
        };
        plan::check(&situation, &mut choice)?;
        choice
            .summary
            .findings
            .extend(backup.missing.clone().under(topics::INCOMPLETE_BACKUP));
        if choice.publications.is_empty() {
            return Ok(choice.summary);
        }
        if options.undo.is_some() && backup.end_time_ns().is_some() {
            choice.summary.findings.add(topics::REPAIR_NOTE, format!(
                "the backup is of {}; a value that was written later is known only if the history of the bucket still has it",
                time_text(backup.end_time_ns())
            ));
        }

        let route = find_route(connection, &situation).await?;
        if options.is_dry_run {
            return Ok(choice.summary);
        }
        run_until(
            stop,
            save_overwritten(connection, &backup, options, &mut choice),
        )
        .await?;
        progress.phase("sending", None);
        let sender = Sender::open(connection, &situation, route).await;
        publish(&sender, &backup, &choice, stop).await
    })
}

/// Makes room in an object store, in which an earlier run has left chunks.
async fn prepare_upload(
    connection: &Connection,
    backup: &StreamBackup,
    options: &RepublishOptions,
) -> Result<Upload> {
    let stream = options.stream.as_deref().unwrap_or(backup.stream());
    check_name(stream)?;
    if options.is_dry_run || StreamKind::of(stream) != StreamKind::ObjectStore {
        return Ok(Upload::default());
    }
    let upload = Upload::begin(connection).await;
    let upload = upload.map_err(BackupError::request("preparing the upload"))?;
    // Leftovers only take room. The plan reports a stream that can't be read.
    if let Err(error) = upload.purge_leftovers(connection, stream).await {
        debug!(%error, "leftover chunks are not purged");
    }
    Ok(upload)
}

/// Backs the bucket up before a value or an object of a client is overwritten.
async fn save_overwritten(
    connection: &Connection,
    backup: &StreamBackup,
    options: &RepublishOptions,
    choice: &mut Choice,
) -> Result<()> {
    let summary = &mut choice.summary;
    if summary.values.is_none_or(|values| values.overwritten == 0) {
        return Ok(());
    }
    let stream = &summary.stream;
    let next_to_backup = || path_next_to(&backup.files.path, stream);
    let directory = options.keep_old.clone().unwrap_or_else(next_to_backup);
    let missing = back_up_replaced(connection, stream, &directory).await?;
    mark_replaced(&directory, true).map_err(BackupError::from)?;
    if let Some(lack) = missing.first() {
        let reason = format_args!(
            "nothing is overwritten, because the bucket can't be saved completely: {lack}"
        );
        return Err(refusal(stream, reason));
    }
    summary.replaced_backup = Some(directory);
    Ok(())
}
