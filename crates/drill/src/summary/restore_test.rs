//! Formats restore tests as text.

use bytesize::ByteSize;
use comfy_table::Table;

use super::{align_right, text_table};
use crate::model::TestResult;
use crate::restore_test::{Check, CheckResult, RestoreTest, StreamTest};
use lifeboat_model::internal::count;

/// Formats a restore test: the streams, the failed checks, remarks, and the result in the last line.
pub fn restore_test_text(restore_test: &RestoreTest) -> String {
    let mut parts = vec![restore_test_table(restore_test).to_string()];
    let failures: Vec<String> = restore_test
        .all_checks()
        .filter(|(_, check)| check.is_failure())
        .map(|(stream, check)| failure(stream, check))
        .collect();
    if !failures.is_empty() {
        parts.push(failures.join("\n"));
    }
    let remarks = remarks(restore_test);
    if !remarks.is_empty() {
        parts.push(remarks.join("\n"));
    }
    parts.push(restore_test_headline(restore_test));
    parts.join("\n\n")
}

/// Creates a table with a row for each stream.
pub fn restore_test_table(restore_test: &RestoreTest) -> Table {
    let mut table = text_table();
    table.set_header([
        "stream",
        "result",
        "messages",
        "bytes",
        "consumers",
        "replicas",
        "recovery",
        "comparing",
    ]);
    for stream in &restore_test.streams {
        table.add_row([
            stream.stream.clone(),
            stream.result.to_string(),
            stream.messages.to_string(),
            ByteSize(stream.bytes).to_string(),
            stream.consumers.to_string(),
            stream.replicas.to_string(),
            duration(stream, stream.recovery_seconds),
            duration(stream, stream.timing.comparing_seconds),
        ]);
    }
    align_right(&mut table, 2..8);
    table
}

/// Formats a duration, or returns `-` if the stream was not restored.
fn duration(stream: &StreamTest, seconds: f64) -> String {
    if stream.restored {
        format!("{seconds:.1} s")
    } else {
        String::from("-")
    }
}

/// Formats a failed or inconclusive check with its meaning.
fn failure(stream: Option<&str>, check: &Check) -> String {
    let means = check.explanation.iter();
    let means = means.map(|means| format!("\n             {means}"));
    format!(
        "{:12} {} > {}: {}{}",
        check.result.name(),
        stream.unwrap_or("the backup"),
        check.name,
        check.detail,
        means.collect::<String>()
    )
}

/// Returns information beside the failures: the sample, the recovery point, passed checks of the whole backup, and
/// the remarks of each stream.
pub fn remarks(restore_test: &RestoreTest) -> Vec<String> {
    let mut remarks = Vec::new();
    if let Some(config) = &restore_test.server_config {
        remarks.extend(config.lines());
    }
    if let Some(sample) = &restore_test.sample {
        remarks.push(format!(
            "note: this is a sample of {} of {} streams, {} of {} (seed {}); not tested: {}",
            sample.streams,
            sample.of_streams,
            ByteSize(sample.bytes),
            ByteSize(sample.of_bytes),
            sample.seed,
            sample.left_out.join(", ")
        ));
    }
    if let Some(live) = &restore_test.live {
        let messages = live.messages_since().map_or_else(
            || String::from("an unknown number of messages"),
            |messages| count(messages, "message"),
        );
        let age = live.age_seconds().map_or_else(
            || String::from("an unknown time"),
            |seconds| format!("{seconds:.1} s"),
        );
        remarks.push(format!(
            "recovery point: {messages} in {age}; a disaster at the end of the backup, which took {:.1} s, would \
             have lost them",
            live.backup_seconds
        ));
    }
    for check in &restore_test.checks {
        if check.result == CheckResult::Ran(TestResult::Pass) {
            remarks.push(format!("{}: {}", check.name, check.detail));
        }
    }
    if restore_test.server_config.is_none() && !restore_test.streams.is_empty() {
        remarks.push(String::from(
            "not checked: the storage limits of your servers and accounts; add --server-config",
        ));
    }
    for stream in &restore_test.streams {
        let notes = stream.notes.iter();
        remarks.extend(notes.map(|note| format!("note: {}: {note}", stream.stream)));
    }
    remarks
}

/// Formats the recovery time.
pub fn recovery_time(restore_test: &RestoreTest) -> String {
    restore_test.recovery_seconds.map_or_else(
        || String::from("not all streams recovered"),
        |seconds| format!("recovery time {seconds:.1} s"),
    )
}

/// Summarizes a restore test in one line.
pub fn restore_test_headline(restore_test: &RestoreTest) -> String {
    let streams = count(restore_test.streams.len() as u64, "stream");
    let messages = restore_test.streams.iter().map(|stream| stream.messages);
    let messages = messages.fold(0, u64::saturating_add);
    format!(
        "{}: {streams}, {}, on nats-server {} with {}; {}; {}",
        restore_test.result,
        count(messages, "message"),
        restore_test.server,
        count(restore_test.nodes as u64, "node"),
        recovery_time(restore_test),
        restore_test.artifacts.display()
    )
}
