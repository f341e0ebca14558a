//! Other systems than Linux have no loop devices with ext4.

use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

macro_rules! unsupported {
    ($($name:ident($($argument:ty),*) -> $result:ty;)*) => {
        $(pub(super) fn $name($(_: $argument),*) -> io::Result<$result> {
            Err(io::ErrorKind::Unsupported.into())
        })*
    };
}

unsupported! {
    check_permission() -> ();
    attach(&File) -> (File, PathBuf);
    mount(&Path) -> OwnedFd;
    open_root(&OwnedFd, &File) -> File;
    device_number(&File) -> String;
    check_unused(&Path) -> ();
    sync(&File) -> ();
    set_synchronous(&File, bool) -> ();
    shut_down(&File, bool) -> ();
}
