//! The paths of the user's files, as generated scenarios name them.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{FileTypeExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use lifeboat_files::read_settings;

use super::Failure;
use crate::exit::Exit;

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

/// A pipe can be read only once, and each drill reads its definitions. So they are saved in the directory of the drills.
pub(crate) fn save_pipes(definitions: &mut [PathBuf], directory: &Path) -> Result<(), Failure> {
    for (path, number) in definitions.iter_mut().zip(1..) {
        if fs::metadata(&*path).is_ok_and(|file| file.file_type().is_fifo()) {
            let content = read_settings(path).map_err(|error| cannot("read", path, &error))?;
            *path = directory.join(format!("definitions-{number}"));
            let mut options = OpenOptions::new();
            let file = options
                .write(true)
                .create_new(true)
                .mode(0o600)
                .open(&*path);
            file.and_then(|mut file| file.write_all(&content))
                .map_err(|error| cannot("write", path, &error))?;
        }
    }
    Ok(())
}
