//! Formats what a backup has saved.

use bytesize::ByteSize;
use serde_json::{Map, Value, json};

use crate::report::layout::elapsed_text;
use lifeboat_archive::internal::offline::StreamRecord;
use lifeboat_config::internal::SaveSummary;
use lifeboat_engine::internal::backup::{AccountSummary, BackupSummary};
use lifeboat_model::internal::count;

pub(crate) fn backup_json(summary: &BackupSummary) -> Value {
    json!({
        "directory": summary.directory,
        "elapsed_seconds": summary.elapsed.as_secs_f64(),
        "attempts": summary.attempts,
        "decoded_bytes": summary.decoded_bytes,
        "missing": summary.missing,
        "notes": summary.notes,
        "manifest": summary.manifest.to_output(),
    })
}

pub(crate) fn backup_text(summary: &BackupSummary) -> String {
    let manifest = &summary.manifest;
    format!(
        "{}: {} up to sequence {}, {}, {} in {}: {}",
        manifest.stream,
        count(manifest.messages, "message"),
        manifest.last_sequence,
        count(summary.consumers.len() as u64, "consumer"),
        ByteSize::b(manifest.archive_bytes),
        elapsed_text(summary.elapsed),
        summary.directory.display()
    )
}

pub(crate) fn account_backup_json(summary: &AccountSummary) -> Value {
    let streams = summary.streams.iter();
    let streams: Map<_, _> = streams
        .map(|(name, stream)| (name.clone(), backup_json(stream)))
        .collect();
    json!({
        "directory": summary.directory,
        "elapsed_seconds": summary.elapsed.as_secs_f64(),
        "missing": summary.record.missing(),
        "kept": summary.kept,
        "streams": streams,
        "record": summary.record.to_output(),
    })
}

pub(crate) fn account_backup_text(summary: &AccountSummary) -> String {
    let manifests = || summary.streams.values().map(|stream| &stream.manifest);
    let messages = manifests().map(|manifest| manifest.messages).sum();
    let bytes = manifests().map(|manifest| manifest.archive_bytes).sum();
    let mut text = format!(
        "{} saved, {}, {} in {}: {}",
        count(summary.streams.len() as u64, "stream"),
        count(messages, "message"),
        ByteSize::b(bytes),
        elapsed_text(summary.elapsed),
        summary.directory.display()
    );
    let number = |has_outcome: fn(&StreamRecord) -> bool| {
        let records = summary.record.streams.values();
        records.filter(|record| has_outcome(record)).count()
    };
    let failed = number(|record| matches!(record, StreamRecord::Failed { .. }));
    let counts = [
        (summary.kept.len(), "saved by an earlier run"),
        (
            number(|record| *record == StreamRecord::Excluded),
            "excluded",
        ),
        (failed, "failed"),
        (
            number(|record| *record == StreamRecord::Deleted),
            "deleted during the backup",
        ),
        (
            number(|record| *record == StreamRecord::CreatedLater),
            "created during the backup",
        ),
    ];
    add_counts(&mut text, &counts);
    text
}

pub(crate) fn saved_configs_text(summary: &SaveSummary) -> String {
    let messages = match summary.data.len() as u64 {
        0 => String::new(),
        streams => format!(", and the messages of {}", count(streams, "stream")),
    };
    format!(
        "{} and {}{messages}: {}",
        count(summary.streams.len() as u64, "stream"),
        count(summary.consumers.len() as u64, "consumer"),
        summary.directory.display()
    )
}

/// Adds the numbers above zero to a summary, such as `, 2 failed`.
pub(super) fn add_counts(summary: &mut String, counts: &[(usize, &str)]) {
    for (number, outcome) in counts.iter().filter(|(number, _)| *number > 0) {
        summary.extend([", ", &number.to_string(), " ", outcome]);
    }
}
