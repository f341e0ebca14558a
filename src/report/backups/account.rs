//! Formats the contents and the verification of account backups.

use serde_json::{Value, json};

use super::backup::{defect_lines, result_text, sealed_text, stream_text, verification_json};
use lifeboat_archive::internal::offline::{
    AccountInfo, AccountRecord, AccountReport, VerifyResult,
};
use lifeboat_drill::internal::summary::text_table;
use lifeboat_model::internal::count;

/// Formats the verification of an account backup: the result, then each stream. Those with defects come first.
pub(crate) fn account_verification_text(report: &AccountReport) -> String {
    let (sound, defective): (Vec<_>, Vec<_>) =
        (report.streams.iter()).partition(|stream| stream.result == VerifyResult::Sound);
    let mut streams = count(report.streams.len() as u64, "stream");
    if !defective.is_empty() {
        streams = format!("{} of {streams}", defective.len());
    }
    let (result, sealed) = (result_text(report.result), sealed_text(report.sealed));

    let mut lines = vec![format!(
        "{result}: {streams} in {}; {sealed}",
        report.path.display()
    )];
    lines.extend(defect_lines(&report.defects));
    lines.extend(defective.into_iter().chain(sound).map(stream_text));
    lines.join("\n")
}

/// Converts the verification of an account backup to JSON.
pub(crate) fn account_verification_json(report: &AccountReport) -> Value {
    let streams: Vec<Value> = report.streams.iter().map(verification_json).collect();
    json!({
        "path": report.path,
        "result": report.result,
        "sealed": report.sealed,
        "streams": streams,
        "defects": report.defects.kept(),
        "defects_total": report.defects.total(),
    })
}

/// Formats the contents of an account backup as a table.
pub(crate) fn account_text(info: &AccountInfo) -> String {
    let mut table = text_table();
    table.set_header([
        "stream",
        "messages",
        "last",
        "consumers",
        "archive",
        "result",
    ]);
    for stream in &info.streams {
        let result = result_text(stream.result).to_owned();
        match &stream.archive {
            Some(archive) => table.add_row([
                stream.stream.clone(),
                archive.messages.to_string(),
                archive.last_sequence.to_string(),
                archive.consumers.to_string(),
                archive.format.to_string(),
                result,
            ]),
            None => table.add_row([stream.stream.clone(), String::from("no archive")]),
        };
    }
    let record = info.record.as_ref().map(record_text);
    format!("{table}{}", record.unwrap_or_default())
}

fn record_text(record: &AccountRecord) -> String {
    format!(
        "\n\nthe account had {} and {}; streams were saved from {} to {}",
        count(record.counts_before.streams, "stream"),
        count(record.counts_before.consumers, "consumer"),
        record.began_at,
        record.ended_at
    )
}
