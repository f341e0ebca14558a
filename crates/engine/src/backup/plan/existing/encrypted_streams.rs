//! Finds the streams that a failed replacement has saved, and that were encrypted afterwards.

use std::path::{Path, PathBuf};

use crate::backup::plan::restore_plan::RestorePlan;
use lifeboat_client::internal::quote;
use lifeboat_model::internal::finding::topics;

/// Returns the names for the encrypted files of a directory. Restores with the same `--keep-old` take them in this order.
pub fn encrypted_paths(directory: &Path) -> impl Iterator<Item = PathBuf> {
    let numbered = (2_u32..).map(|number| format!("{number}.tar.age"));
    std::iter::once(String::from("tar.age"))
        .chain(numbered)
        .map(|extension| directory.with_added_extension(extension))
}

/// Returns the file that has replaced the directory of a saved stream, unless that directory exists.
pub fn find_encrypted(directory: &Path) -> Option<PathBuf> {
    let files = encrypted_paths(directory).take_while(|file| file.is_file());
    files.last().filter(|_| !directory.is_dir())
}

/// Returns the shell command that turns an encrypted file into a backup directory.
pub fn decryption_command(file: &Path, directory: &Path) -> String {
    let [file, directory] = [file, directory].map(|path| quote(&path.to_string_lossy()));
    format!("mkdir {directory} && age --decrypt -i KEY_FILE {file} | tar x -C {directory}")
}

impl RestorePlan {
    /// A merge skips a directory that does not exist, and would lose the newer messages in its encrypted file.
    pub(crate) fn refuse_encrypted_streams(&mut self) {
        for directory in &self.newer.saved_streams {
            if let Some(file) = find_encrypted(directory) {
                let text = format!(
                    "a failed replacement has saved its newer messages in an encrypted file; first run `{}`, and delete that directory after the repair",
                    decryption_command(&file, directory)
                );
                self.findings.add(topics::NOT_RESTORABLE, text);
            }
        }
    }
}
