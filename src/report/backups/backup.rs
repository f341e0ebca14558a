//! Formats the contents, the verification and the messages of stream backups.

use std::io;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use comfy_table::Table;
use serde_json::{Map, Value, json};

use crate::report::printable::printable_in_file;
use lifeboat_archive::internal::offline::{BackupInfo, VerifyReport, VerifyResult};
use lifeboat_archive::internal::{Compression, Defect, Defects, Level, Message, Severity};
use lifeboat_drill::internal::summary::{align_right, text_table};
use lifeboat_model::internal::{count, time_text};

/// The number of defects that are shown. `--json` contains more.
const MAX_DEFECTS: usize = 50;

/// Formats the verification of a stream in an account backup. Defects without consequences are omitted.
pub(super) fn stream_text(report: &VerifyReport) -> String {
    let defects = report.defects.kept().iter();
    let serious = defects.filter(|defect| defect.severity > Severity::Note);
    let mut defects = Defects::default();
    defects.extend(serious.cloned());
    text_with_defects(report, &defects)
}

/// Formats the verification of a stream backup: the result, then the defects.
pub(crate) fn verification_text(report: &VerifyReport) -> String {
    text_with_defects(report, &report.defects)
}

fn text_with_defects(report: &VerifyReport, defects: &Defects) -> String {
    let mut lines = vec![result_line(report)];
    lines.extend(defect_lines(defects).iter().map(|line| format!("  {line}")));
    lines.join("\n")
}

/// Returns a line for each defect, and counts those beyond the limit.
pub(super) fn defect_lines(defects: &Defects) -> Vec<String> {
    let shown = defects.kept().iter().take(MAX_DEFECTS);
    let mut lines: Vec<String> = shown.map(defect_line).collect();
    let more = defects.total().saturating_sub(MAX_DEFECTS as u64);
    if more > 0 {
        lines.push(format!("and {more} more (--json lists up to 1000)"));
    }
    lines
}

fn defect_line(defect: &Defect) -> String {
    let severity = match defect.severity {
        Severity::Damage => "damage",
        Severity::Unsupported => "unsupported",
        Severity::Missing => "missing",
        Severity::Note => "note",
    };
    format!("{severity:7} {defect}")
}

fn result_line(report: &VerifyReport) -> String {
    let result = result_text(report.result);
    let stream = report
        .stream
        .as_deref()
        .unwrap_or("a stream without a name");
    let content = report.archive.map_or_else(String::new, |archive| {
        format!(
            ": {} up to sequence {}, {}; {}{}",
            count(archive.messages, "message"),
            archive.last_sequence,
            count(archive.consumers as u64, "consumer"),
            archive.format,
            compression_text(archive.compression)
        )
    });
    let sealed = match report.level {
        Level::Structure => "seal not checked",
        Level::Checksums | Level::Content => sealed_text(report.sealed),
    };
    let level = match report.level {
        Level::Structure => " (structure only)",
        Level::Checksums => " (structure and checksums only)",
        Level::Content => "",
    };
    format!("{result}{level}: {stream}{content}; {sealed}")
}

pub(super) fn result_text(result: VerifyResult) -> &'static str {
    match result {
        VerifyResult::Sound => "sound",
        VerifyResult::Incomplete => "incomplete",
        VerifyResult::Unsupported => "unsupported",
        VerifyResult::Damaged => "damaged",
    }
}

pub(super) fn sealed_text(sealed: bool) -> &'static str {
    if sealed {
        "with a manifest"
    } else {
        "without a manifest"
    }
}

fn compression_text(compression: Compression) -> &'static str {
    match compression {
        Compression::S2 => "",
        Compression::Gzip => ", gzipped",
        Compression::None => ", not compressed",
    }
}

/// Converts the verification of a stream backup to JSON.
pub(crate) fn verification_json(report: &VerifyReport) -> Value {
    json!({
        "path": report.path,
        "result": report.result,
        "level": report.level,
        "sealed": report.sealed,
        "stream": report.stream,
        "read": report.archive,
        "defects": report.defects.kept(),
        "defects_total": report.defects.total(),
    })
}

