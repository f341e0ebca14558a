//! Reads the files of a stream's directory, in the same order as in a server's tar.

use std::collections::VecDeque;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use super::super::defect::{Defect, DefectKind};
use super::super::encryption::StoreKeys;
use super::super::error::{ArchiveError, Result};
use super::super::read_callback::ReadCallback;
use super::super::resync::{SkippingReader, is_medium_error};
use super::MAX_FILE_BYTES;
use super::decrypt::Decryptor;
use super::files::{BlockFiles, FileName, too_large};
use super::staged::apply_committed;
use crate::files;

pub(crate) struct DirectoryFiles {
    root: PathBuf,
    files: VecDeque<(FileName, String)>,
    defects: Vec<Defect>,
    bytes: u64,
    on_read: Option<ReadCallback>,
    /// Whether unreadable parts of the disk are damage instead of errors.
    resyncs: bool,
    decryptor: Option<Decryptor>,
}

impl DirectoryFiles {
    /// Lists the files of a directory. Links are not followed.
    pub(crate) fn open(
        root: &Path,
        on_read: Option<ReadCallback>,
        keys: &StoreKeys,
        resyncs: bool,
    ) -> Result<Self> {
        let mut directory = Self {
            root: root.to_owned(),
            files: VecDeque::new(),
            defects: Vec::new(),
            bytes: 0,
            on_read,
            resyncs,
            decryptor: Decryptor::open(root, keys, resyncs)?,
        };
        let mut files = Vec::new();
        directory.list("", &mut files)?;
        directory
            .defects
            .extend(find_key_without_block(&files).filter(|_| resyncs));
        files.retain(|(name, _)| *name != FileName::Key);
        apply_committed(root, keys.stream.as_deref(), &mut files);
        files.sort_by_cached_key(|(name, path)| (order(name), path.clone()));
        directory.files = files.into();
        Ok(directory)
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    fn list(&mut self, parent: &str, files: &mut Vec<(FileName, String)>) -> Result<()> {
        let directory = self.root.join(parent);
        let failed = || ArchiveError::io(format!("reading {}", directory.display()));
        let entries = match files::list(&directory) {
            Err(error) if self.resyncs && is_medium_error(&error) => {
                self.add_unreadable(parent, &error);
                return Ok(());
            }
            entries => entries.map_err(failed())?,
        };
        for entry in entries {
            if files::is_system_entry(&entry.path()) {
                continue;
            }
            let kind = entry.file_type().map_err(failed())?;
            let name = entry.file_name().to_string_lossy().into_owned();
            let path = if parent.is_empty() {
                name
            } else {
                format!("{parent}/{name}")
            };
            if kind.is_dir() {
                // Other directories, such as those of uncommitted batches, do not belong to the stream.
                if matches!(&*path, "msgs" | "obs") || parent == "obs" {
                    self.list(&path, files)?;
                }
                continue;
            }
            let name = if kind.is_file() {
                FileName::parse(&path)
            } else {
                Err("not a regular file")
            };
            match name {
                Ok(name) => files.push((name, path)),
                Err(detail) => {
                    let defect = DefectKind::Entry.at(format!("`{path}`"), detail);
                    self.defects.push(defect);
                }
            }
        }
        Ok(())
    }

    fn add_unreadable(&mut self, path: &str, error: &dyn std::fmt::Display) {
        let detail = format!("it can't be read: {error}");
        self.defects
            .push(DefectKind::Entry.at(format!("`{path}`"), detail));
    }

    fn read(&mut self, path: &str, content: &mut Vec<u8>) -> io::Result<usize> {
        content.clear();
        let file = lifeboat_files::open(&self.root.join(path))?;
        if !self.resyncs {
            return file.take(MAX_FILE_BYTES + 1).read_to_end(content);
        }
        let mut file = SkippingReader::of_file(file)?;
        let read = file
            .by_ref()
            .take(MAX_FILE_BYTES + 1)
            .read_to_end(content)?;
        if let Some(error) = file.first_error() {
            self.add_unreadable(path, error);
        }
        Ok(read)
    }
}

impl BlockFiles for DirectoryFiles {
    fn next(&mut self, content: &mut Vec<u8>) -> Result<Option<(FileName, String)>> {
        while let Some((name, path)) = self.files.pop_front() {
            let full_path = self.root.join(&path);
            let failed = || ArchiveError::io(format!("reading {}", full_path.display()));
            let read = match self.read(&path, content) {
                Err(error) if self.resyncs && is_medium_error(&error) => {
                    self.add_unreadable(&path, &error);
                    continue;
                }
                read => read.map_err(failed())?,
            };
            self.bytes += read as u64;
            if let Some(on_read) = &self.on_read {
                on_read(read as u64).map_err(failed())?;
            }
            if read as u64 > MAX_FILE_BYTES {
                self.defects.push(too_large(&path));
                continue;
            }
            let decrypted = self
                .decryptor
                .as_mut()
                .map(|one| one.decrypt(&name, content));
            if decrypted == Some(false) {
                let detail = "it can't be decrypted, because it or its key file is damaged, or needs the server's `prev_key` too";
                self.defects
                    .push(DefectKind::Metadata.at(format!("`{path}`"), detail));
            }
            return Ok(Some((name, path)));
        }
        Ok(None)
    }

    fn take_defects(&mut self) -> Vec<Defect> {
        std::mem::take(&mut self.defects)
    }
}

/// Finds the key file of a block after the last one, which shows that the end of the stream is gone.
fn find_key_without_block(files: &[(FileName, String)]) -> Option<Defect> {
    let last = |extension: &str| {
        let numbers = files.iter().filter_map(|(_, path)| {
            let digits = path.strip_prefix("msgs/")?.strip_suffix(extension)?;
            digits.parse::<u64>().ok()
        });
        numbers.max()
    };
    let number = last(".key").filter(|number| Some(*number) > last(".blk"))?;
    Some(DefectKind::Entry.at(
        format!("`msgs/{number}.blk`"),
        "it is missing, but its key file exists",
    ))
}

/// Returns the sort key of a file. It gives the files the order of a server's tar, with the blocks by number.
fn order(name: &FileName) -> (u8, u64) {
    match name {
        FileName::Meta => (0, 0),
        FileName::MetaSum => (1, 0),
        FileName::Block(number) => (2, *number),
        FileName::Index => (3, 0),
        FileName::ConsumerMeta(_) | FileName::ConsumerSum(_) | FileName::ConsumerState(_) => (4, 0),
        FileName::Errors | FileName::Key | FileName::Fragment | FileName::Other => (5, 0),
    }
}
