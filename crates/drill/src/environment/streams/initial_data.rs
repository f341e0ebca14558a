//! Restores the backup with which a stream of a drill starts, and records its content.
//!
//! Its messages count as acknowledged before the first step.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::{Map, Value};
use time::OffsetDateTime;

use crate::environment::context::DrillContext;
use crate::history::{AccountFact, Event, HistoryWriter};
use lifeboat_archive::internal::Level;
use lifeboat_archive::internal::offline::{BackupFiles, MessageFilter, assess, read_messages};
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::{Overrides, RestoreOptions, restore_stream};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::count;
use lifeboat_model::internal::finding::{Allowances, topics};
use lifeboat_spec::internal::StreamSpec;

/// The most messages of one backup. Checkers keep the whole history in memory.
const MAX_MESSAGES: u64 = 1_000_000;

/// Restores the messages and consumers of a stream's backup, with the configuration that it has in the drill.
pub(super) async fn restore_initial(
    context: &DrillContext<'_>,
    connection: &Connection,
    stream: &StreamSpec,
    config: Map<String, Value>,
) -> Result<(), String> {
    let name = &stream.name;
    let failed = |reason: String| format!("the backup of {name} was not restored: {reason}");
    let definitions = context.setup.definitions.as_ref();
    let Some(path) = definitions.and_then(|all| all.backups.get(name)) else {
        let reason = "artifacts do not contain it; run the original scenario file";
        return Err(failed(reason.to_owned()));
    };
    let listener = &context.recorder.listener;
    listener.stage(&format!("restoring the backup of {name}"));
    let (history, owned) = (Arc::clone(&context.recorder.history), name.clone());
    let backup = PathBuf::from(path);
    let recorded = lifeboat_wait::spawn_blocking(move || record_content(&history, &owned, &backup));
    let recorded = recorded.await.map_err(|error| error.to_string());
    let last_number = recorded.flatten().map_err(failed)?;
    if let Ok(publisher) = context.publisher(name) {
        publisher.continue_after(last_number);
    }
    let replicas = StreamConfig::of(&config).stated_replicas();
    let options = RestoreOptions {
        overrides: Overrides {
            replicas: replicas.and_then(|replicas| usize::try_from(replicas).ok()),
            config: Some(config),
            ..Overrides::default()
        },
        allowances: Allowances::of(&[
            topics::OTHER_ACCOUNT,
            topics::HARMED_COPIES,
            topics::ALL_EXPIRED,
        ]),
        ..RestoreOptions::default()
    };
    let restored = restore_stream(connection, path, &options, &(), std::future::pending()).await;
    let restored = restored.map_err(|error| failed(error.to_string()))?;
    let messages = count(restored.messages, "message");
    context.note(format!("{name} starts with {messages} of its backup"));
    Ok(())
}

/// Records what the backup contains. Returns the highest number in an id that the workload could have chosen.
fn record_content(history: &HistoryWriter, stream: &str, path: &Path) -> Result<u64, String> {
    let backup = BackupFiles::open(path).map_err(|error| error.to_string())?;
    let assessment = assess(&backup, Level::Content, None);
    let scan = assessment.and_then(|assessment| assessment.into_scan(&backup));
    let scan = scan.map_err(|error| error.to_string())?;
    if scan.live.len() > MAX_MESSAGES {
        return Err(format!(
            "a drill checks at most {MAX_MESSAGES} messages of a backup, and it has {}; use `lifeboat restore test`",
            scan.live.len()
        ));
    }
    let record = |fact| history.record(Event::Account { fact });
    for consumer in &scan.consumers {
        let (stream, position) = (stream.to_owned(), consumer.position());
        record(AccountFact::InitialConsumer { stream, position });
    }
    let (prefix, mut last_number, mut bytes) = (format!("{stream}-"), 0, 0);
    let read = read_messages(&backup, &MessageFilter::default(), None, &mut |message| {
        let now_ns = OffsetDateTime::now_utc().unix_timestamp_nanos();
        let age_us = u64::try_from((now_ns - i128::from(message.time_ns)) / 1000).unwrap_or(0);
        let ttl = message.header("Nats-TTL").map(str::to_owned);
        let message = message.to_stored();
        bytes += (message.subject.len() + message.headers.len() + message.payload.len()) as u64;
        let message = message.fingerprint();
        let number = message.id.strip_prefix(&prefix).map(str::parse::<u32>);
        last_number = last_number.max(number.and_then(Result::ok).map_or(0, u64::from));
        record(AccountFact::InitialMessage {
            stream: stream.to_owned(),
            message,
            age_us,
            ttl,
        });
        Ok(())
    });
    let stream = stream.to_owned();
    record(AccountFact::InitialSize { stream, bytes });
    read.map(|_| last_number).map_err(|error| error.to_string())
}
