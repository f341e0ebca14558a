//! The command that runs a server, and the file with the ports on which the server listens.

use std::fs::{self, File};
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};

use serde::Deserialize;

use crate::runtime::host::Addresses;

/// The file in which a server saves its ports.
#[derive(Debug, Deserialize)]
struct PortsFile {
    nats: Vec<String>,
    monitoring: Vec<String>,
    /// Missing on a standalone server.
    #[serde(default)]
    cluster: Vec<String>,
}

/// Returns the command that runs a server.
///
/// The server inherits no environment, dies with this process, and has its own process group, so that Ctrl-C does
/// not reach it.
pub(super) fn server_command(
    binary: &Path,
    config: &Path,
    directory: &Path,
    log: File,
) -> io::Result<Command> {
    use std::os::unix::process::CommandExt as _;
    let mut command = Command::new(binary);
    command
        .arg("--config")
        .arg(config)
        .current_dir(directory)
        .env_clear()
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .process_group(0);
    kill_with_parent(&mut command);
    Ok(command)
}

/// Makes the kernel kill the child process when the thread that forked it ends.
#[cfg(target_os = "linux")]
#[expect(
    unsafe_code,
    reason = "the compiler cannot verify code that runs between fork and exec"
)]
fn kill_with_parent(command: &mut Command) {
    use rustix::process::{Signal, getpid, getppid, set_parent_process_death_signal};
    use std::os::unix::process::CommandExt as _;
    let parent = getpid();
    // SAFETY: the closure makes two system calls. It accesses no memory or locks that another thread may have been
    // using during the fork.
    unsafe {
        command.pre_exec(move || {
            set_parent_process_death_signal(Some(Signal::KILL))?;
            // If the parent died before that call, there will be no signal.
            if getppid() == Some(parent) {
                Ok(())
            } else {
                Err(io::ErrorKind::NotConnected.into())
            }
        });
    }
}

/// On other systems, servers survive a SIGKILL of this process. In all other cases, they are stopped.
#[cfg(not(target_os = "linux"))]
fn kill_with_parent(_command: &mut Command) {}

/// Reads the ports of a server from the file in its directory. The name of the file starts with that of the
/// binary.
pub(super) fn read_ports(directory: &Path, pid: u32) -> std::result::Result<Addresses, String> {
    let suffix = format!("_{pid}.ports");
    let text = fs::read_dir(directory)
        .into_iter()
        .flatten()
        .flatten()
        .find(|entry| entry.file_name().to_string_lossy().ends_with(&suffix))
        .and_then(|entry| fs::read(entry.path()).ok())
        .ok_or("no ports file yet")?;
    let ports: PortsFile =
        serde_json::from_slice(&text).map_err(|error| format!("invalid ports file: {error}"))?;
    let first = |urls: &[String], what: &str| -> std::result::Result<SocketAddr, String> {
        urls.iter()
            .find_map(|url| url.split("://").nth(1)?.parse().ok())
            .ok_or_else(|| format!("no {what} port in the ports file: {urls:?}"))
    };
    Ok(Addresses {
        client: first(&ports.nats, "client")?,
        cluster: match &*ports.cluster {
            [] => None,
            urls => Some(first(urls, "cluster")?),
        },
        monitor: first(&ports.monitoring, "monitoring")?,
    })
}
