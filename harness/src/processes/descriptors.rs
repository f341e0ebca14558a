//! Keeps the open files of this program from a command.

use std::io;
use std::os::fd::{BorrowedFd, RawFd};

use rustix::io::{FdFlags, fcntl_setfd};
use tokio::process::Command;

const FIRST_AFTER_STANDARD_STREAMS: RawFd = 3;

/// Lets a command inherit only its three standard streams.
///
/// Rust closes its own files at `exec`, but not those that this program has inherited, such as that of `9>>log`.
///
/// # Errors
/// If the open descriptors can't be listed.
#[expect(
    unsafe_code,
    reason = "the compiler cannot verify code that runs between fork and exec"
)]
pub fn close_other_descriptors(command: &mut Command) -> io::Result<()> {
    let mut descriptors = Vec::new();
    for entry in std::fs::read_dir("/dev/fd")? {
        let number = entry?.file_name().to_string_lossy().parse::<RawFd>().ok();
        descriptors.extend(number.filter(|number| *number >= FIRST_AFTER_STANDARD_STREAMS));
    }
    // SAFETY: the closure only makes system calls, and neither allocates nor locks. The child has no other thread that could
    // close a descriptor meanwhile. A descriptor that was closed before the fork gives `EBADF`.
    unsafe {
        command.pre_exec(move || {
            for number in &descriptors {
                let _closed_already =
                    fcntl_setfd(BorrowedFd::borrow_raw(*number), FdFlags::CLOEXEC);
            }
            Ok(())
        });
    }
    Ok(())
}
