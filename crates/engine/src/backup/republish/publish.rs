//! Publishes the planned messages, one after the other.

use tokio::sync::mpsc;

use super::plan::RepublishPlan;
use crate::backup::blocking::join;
use crate::backup::error::{BackupError, Result};
use crate::backup::newer::{ORIGINAL_TIME_HEADER, original_time_ns};
use crate::backup::plan::stream_backup::StreamBackup;
use crate::copies::SOURCE_HEADER;
use crate::jetstream::{Connection, OutgoingMessage, RequestError};
use lifeboat_archive::model::StoredMessage;
use lifeboat_archive::{Message, VisitStop};

/// The number of messages that are read in advance.
const MESSAGES_AHEAD: usize = 16;
/// Conditions, batches and origins refer to the earlier stream, so the server would reject or misread them.
const DROPPED_HEADERS: [&str; 4] = [
    "Nats-Expected-",
    "Nats-Batch-",
    SOURCE_HEADER,
    ORIGINAL_TIME_HEADER,
];
/// JetStream's error number for a subject whose last message is not the expected one.
const WRONG_LAST_SEQUENCE: u32 = 10071;

enum Outcome {
    Stored,
    Outdated,
    Duplicate,
}

pub(super) async fn publish(
    connection: &Connection,
    backup: &StreamBackup,
    plan: &mut RepublishPlan,
) -> Result<()> {
    let (archive, sequences) = (backup.archive.clone(), plan.sequences.clone());
    let (sender, mut messages) = mpsc::channel(MESSAGES_AHEAD);
    let reading = lifeboat_wait::spawn_blocking(move || {
        archive.messages(Some(&sequences), &mut |message| {
            let sent = sender.blocking_send(message.to_stored());
            sent.map_err(|_| VisitStop::EndedEarly)
        })
    });

    plan.summary.published = 0;
    while let Some(message) = messages.recv().await {
        let doing = format!(
            "publishing message {} of the backup, after {} others; repeat the command to continue",
            message.sequence, plan.summary.published
        );
        match publish_message(connection, plan, &message).await {
            Ok(Outcome::Stored) => plan.summary.published += 1,
            Ok(Outcome::Outdated) => plan.summary.outdated += 1,
            Ok(Outcome::Duplicate) => plan.summary.duplicates += 1,
            Err(error) => return Err(BackupError::request(doing)(error)),
        }
    }
    Ok(join(reading).await??)
}

async fn publish_message(
    connection: &Connection,
    plan: &RepublishPlan,
    message: &StoredMessage,
) -> Result<Outcome, RequestError> {
    let time_ns = original_time_ns(&Message::from(message));
    let mut headers = kept_headers(&message.headers);
    headers.push((ORIGINAL_TIME_HEADER.to_owned(), time_ns.to_string()));

    // A client can have written the key since the plan, or can do so now.
    if plan.protects_values {
        let last = connection
            .last_message(&plan.summary.stream, &message.subject)
            .await?;
        if last
            .as_ref()
            .is_some_and(|last| original_time_ns(&last.into()) > time_ns)
        {
            return Ok(Outcome::Outdated);
        }
        let expected = last.map_or(0, |last| last.sequence);
        headers.push((
            String::from("Nats-Expected-Last-Subject-Sequence"),
            expected.to_string(),
        ));
    }

    let outgoing = OutgoingMessage {
        subject: message.subject.clone(),
        headers,
        payload: message.payload.clone(),
    };
    match connection
        .publish(&outgoing, connection.request_timeout())
        .await
    {
        Ok(acknowledgement) if acknowledgement.duplicate => Ok(Outcome::Duplicate),
        Ok(_) => Ok(Outcome::Stored),
        Err(error) if error.err_code() == Some(WRONG_LAST_SEQUENCE) => Ok(Outcome::Outdated),
        Err(error) => Err(error),
    }
}

fn kept_headers(block: &[u8]) -> Vec<(String, String)> {
    let block = String::from_utf8_lossy(block);
    let headers = block
        .lines()
        .skip(1)
        .filter_map(|line| line.split_once(':'));
    headers
        .filter(|(name, _)| {
            !DROPPED_HEADERS
                .iter()
                .any(|prefix| name.starts_with(prefix))
        })
        .map(|(name, value)| (name.to_owned(), value.trim().to_owned()))
        .collect()
}