/// Converts the contents of a backup to JSON, with at most the given number of subjects.
///
/// # Errors
/// The error of the serializer.
pub(crate) fn info_json(info: &mut BackupInfo, subjects: usize) -> serde_json::Result<String> {
    let total = info.totals.subjects.len();
    info.totals.subjects.truncate(subjects);
    let mut value = serde_json::to_value(&*info)?;
    value["totals"]["subjects_total"] = Value::from(total);
    value["totals"]["first_time"] = Value::from(time_text(info.totals.sums.first_time_ns));
    value["totals"]["last_time"] = Value::from(time_text(info.totals.sums.last_time_ns));
    serde_json::to_string_pretty(&value)
}

/// Formats the contents of a backup as tables, with at most the given number of subjects.
pub(crate) fn info_text(info: &BackupInfo, subjects: usize) -> String {
    let mut parts = vec![overview(info).to_string()];
    if !info.totals.subjects.is_empty() {
        parts.push(subjects_table(info, subjects));
    }
    if !info.consumers.is_empty() {
        parts.push(consumers_table(info).to_string());
    }
    parts.join("\n\n")
}

fn overview(info: &BackupInfo) -> Table {
    let totals = &info.totals;
    let mut table = text_table();
    let mut row = |name: &str, value: String| {
        table.add_row([name.to_owned(), value]);
    };
    row(
        "stream",
        info.stream
            .clone()
            .unwrap_or_else(|| String::from("unknown")),
    );
    let format = format!("{}{}", info.format, compression_text(info.compression));
    row("archive", format);
    let size = match info.archive_bytes {
        0 => bytes_text(info.content_bytes),
        archive_bytes => format!(
            "{}, {} uncompressed",
            bytes_text(archive_bytes),
            bytes_text(info.content_bytes)
        ),
    };
    row("size", size);
    let sealed = match (&info.taken_at, info.sealed) {
        (Some(time), true) => format!("yes, taken at {time}"),
        _ => String::from("no: without a manifest, the backup can be incomplete"),
    };
    row("manifest", sealed);
    if info.replaced {
        let origin = "created automatically by `--if-exists replace`";
        row("origin", origin.to_owned());
    }
    if let Some(server) = &info.server {
        row("server", server.clone());
    }
    let text = |key: &str| {
        info.config
            .get(key)
            .map(value_text)
            .filter(|text| !text.is_empty())
    };
    for key in [
        "subjects",
        "retention",
        "storage",
        "num_replicas",
        "compression",
    ] {
        if let Some(value) = text(key) {
            row(key, value);
        }
    }
    row(
        "messages",
        format!("{}, {}", totals.messages, bytes_text(totals.sums.bytes)),
    );
    let range = format!("{} to {}", totals.first_sequence, info.last_sequence);
    row("sequences", format!("{range}, {} deleted", info.deleted));
    if totals.messages > 0 {
        let (first, last) = (
            time_text(totals.sums.first_time_ns),
            time_text(totals.sums.last_time_ns),
        );
        row("times", format!("{first} to {last}"));
    }
    row("consumers", info.consumers.len().to_string());
    table
}

/// Formats a value of a configuration without JSON syntax.
fn value_text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(values) => values.iter().map(value_text).collect::<Vec<_>>().join(", "),
        Value::Null => String::new(),
        other @ (Value::Bool(_) | Value::Number(_) | Value::Object(_)) => other.to_string(),
    }
}

fn subjects_table(info: &BackupInfo, shown: usize) -> String {
    let subjects = &info.totals.subjects;
    let mut table = text_table();
    table.set_header(["subject", "messages"]);
    for (subject, count) in subjects.iter().take(shown) {
        table.add_row([subject.clone(), count.to_string()]);
    }
    align_right(&mut table, 1..2);
    let mut lines = vec![table.to_string()];
    let more = subjects.len().saturating_sub(shown);
    if more > 0 {
        lines.push(format!(
            " and {more} more subjects (--subjects 0 shows all)"
        ));
    }
    if !info.totals.subjects_complete {
        let text = " and further subjects, because only the first million is counted";
        lines.push(text.to_owned());
    }
    lines.join("\n")
}

