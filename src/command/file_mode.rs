//! Modes of the files that commands write. Backups, artifacts and configurations contain production data, so
//! only their owner can read them. Reports follow the user's umask: other programs collect them.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::sync::OnceLock;

use rustix::fs::Mode;

use crate::cli::{Command, Servers};

static USER_UMASK: OnceLock<Mode> = OnceLock::new();

/// Keeps other users out of everything that the command and its servers create from now on.
pub(super) fn make_private(command: &Command) {
    let is_public = matches!(
        command,
        Command::Servers(Servers::List { .. } | Servers::Fetch { .. })
            | Command::Schema { .. }
            | Command::Completions { .. }
            | Command::Man { .. }
    );
    if !is_public {
        let umask = rustix::process::umask(Mode::RWXG | Mode::RWXO);
        USER_UMASK.get_or_init(|| umask);
    }
}

pub(super) fn report_mode() -> Permissions {
    let umask = USER_UMASK.get().copied().unwrap_or_else(Mode::empty);
    // A raw mode has 32 bits on Linux and 16 on macOS.
    let masked = u64::from(umask.as_raw_mode());
    Permissions::from_mode(u32::try_from(0o666 & !masked).unwrap_or(0o600))
}
