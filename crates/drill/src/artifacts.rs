//! Creates the directories in which runs leave their artifacts.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::Serialize;
use time::OffsetDateTime;
use time::macros::format_description;

/// The highest number that is appended to a directory name to make it unique.
const MAX_SUFFIX: u32 = 1000;

/// Maximum length of a label in bytes. File systems allow 255 bytes for the whole name.
const MAX_LABEL_BYTES: usize = 150;

/// The directory of a run. It is deleted on drop, unless [`RunDirectory::keep`] was called.
#[derive(Debug)]
pub struct RunDirectory {
    path: PathBuf,
    is_kept: bool,
}

impl RunDirectory {
    /// Creates a directory, like [`create_run_directory`].
    ///
    /// # Errors
    /// The same errors as [`create_run_directory`].
    pub fn create(parent: &Path, label: &str) -> Result<Self, (PathBuf, io::Error)> {
        Ok(Self {
            path: create_run_directory(parent, label)?,
            is_kept: false,
        })
    }

    /// Uses an existing directory, which the caller keeps or deletes.
    pub(crate) fn unowned(path: PathBuf) -> Self {
        Self {
            path,
            is_kept: true,
        }
    }

    /// Returns the path of the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Keeps the directory.
    pub fn keep(mut self) {
        self.is_kept = true;
    }
}

impl Drop for RunDirectory {
    fn drop(&mut self) {
        if !self.is_kept {
            // A destructor cannot report errors.
            let _removed = fs::remove_dir_all(&self.path);
        }
    }
}

/// Creates the directory of a run. Its name consists of the current time and the label, and of a number if another
/// run started in the same second.
///
/// # Errors
/// The path that could not be created, and the error of the operating system.
pub fn create_run_directory(parent: &Path, label: &str) -> Result<PathBuf, (PathBuf, io::Error)> {
    let time = OffsetDateTime::now_utc()
        .format(format_description!(
            "[year][month][day]-[hour][minute][second]"
        ))
        .unwrap_or_default();
    let label: String = label.chars().map(file_name_character).collect();
    let label = &label[..label.floor_char_boundary(MAX_LABEL_BYTES)];
    let name = format!("{time}-{label}");
    fs::create_dir_all(parent).map_err(|error| (parent.to_owned(), error))?;
    let mut path = parent.join(&name);
    for number in 2..MAX_SUFFIX {
        match fs::create_dir(&path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                path = parent.join(format!("{name}-{number}"));
            }
            // A test that ends beside this one removes the parent if it is empty.
            Err(error) if error.kind() == io::ErrorKind::NotFound && !parent.exists() => {
                fs::create_dir_all(parent).map_err(|error| (parent.to_owned(), error))?;
            }
            Err(error) => return Err((path, error)),
            Ok(()) => return Ok(path.canonicalize().unwrap_or(path)),
        }
    }
    Err((path, io::ErrorKind::AlreadyExists.into()))
}

/// Replaces characters that must not occur in file names.
fn file_name_character(character: char) -> char {
    if matches!(character, '/' | '\\') || character.is_control() {
        '_'
    } else {
        character
    }
}

/// Writes a value to a file as indented JSON.
///
/// # Errors
/// The error of the operating system or the serializer.
pub fn write_json(path: &Path, value: &impl Serialize) -> io::Result<()> {
    let text = serde_json::to_vec_pretty(value)?;
    fs::write(path, text)
}
