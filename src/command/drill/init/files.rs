//! The new directory of the drills, and its files.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use crate::command::Failure;
use crate::exit::Exit;
use crate::scenario::StarterFile;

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

pub(crate) fn cannot(verb: &str, path: &Path, error: &io::Error) -> Failure {
    let text = format!("cannot {verb} {}: {error}", path.display());
    Failure::new(Exit::Usage, text)
}

/// Returns the path of a file as seen from a directory, so that both can move to another machine together.
pub(crate) fn relative(file: &Path, directory: &Path) -> Result<String, Failure> {
    let resolve = |path: &Path| {
        path.canonicalize()
            .map_err(|error| cannot("read", path, &error))
    };
    let (file, directory) = (resolve(file)?, resolve(directory)?);
    let common = file
        .iter()
        .zip(&directory)
        .take_while(|(one, other)| one == other)
        .count();
    let up = directory.iter().skip(common).map(|_| "..".as_ref());
    let path: PathBuf = up.chain(file.iter().skip(common)).collect();
    Ok(path.display().to_string())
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
