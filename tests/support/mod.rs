//! What the tests of several directories need.

pub(crate) mod context;
pub(crate) mod gate;
mod program;

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use lifeboat_archive::internal::{Archive, Consumer, Level};
use lifeboat_model::internal::{ConsumerPosition, StoredMessage};
pub(crate) use program::{Called, Lifeboat, entries, root, run_python, run_python_with};
use serde_json::Value;

/// The content of an archive.
#[derive(Debug, PartialEq)]
pub(crate) struct ArchiveContent {
    pub(crate) messages: BTreeMap<u64, StoredMessage>,
    pub(crate) consumers: Vec<ConsumerPosition>,
    pub(crate) last_sequence: u64,
}

/// Reads an archive. Returns the first defect as an error.
pub(crate) fn read_archive(path: &Path) -> lifeboat_archive::internal::Result<ArchiveContent> {
    let archive = Archive::open(path)?;
    let scan = archive.scan(Level::Content)?;
    scan.defects.check()?;
    let mut messages = BTreeMap::new();
    archive.messages(Some(&scan.live), &mut |message| {
        messages.insert(message.sequence, message.to_stored());
        Ok(())
    })?;
    Ok(ArchiveContent {
        messages,
        consumers: scan.consumers.iter().map(Consumer::position).collect(),
        last_sequence: scan.last_sequence,
    })
}

/// Checks that a document matches its schema and has no unknown fields.
#[track_caller]
pub(crate) fn expect_valid(name: &str, document: &Value) {
    let schema = serde_json::to_value(lifeboat::internal::report::schema(name).unwrap()).unwrap();
    let validator = jsonschema::validator_for(&schema).unwrap();
    let errors: Vec<String> = validator
        .iter_errors(document)
        .map(|error| format!("{}: {error}", error.instance_path()))
        .collect();
    assert_eq!(errors, [""; 0]);
}

/// Starts the program and returns when a text appears on standard error.
pub(crate) fn spawn_until(command: &mut Command, text: &str) -> Child {
    command.stdout(Stdio::null()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let output = BufReader::new(child.stderr.take().unwrap());
    let is_printed = output.lines().any(|line| line.unwrap().contains(text));
    assert!(is_printed, "the program exited before it printed `{text}`");
    child
}
