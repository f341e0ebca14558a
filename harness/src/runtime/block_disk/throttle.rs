//! Limits how fast one server writes to one device, with its control group.
//!
//! A server that waits for a stalled disk can't be killed. A link in the directory of the cluster therefore names the
//! device and the group, so that the watchdog of that directory can remove the limit.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};

use crate::temp_dir::THROTTLE_LINK;

const VERSION_1: &str = "/sys/fs/cgroup/blkio";
const VERSION_2: &str = "/sys/fs/cgroup";
/// Lower limits mean none, or are invalid.
const MIN_RATE: u64 = 2;

/// The process of a server.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ServerProcess {
    pub(crate) pid: u32,
    /// Whether no other process is in its control group, as in a container.
    pub(crate) has_own_group: bool,
}

/// A limit, which ends when this value is dropped.
#[derive(Debug)]
pub(super) struct Throttle {
    device: String,
    group: PathBuf,
    /// The group from which the server was moved, if this one was created for it.
    original: Option<PathBuf>,
    link: PathBuf,
}

fn is_version_1() -> bool {
    Path::new(VERSION_1).join("cgroup.procs").exists()
}

fn hierarchy() -> &'static Path {
    Path::new(if is_version_1() { VERSION_1 } else { VERSION_2 })
}

pub(super) fn check_permission() -> Result<(), String> {
    let root = hierarchy();
    let controllers = fs::read_to_string(root.join("cgroup.subtree_control")).unwrap_or_default();
    let has_limits = root.join("blkio.throttle.write_bps_device").exists()
        || controllers.split_whitespace().any(|name| name == "io");
    if has_limits && access(root, Access::WRITE_OK).is_ok() {
        return Ok(());
    }
    Err(format!(
        "this requires the permission to create control groups in {}, with the controller `blkio` or `io`",
        root.display()
    ))
}

/// Finds the group that limits the disks of a process, in the content of its `/proc/PID/cgroup`.
fn group_in(groups: &str, is_version_1: bool) -> Option<&str> {
    groups.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let wanted = if is_version_1 { "blkio" } else { "" };
        let is_wanted = controllers.split(',').any(|name| name == wanted);
        is_wanted.then(|| path.trim_start_matches('/'))
    })
}

impl Throttle {
    /// Limits the bytes per second. `directory` is that of the cluster.
    pub(super) fn start(
        directory: &Path,
        device: &str,
        server: ServerProcess,
        rate: u64,
    ) -> io::Result<Self> {
        let groups = fs::read_to_string(format!("/proc/{}/cgroup", server.pid))?;
        let current = group_in(&groups, is_version_1()).ok_or(io::ErrorKind::NotFound)?;
        let is_own = server.has_own_group && !current.is_empty();
        let current = hierarchy().join(current);
        let cluster = directory.file_name().unwrap_or_default().display();
        let (group, original) = match is_own {
            true => (current, None),
            false => (
                hierarchy().join(format!("{cluster}-{}", server.pid)),
                Some(current),
            ),
        };
        let link = directory.join(format!("{THROTTLE_LINK}{device}"));
        std::os::unix::fs::symlink(&group, &link)?;
        let throttle = Self {
            device: device.to_owned(),
            group,
            original,
            link,
        };
        if throttle.original.is_some() {
            fs::create_dir(&throttle.group)?;
            fs::write(throttle.group.join("cgroup.procs"), server.pid.to_string())?;
        }
        throttle.set(Some(rate.max(MIN_RATE)))?;
        Ok(throttle)
    }

    fn set(&self, rate: Option<u64>) -> io::Result<()> {
        let (file, limit) = match (is_version_1(), rate) {
            (true, rate) => (
                "blkio.throttle.write_bps_device",
                rate.unwrap_or(0).to_string(),
            ),
            (false, Some(rate)) => ("io.max", format!("wbps={rate}")),
            (false, None) => ("io.max", String::from("wbps=max")),
        };
        fs::write(self.group.join(file), format!("{} {limit}", self.device))
    }
}

impl Drop for Throttle {
    fn drop(&mut self) {
        // An error means that the group has ended with its container, or was never created.
        let _removed = self.set(None);
        if let Some(original) = &self.original {
            let members = fs::read_to_string(self.group.join("cgroup.procs")).unwrap_or_default();
            for pid in members.lines() {
                let _moved = fs::write(original.join("cgroup.procs"), pid);
            }
            if fs::remove_dir(&self.group).is_err() && self.group.exists() {
                // The server is exiting. The watchdog removes its group.
                let _kept = fs::rename(&self.link, self.link.with_file_name(ended(&self.group)));
            }
        }
        let _removed = fs::remove_file(&self.link);
    }
}

/// The name of the link to a group without a limit. It must not prevent another limit for the device.
fn ended(group: &Path) -> String {
    let name = group.file_name().unwrap_or_default();
    format!("{THROTTLE_LINK}{}", name.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_of_both_versions_are_found() {
        let groups = "8:pids:/a\n7:cpu,blkio:/docker/b\n0::/system.slice/c:d.scope\n";
        assert_eq!(group_in(groups, true), Some("docker/b"));
        assert_eq!(group_in(groups, false), Some("system.slice/c:d.scope"));
        assert_eq!(group_in("0::/\n", true), None);
    }
}
