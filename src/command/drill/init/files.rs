//! The new directory of the drills, and its files.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use crate::command::Failure;
use crate::command::paths::cannot;
use crate::exit::Exit;
use lifeboat_lab::internal::scenario::StarterFile;

/// The directory for the definitions of a live system.
pub(crate) const STREAMS: &str = "streams";

pub(crate) fn write(path: &Path, file: &StarterFile) -> io::Result<()> {
    let mode = if file.text.starts_with("#!") {
        0o777
    } else {
        0o666
    };
    create(path, &file.text, mode)
}

pub(crate) fn create(path: &Path, text: &str, mode: u32) -> io::Result<()> {
    let mut options = OpenOptions::new();
    let mut opened = options.write(true).create_new(true).mode(mode).open(path)?;
    opened.write_all(text.as_bytes())
}

/// A directory that this command created. It is removed unless the command succeeds.
pub(crate) struct NewDirectory<'a>(Option<&'a Path>);

impl<'a> NewDirectory<'a> {
    /// `advice` says what to do if it exists.
    pub(crate) fn create(path: &'a Path, advice: &str) -> Result<Self, Failure> {
        let parent = path.parent().map_or(Ok(()), fs::create_dir_all);
        match parent.and_then(|()| fs::create_dir(path)) {
            Ok(()) => Ok(Self(Some(path))),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                let text = format!("{} already exists; {advice}", path.display());
                Err(Failure::new(Exit::Refused, text))
            }
            Err(error) => Err(cannot("create", path, &error)),
        }
    }

    pub(crate) fn keep(mut self) {
        self.0 = None;
    }
}

impl Drop for NewDirectory<'_> {
    fn drop(&mut self) {
        let _removed = self.0.map(fs::remove_dir_all);
    }
}
