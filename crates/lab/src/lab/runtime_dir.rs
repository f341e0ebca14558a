//! The runtime directory of a lab: its socket, its log, and contexts for the `nats` CLI. Only its user may enter it.

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use lifeboat_drill::internal::drill::LabAccess;
use lifeboat_drill::internal::environment::{CliContext, write_contexts};

/// The path of a socket may have 108 bytes.
const MAX_NAME: usize = 32;
/// A running lab holds a lock on this file.
const LOCK: &str = "lock";
/// The longest time between the creation of a directory and its lock.
const LOCKED_WITHIN: Duration = Duration::from_secs(60);

/// The runtime directory of a lab. The lab does not have to exist.
#[derive(Debug, Clone)]
pub struct RuntimeDir {
    name: String,
    path: PathBuf,
}

#[derive(Debug, thiserror::Error)]
pub enum RuntimeDirError {
    #[error("`{name}` is not a valid lab name; use up to {MAX_NAME} letters, digits, `-` and `_`")]
    InvalidName { name: String },
    /// Other users could access the lab.
    #[error("{} belongs to another user, or other users can access it", path.display())]
    NotPrivate { path: PathBuf },
    #[error(
        "lab `{name}` is already running; end it with `lifeboat lab down --name {name}`, or choose another --name"
    )]
    InUse { name: String },
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
}

fn io_error(path: &Path) -> impl FnOnce(io::Error) -> RuntimeDirError {
    let path = path.to_owned();
    move |source| RuntimeDirError::Io { path, source }
}

/// Reserves the directory for a running lab, and removes it when it is dropped.
#[derive(Debug)]
pub struct RuntimeDirLock {
    path: PathBuf,
    _lock: File,
}

impl Drop for RuntimeDirLock {
    fn drop(&mut self) {
        // The log shows the panic to the user. The next lab removes the directory.
        if std::thread::panicking() {
            return;
        }
        let _removed = fs::remove_dir_all(&self.path);
        // Fails while the directory of another lab is in it.
        let _removed = self.path.parent().map(fs::remove_dir);
    }
}

impl RuntimeDir {
    /// The directory of the lab with this name.
    ///
    /// # Errors
    /// If the name is invalid, or other users can access the labs.
    pub fn of(name: &str) -> Result<Self, RuntimeDirError> {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
        if name.is_empty() || name.len() > MAX_NAME || !name.chars().all(is_plain) {
            let name = name.to_owned();
            return Err(RuntimeDirError::InvalidName { name });
        }
        Ok(Self {
            path: parent_of_all()?.join(name),
            name: name.to_owned(),
        })
    }

    /// The sorted names of the running labs.
    ///
    /// # Errors
    /// If the directories can't be read.
    pub fn running() -> Result<Vec<String>, RuntimeDirError> {
        let path = parent_of_all()?;
        let entries = match fs::read_dir(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(io_error(&path))?,
        };
        let mut names: Vec<_> = entries
            .filter_map(Result::ok)
            .filter(|entry| is_locked(&entry.path().join(LOCK)))
            .filter_map(|entry| entry.file_name().into_string().ok())
            .collect();
        names.sort();
        Ok(names)
    }

