//! A private directory for backups on their way to or from a repository. They are not encrypted there.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use crate::error::{RepositoryError, Result};
use lifeboat_archive::internal::offline::Staging;

/// A temporary directory. It is removed when dropped, or by the next one if its process was killed.
#[derive(Debug)]
pub struct Scratch(Staging);

impl Scratch {
    /// Creates one inside a directory.
    ///
    /// # Errors
    /// If the directory can't be written.
    pub fn create_in(directory: &Path) -> Result<Self> {
        Self::restrict(Staging::create_scratch(directory)?)
    }

    /// Creates one for parts and exports that only this process reads: see [`Staging::create_transient`].
    pub fn for_transient_backups(directory: &Path) -> Result<Self> {
        Self::restrict(Staging::create_transient(directory)?)
    }

    fn restrict(staging: Staging) -> Result<Self> {
        let restricted = fs::set_permissions(staging.path(), Permissions::from_mode(0o700));
        restricted.map_err(RepositoryError::io("creating", staging.path()))?;
        Ok(Self(staging))
    }

    /// Returns its path.
    pub fn path(&self) -> &Path {
        self.0.path()
    }
}