fn consumers_table(info: &BackupInfo) -> Table {
    let mut table = text_table();
    table.set_header([
        "consumer",
        "filter",
        "delivered",
        "ack floor",
        "pending",
        "redelivered",
    ]);
    for consumer in &info.consumers {
        table.add_row([
            consumer.name.clone(),
            consumer.filters.join(", "),
            consumer.delivered.to_string(),
            consumer.ack_floor.to_string(),
            consumer.pending.to_string(),
            consumer.redelivered.to_string(),
        ]);
    }
    align_right(&mut table, 2..6);
    table
}

/// Formats a size with a suitable unit.
fn bytes_text(bytes: u64) -> String {
    bytesize::ByteSize(bytes).to_string()
}

/// Formats a message as a line of JSON, without a line break.
///
/// # Errors
/// The error of the serializer.
pub(crate) fn message_line(message: &Message<'_>) -> io::Result<String> {
    let mut line = Map::new();
    line.insert(String::from("sequence"), Value::from(message.sequence));
    insert_text(&mut line, "subject", message.subject);
    line.insert(
        String::from("time"),
        Value::from(time_text(Some(message.time_ns))),
    );
    if !message.headers.is_empty() {
        match parse_headers(message.headers) {
            Some(headers) => line.insert(String::from("headers"), Value::from(headers)),
            None => {
                let raw = Value::from(STANDARD.encode(message.headers));
                line.insert(String::from("headers_base64"), raw)
            }
        };
    }
    insert_text(&mut line, "payload", message.payload);
    // The library escapes only the controls of ASCII.
    Ok(printable_in_file(&serde_json::to_string(&line)?).into_owned())
}

/// Inserts UTF-8 text unchanged, and other bytes as base64 with another key.
fn insert_text(line: &mut Map<String, Value>, name: &str, bytes: &[u8]) {
    match std::str::from_utf8(bytes) {
        Ok(text) => line.insert(name.to_owned(), Value::from(text)),
        Err(_) => line.insert(
            format!("{name}_base64"),
            Value::from(STANDARD.encode(bytes)),
        ),
    };
}

/// Parses a header block. Returns the values of each header, or nothing if the block is malformed.
fn parse_headers(block: &[u8]) -> Option<Map<String, Value>> {
    let text = std::str::from_utf8(block).ok()?;
    let mut lines = text.strip_prefix("NATS/1.0")?.split("\r\n");
    // The first line can contain a status. Such a block is returned as base64, which keeps the status.
    let status = lines.next()?;
    let mut headers = Map::new();
    if !status.is_empty() {
        return None;
    }
    for line in lines.filter(|line| !line.is_empty()) {
        let (name, value) = line.split_once(':')?;
        let values = headers.entry(name).or_insert_with(|| json!([]));
        values.as_array_mut()?.push(Value::from(value.trim()));
    }
    Some(headers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_that_are_not_text_are_encoded_as_base64() {
        let message = Message {
            sequence: 7,
            subject: b"a",
            headers: b"NATS/1.0\r\nA: 1\r\nA: 2\r\n\r\n",
            payload: &[0xff],
            time_ns: 0,
        };
        assert_eq!(
            message_line(&message).unwrap(),
            r#"{"sequence":7,"subject":"a","time":"1970-01-01T00:00:00Z","headers":{"A":["1","2"]},"payload_base64":"/w=="}"#
        );
        let with_status = Message {
            headers: b"NATS/1.0 503\r\n\r\n",
            payload: b"x",
            ..message
        };
        let line = message_line(&with_status).unwrap();
        assert!(line.contains("headers_base64") && line.contains(r#""payload":"x""#));
    }
}
