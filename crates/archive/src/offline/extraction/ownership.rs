//! Changes the owner of extracted files to the user that the server runs as.
//!
//! That user may write to the parent directories, and could replace a path by a link while root works on it. So
//! the owner is changed by file descriptor, never by path, and only for files that this process has created.

use std::ffi::OsStr;
use std::fs;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use rustix::fs::{
    CWD, Dir, FileType, Gid, Mode, OFlags, Uid, fchown, fstat, mkdirat, open, openat,
};

use crate::offline::error::{OfflineError, Result};

/// The mode of directories that servers create.
const MODE: Mode = Mode::RWXU.union(Mode::RGRP).union(Mode::XGRP);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Owner {
    user: u32,
    group: u32,
}

impl Owner {
    pub(crate) fn of(path: &Path) -> Result<Self> {
        let metadata = fs::metadata(path).map_err(OfflineError::io("opening", path))?;
        Ok(Self {
            user: metadata.uid(),
            group: metadata.gid(),
        })
    }

    /// Makes this the owner of a directory that this process created, and of everything in it.
    pub(super) fn change_tree(self, directory: &Path) -> Result<()> {
        let change = || {
            let opened = openat(CWD, directory, flags() | OFlags::DIRECTORY, Mode::empty())?;
            self.change(&opened)
        };
        change().map_err(OfflineError::io("changing the owner of", directory))
    }

    /// Creates a directory that belongs to this owner.
    pub(super) fn create_directory(self, parent: &Path, name: &OsStr) -> Result<()> {
        let create = || {
            let parent = open(parent, OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?;
            mkdirat(&parent, name, MODE)?;
            let created = openat(&parent, name, flags() | OFlags::DIRECTORY, Mode::empty())?;
            self.change(&created)
        };
        create().map_err(OfflineError::io("creating", &parent.join(name)))
    }

    /// Changes the owner of an open file or directory. The content of a directory comes first, because the new
    /// owner has no access to it until the directory itself is changed.
    fn change(self, opened: &OwnedFd) -> io::Result<()> {
        let stat = fstat(opened)?;
        if self.user == stat.st_uid && self.group == stat.st_gid {
            return Ok(());
        }
        let is_directory = FileType::from_raw_mode(stat.st_mode) == FileType::Directory;
        let is_ours = stat.st_uid == rustix::process::geteuid().as_raw();
        if !is_ours || (!is_directory && stat.st_nlink > 1) {
            return Err(io::Error::other("another process replaced it"));
        }
        if is_directory {
            for entry in Dir::read_from(opened)? {
                let entry = entry?;
                let name = entry.file_name();
                if name != c"." && name != c".." {
                    self.change(&openat(opened, name, flags(), Mode::empty())?)?;
                }
            }
        }
        fchown(
            opened,
            Some(Uid::from_raw(self.user)),
            Some(Gid::from_raw(self.group)),
        )?;
        Ok(rustix::fs::fsync(opened)?)
    }
}

/// Returns the flags to open a file without following links or waiting for the other end of a pipe.
fn flags() -> OFlags {
    OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC
}

#[cfg(test)]
mod needs_root {
    use super::*;

    const OTHER: Owner = Owner {
        user: 4242,
        group: 4242,
    };

    #[test]
    #[ignore = "needs root"]
    fn links_out_of_the_directory_are_rejected() {
        let root = tempfile::tempdir().unwrap();
        let (tree, outer) = (root.path().join("tree"), root.path().join("outer"));
        fs::create_dir_all(tree.join("inner")).unwrap();
        fs::write(tree.join("inner/file"), "").unwrap();
        fs::write(&outer, "").unwrap();
        let original = Owner::of(&outer).unwrap();

        std::os::unix::fs::symlink(&outer, tree.join("link")).unwrap();
        assert!(OTHER.change_tree(&tree).is_err());
        fs::remove_file(tree.join("link")).unwrap();
        fs::hard_link(&outer, tree.join("link")).unwrap();
        assert!(OTHER.change_tree(&tree).is_err());
        fs::remove_file(tree.join("link")).unwrap();
        assert_eq!(Owner::of(&outer).unwrap(), original);

        let link = root.path().join("link");
        std::os::unix::fs::symlink(&tree, &link).unwrap();
        assert!(OTHER.change_tree(&link).is_err());
        OTHER.change_tree(&tree).unwrap();
        assert_eq!(Owner::of(&tree.join("inner/file")).unwrap(), OTHER);
        assert_eq!(Owner::of(&tree).unwrap(), OTHER);
    }
}
