//! Backs up a stream message by message. Servers up to 2.14 create no snapshots of memory streams. The result is a
//! message archive, the format of 2.15.

use std::fs::File;
use std::sync::Arc;

use futures_util::StreamExt as _;
use serde::Deserialize as _;
use time::OffsetDateTime;
use tokio::sync::mpsc;

use super::preflight::{SourceState, saved_consumer};
use super::receive::ReceivedArchive;
use crate::backup::Progress;
use crate::backup::blocking::{join, run_blocking};
use crate::backup::error::{BackupError, Result};
use lifeboat_archive::internal::offline::{BackupMethod, DigestWriter, SaveReason, Staging};
use lifeboat_archive::internal::{
    Archive, ArchiveError, Consumer, Level, MessageArchiveWriter, StreamState,
};
use lifeboat_client::internal::{Connection, read_messages};
use lifeboat_model::internal::{Sequences, StoredMessage};

/// Number of messages that are read in advance.
const MESSAGES_AHEAD: usize = 256;

/// Reads every message of a stream and writes them to the archive of an unfinished backup.
pub(super) async fn export_messages(
    connection: &Connection,
    stream: &str,
    before: &SourceState,
    with_consumers: bool,
    staging: &Staging,
    progress: &Arc<dyn Progress>,
) -> Result<ReceivedArchive> {
    let invalid = |error: serde_json::Error| BackupError::Io {
        what: format!("decoding the state of stream {stream}"),
        source: error.into(),
    };
    let state = StreamState::deserialize(&before.state).map_err(invalid)?;
    let mut sequences = Sequences::default();
    sequences.insert_range(state.first_seq.max(1)..=state.last_seq);
    let failed = BackupError::request(format!("listing the messages of {stream}"));
    let sequences = connection.stored_among(stream, sequences, u64::MAX).await;
    let sequences = sequences.map_err(failed)?;
    let consumers: Vec<Consumer> = if with_consumers {
        let infos = before.consumers.infos.iter();
        infos
            .map(|info| saved_consumer(info, SaveReason::NotInArchive).to_consumer(state.last_seq))
            .collect()
    } else {
        Vec::new()
    };
    let path = staging
        .path()
        .join(lifeboat_archive::internal::RECEIVED_FILE);
    let file = File::create_new(&path).map_err(BackupError::io("creating", &path))?;
    let (send, messages) = mpsc::channel(MESSAGES_AHEAD);
    let writing =
        lifeboat_wait::spawn_blocking(move || write_archive(file, &state, &consumers, messages));
    let read = send_messages(connection, stream, &sequences, &send, progress).await;
    drop(send);
    let written = join(writing).await?;
    read?;
    let (file, sha256, bytes) = written?.finish();
    staging.sync_at_commit(file, path.clone());
    let archive = Archive::open(&path)?;
    let scan = run_blocking(move || archive.scan(Level::Content)).await??;
    Ok(ReceivedArchive {
        path,
        bytes,
        sha256,
        scan,
        config: before.info.config.clone(),
        state: before.state.clone(),
        decoded_state: before.info.state,
        method: BackupMethod::Messages,
    })
}

async fn send_messages(
    connection: &Connection,
    stream: &str,
    sequences: &Sequences,
    send: &mpsc::Sender<StoredMessage>,
    progress: &Arc<dyn Progress>,
) -> Result<()> {
    let mut stored = std::pin::pin!(read_messages(connection, stream, sequences.iter()));
    let mut bytes = 0;
    while let Some(message) = stored.next().await {
        let message = match message {
            Ok(message) => message,
            // The message was removed during the backup.
            Err(error) if error.is_message_not_found() => continue,
            Err(error) => {
                return Err(BackupError::request(format!("reading {stream}"))(error));
            }
        };
        // The server replaces bytes that JSON cannot represent with this character.
        if message.subject.contains(char::REPLACEMENT_CHARACTER) {
            return Err(BackupError::UnreadableMessage {
                stream: stream.to_owned(),
                sequence: message.sequence,
                reason: String::from(
                    "its subject is not valid UTF-8, so the JSON API cannot return it",
                ),
            });
        }
        bytes += message.payload.len() as u64;
        if send.send(message).await.is_err() {
            // The writer has failed and returns the reason.
            break;
        }
        progress.done(bytes);
    }
    Ok(())
}

fn write_archive(
    file: File,
    state: &StreamState,
    consumers: &[Consumer],
    mut messages: mpsc::Receiver<StoredMessage>,
) -> Result<DigestWriter<File>, ArchiveError> {
    let now = OffsetDateTime::now_utc().unix_timestamp_nanos();
    let now = i64::try_from(now).unwrap_or(0);
    let output = DigestWriter::new(file);
    let mut writer = MessageArchiveWriter::begin(output, state, consumers, now)?;
    while let Some(message) = messages.blocking_recv() {
        writer.message(&(&message).into())?;
    }
    writer.finish()
}
