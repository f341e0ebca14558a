//! Formats a directory of backups, such as one for each night.

use std::path::PathBuf;

use bytesize::ByteSize;
use serde::Serialize;

use lifeboat_drill::internal::summary::{align_right, text_table};

/// What the records of a backup state.
#[derive(Debug, Default, Serialize)]
pub(crate) struct CollectedBackup {
    pub(crate) path: PathBuf,
    pub(crate) began_at: Option<String>,
    pub(crate) streams: u64,
    pub(crate) messages: u64,
    /// The size of the messages.
    pub(crate) bytes: u64,
    pub(crate) error: Option<String>,
}

pub(crate) fn collection_text(backups: &[CollectedBackup]) -> String {
    let mut table = text_table();
    table.set_header(["backup", "time", "streams", "messages", "size"]);
    for backup in backups {
        table.add_row([
            backup.path.display().to_string(),
            backup.began_at.clone().unwrap_or_default(),
            backup.streams.to_string(),
            backup.messages.to_string(),
            ByteSize::b(backup.bytes).to_string(),
        ]);
    }
    align_right(&mut table, 2..5);

    let mut lines = vec![table.trim_fmt()];
    lines.extend(
        backups
            .iter()
            .filter_map(|backup| Some(format!("unreadable: {}", backup.error.as_ref()?))),
    );
    lines.push(String::from(
        "No archive was read; `lifeboat info` with the path of a backup reads it.",
    ));
    lines.join("\n")
}