    /// Locks the directory, and removes the socket of a lab that was killed.
    ///
    /// # Errors
    /// [`RuntimeDirError::InUse`] if the lab runs.
    pub fn lock(&self) -> Result<RuntimeDirLock, RuntimeDirError> {
        self.create()?;
        let path = self.path.join(LOCK);
        let lock = File::create(&path).map_err(io_error(&path))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                let name = self.name.clone();
                return Err(RuntimeDirError::InUse { name });
            }
            Err(TryLockError::Error(source)) => return Err(RuntimeDirError::Io { path, source }),
        }
        match fs::remove_file(self.socket()) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(io_error(&self.socket())(error));
            }
            Ok(()) | Err(_) => {}
        }
        Ok(RuntimeDirLock {
            path: self.path.clone(),
            _lock: lock,
        })
    }

    fn create(&self) -> Result<(), RuntimeDirError> {
        if let Some(parent) = self.path.parent() {
            create_private(parent)?;
        }
        create_private(&self.path)
    }

    /// Removes the directories of labs that were killed, as far as possible.
    fn remove_stale(&self) {
        let all = self.path.parent().and_then(|all| fs::read_dir(all).ok());
        for entry in all.into_iter().flatten().flatten() {
            let path = entry.path();
            // A new directory may belong to a lab that has not locked it yet.
            let modified = entry.metadata().and_then(|metadata| metadata.modified());
            let is_old = modified.is_ok_and(|at| at.elapsed().is_ok_and(|age| age > LOCKED_WITHIN));
            if (is_old || path == self.path) && !is_locked(&path.join(LOCK)) {
                let _removed = fs::remove_dir_all(&path);
            }
        }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn socket(&self) -> PathBuf {
        self.path.join("socket")
    }

    /// Creates the file for the standard error of the background process, which shows panics.
    ///
    /// # Errors
    /// If it can't be created.
    pub fn create_log(&self) -> Result<File, RuntimeDirError> {
        self.remove_stale();
        self.create()?;
        let path = self.log();
        let opened = OpenOptions::new().create(true).append(true).open(&path);
        opened.map_err(io_error(&path))
    }

    pub fn log(&self) -> PathBuf {
        self.path.join("log")
    }

    /// The value of `XDG_CONFIG_HOME` with which the `nats` CLI uses the lab.
    pub(crate) fn config_home(&self) -> &Path {
        &self.path
    }

    /// The context for the account with the streams.
    pub fn context(&self) -> String {
        context_name(&self.name)
    }

    pub(crate) fn system_context(&self) -> String {
        format!("{}-system", self.context())
    }

    /// Writes contexts for the `nats` CLI to this directory, separate from those of the user.
    ///
    /// # Errors
    /// If they can't be written.
    pub(crate) fn write_contexts(&self, access: &LabAccess) -> Result<(), RuntimeDirError> {
        let context = |name, account, user, password| CliContext {
            name,
            description: format!("Lifeboat lab {}, {account}", self.name),
            urls: &access.urls,
            user,
            password,
        };
        let (user, password) = (&access.system_user, &access.system_password);
        let contexts = [
            context(self.context(), "streams", &access.user, &access.password),
            context(self.system_context(), "system account", user, password),
        ];
        write_contexts(&self.path, &contexts).map_err(io_error(&self.path))
    }
}

/// Returns the name of a lab's context of the `nats` CLI.
pub fn context_name(lab: &str) -> String {
    format!("lifeboat-{lab}")
}

fn is_locked(path: &Path) -> bool {
    File::open(path).is_ok_and(|lock| matches!(lock.try_lock(), Err(TryLockError::WouldBlock)))
}

/// The parent of the runtime directories of this user. It exists while labs run.
fn parent_of_all() -> Result<PathBuf, RuntimeDirError> {
    let runtime = std::env::var_os("XDG_RUNTIME_DIR").filter(|path| !path.is_empty());
    let path = match runtime {
        Some(path) => PathBuf::from(path).join("lifeboat-labs"),
        None => {
            let user = rustix::process::getuid().as_raw();
            lifeboat_harness::temp_dir().join(format!("lifeboat-labs-{user}"))
        }
    };
    match check_private(&path) {
        Err(RuntimeDirError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => {}
        checked => checked?,
    }
    Ok(path)
}

/// Creates a directory that only this user can access, or checks an existing one.
fn create_private(path: &Path) -> Result<(), RuntimeDirError> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(path);
    created.map_err(io_error(path))?;
    check_private(path)
}

fn check_private(path: &Path) -> Result<(), RuntimeDirError> {
    let metadata = fs::symlink_metadata(path).map_err(io_error(path))?;
    let is_private = metadata.is_dir()
        && metadata.uid() == rustix::process::getuid().as_raw()
        && metadata.mode() & 0o077 == 0;
    if is_private {
        return Ok(());
    }
    let path = path.to_owned();
    Err(RuntimeDirError::NotPrivate { path })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_with_path_separators_are_rejected() {
        for name in ["", "..", "a/b", "a b", &"x".repeat(33)] {
            assert!(
                matches!(
                    RuntimeDir::of(name),
                    Err(RuntimeDirError::InvalidName { .. })
                ),
                "{name}"
            );
        }
    }

    #[test]
    fn directories_that_others_can_access_are_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("labs");
        create_private(&path).unwrap();
        let open = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        fs::set_permissions(&path, open).unwrap();
        assert!(matches!(
            create_private(&path),
            Err(RuntimeDirError::NotPrivate { .. })
        ));
        let link = directory.path().join("link");
        std::os::unix::fs::symlink(directory.path(), &link).unwrap();
        assert!(matches!(
            create_private(&link),
            Err(RuntimeDirError::NotPrivate { .. })
        ));
    }
}
