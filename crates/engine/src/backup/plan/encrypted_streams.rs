//! Finds the streams that a failed replacement has saved, and that were encrypted afterwards.

use std::path::{Path, PathBuf};

use super::restore_plan::RestorePlan;
use crate::jetstream::quote;
use lifeboat_archive::internal::model::finding::topics;

/// Returns the file that replaces the directory of a saved stream when that is encrypted.
pub fn encrypted_path(directory: &Path) -> PathBuf {
    directory.with_added_extension("tar.age")
}

/// Returns the shell command that turns an encrypted file into a backup directory.
pub fn decryption_command(file: &Path, directory: &Path) -> String {
    let [file, directory] = [file, directory].map(|path| quote(&path.to_string_lossy()));
    format!("mkdir {directory} && age --decrypt -i KEY_FILE {file} | tar x -C {directory}")
}

impl RestorePlan {
    /// A merge skips a directory that does not exist, and would lose the newer messages in its encrypted file.
    pub(super) fn refuse_encrypted_streams(&mut self) {
        for directory in &self.newer.saved_streams {
            let file = encrypted_path(directory);
            if file.is_file() && !directory.is_dir() {
                let text = format!(
                    "a failed replacement has saved its newer messages in an encrypted file; first run `{}`",
                    decryption_command(&file, directory)
                );
                self.findings.add(topics::NOT_RESTORABLE, text);
            }
        }
    }
}
