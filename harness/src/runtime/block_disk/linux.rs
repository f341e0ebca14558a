//! The system calls for loop devices and their file systems.

#![expect(
    unsafe_code,
    reason = "the compiler cannot verify the argument of an ioctl"
)]

use std::ffi::c_void;
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags, major, minor, open, openat, syncfs};
use rustix::io::Errno;
use rustix::ioctl::{Ioctl, IoctlOutput, Opcode, Setter, ioctl, opcode};
use rustix::mount::{
    FsMountFlags, FsOpenFlags, FsPickFlags, MountAttrFlags, fsconfig_create, fsconfig_reconfigure,
    fsconfig_set_flag, fsconfig_set_string, fsmount, fsopen, fspick,
};

const LOOP_CONTROL: &str = "/dev/loop-control";
const LOOP_CTL_GET_FREE: Opcode = 0x4C82;
const LOOP_CONFIGURE: Opcode = 0x4C0A;
const LO_FLAGS_AUTOCLEAR: u32 = 4;
const FS_IOC_SHUTDOWN: Opcode = opcode::read::<u32>(b'X', 125);
/// The arguments of [`FS_IOC_SHUTDOWN`]: write everything first, or nothing.
const FLUSH_ALL: u32 = 0;
const FLUSH_NOTHING: u32 = 2;
/// How often another process may take a free device first.
const ATTACH_ATTEMPTS: usize = 100;

/// `struct loop_config`. The unnamed bytes stay zero.
#[repr(C, align(8))]
struct LoopConfig {
    image: u32,
    before_flags: [u8; 56],
    flags: u32,
    after_flags: [u8; 240],
}

const _: () = assert!(size_of::<LoopConfig>() == 304);

/// The request for the number of a free device.
struct GetFree;

// SAFETY: the request has no argument, and its result is the return value.
unsafe impl Ioctl for GetFree {
    type Output = IoctlOutput;
    const IS_MUTATING: bool = false;

    fn opcode(&self) -> Opcode {
        LOOP_CTL_GET_FREE
    }

    fn as_ptr(&mut self) -> *mut c_void {
        std::ptr::null_mut()
    }

    unsafe fn output_from_ptr(number: IoctlOutput, _: *mut c_void) -> Result<IoctlOutput, Errno> {
        Ok(number)
    }
}

fn open_writable(path: &Path) -> io::Result<File> {
    let opened = File::options().read(true).write(true).open(path);
    opened.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))
}

pub(super) fn check_permission() -> io::Result<()> {
    open_writable(LOOP_CONTROL.as_ref())?;
    fsopen("ext4", FsOpenFlags::FSOPEN_CLOEXEC)?;
    Ok(())
}

/// Attaches an image to a free device, until the last use of that ends. Returns the device and its path.
pub(super) fn attach(image: &File) -> io::Result<(File, PathBuf)> {
    let control = open_writable(LOOP_CONTROL.as_ref())?;
    for _ in 0..ATTACH_ATTEMPTS {
        // SAFETY: see `GetFree`.
        let number = unsafe { ioctl(&control, GetFree) }?;
        let path = PathBuf::from(format!("/dev/loop{number}"));
        let device = match open_writable(&path) {
            // Its last user is detaching it.
            Err(_) if path.exists() => continue,
            device => device?,
        };
        let config = LoopConfig {
            image: image.as_raw_fd().cast_unsigned(),
            before_flags: [0; _],
            flags: LO_FLAGS_AUTOCLEAR,
            after_flags: [0; _],
        };
        // SAFETY: the request reads a `loop_config`. It fails if the device has an image.
        match unsafe { ioctl(&device, Setter::<LOOP_CONFIGURE, _>::new(config)) } {
            Ok(()) => return Ok((device, path)),
            Err(Errno::BUSY) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Err(io::Error::other("no loop device is free"))
}

/// Mounts a device at no path, until the returned descriptor is closed.
pub(super) fn mount(device: &Path) -> io::Result<OwnedFd> {
    let context = fsopen("ext4", FsOpenFlags::FSOPEN_CLOEXEC)?;
    fsconfig_set_string(&context, "source", device)?;
    // A new image has only zeros.
    fsconfig_set_flag(&context, "noinit_itable")?;
    fsconfig_create(&context)?;
    let flags = FsMountFlags::FSMOUNT_CLOEXEC;
    Ok(fsmount(&context, flags, MountAttrFlags::empty())?)
}

/// Opens the root directory of a mount, and checks that it is on the device. No other file system may be shut down.
pub(super) fn open_root(mount: &OwnedFd, device: &File) -> io::Result<File> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let root = File::from(openat(mount, ".", flags, Mode::empty())?);
    if root.metadata()?.dev() != device.metadata()?.rdev() {
        let reason = "the file system is not on the device that the harness created";
        return Err(io::Error::other(reason));
    }
    Ok(root)
}

/// Returns `MAJOR:MINOR`.
pub(super) fn device_number(device: &File) -> io::Result<String> {
    let number = device.metadata()?.rdev();
    Ok(format!("{}:{}", major(number), minor(number)))
}

/// Checks that no file system uses a device.
pub(super) fn check_unused(device: &Path) -> io::Result<()> {
    let flags = OFlags::RDONLY | OFlags::EXCL | OFlags::CLOEXEC;
    Ok(open(device, flags, Mode::empty()).map(drop)?)
}

pub(super) fn sync(root: &File) -> io::Result<()> {
    Ok(syncfs(root)?)
}

/// Sets whether every write waits for the device.
pub(super) fn set_synchronous(root: &File, is_synchronous: bool) -> io::Result<()> {
    let flags = FsPickFlags::FSPICK_CLOEXEC | FsPickFlags::FSPICK_EMPTY_PATH;
    let context = fspick(root, "", flags)?;
    fsconfig_set_flag(&context, if is_synchronous { "sync" } else { "async" })?;
    Ok(fsconfig_reconfigure(&context)?)
}

/// Shuts down the file system of a directory from [`open_root`].
pub(super) fn shut_down(root: &File, flush: bool) -> io::Result<()> {
    let flags = if flush { FLUSH_ALL } else { FLUSH_NOTHING };
    // SAFETY: the request reads one `u32`.
    Ok(unsafe { ioctl(root, Setter::<FS_IOC_SHUTDOWN, u32>::new(flags)) }?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_root_of_another_file_system_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let mount = OwnedFd::from(File::open(directory.path()).unwrap());
        let error = open_root(&mount, &File::open("/dev/null").unwrap()).unwrap_err();
        assert!(error.to_string().contains("not on the device"), "{error}");
    }
}
