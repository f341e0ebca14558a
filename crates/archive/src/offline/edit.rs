//! Recognizes a backup that `nats backup edit` has written. Its state describes the edited archive, so nothing else shows the edit.

use serde_json::Value;

use super::backup_files::BackupFiles;

/// The record of an edit in `backup.json`.
pub(super) struct Edit {
    options: Vec<String>,
    is_obfuscated: bool,
}

impl BackupFiles {
    pub(super) fn edit(&self) -> Option<Edit> {
        let metadata: Value = serde_json::from_slice(&self.metadata_text).ok()?;
        let edit = metadata.get("edit").filter(|edit| edit.is_object())?;
        let options = edit["options"].as_array().into_iter().flatten();
        Some(Edit {
            options: options
                .filter_map(Value::as_str)
                .map(str::to_owned)
                .collect(),
            is_obfuscated: edit["obfuscated"] == true,
        })
    }
}

impl Edit {
    pub(super) fn describe(&self) -> String {
        let effect = if self.is_obfuscated {
            "its messages are obfuscated, and not those of the stream"
        } else {
            "it can lack or change messages of the stream"
        };
        format!(
            "the nats CLI has edited this backup with the options {:?}, so {effect}",
            self.options
        )
    }
}
