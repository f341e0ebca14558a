//! A process group of which no process survives this program.

use std::io;
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::{Child, Command};

/// The leader of the group kills it when its input ends, which also happens if this program is killed.
const LEADER: &str = "trap '' HUP INT TERM; read -r line; kill -s KILL 0";

/// Dropping it kills its processes.
#[derive(Debug)]
pub struct ProcessGroup {
    id: Pid,
    /// The id is not reused as long as this process is not reaped.
    _leader: Child,
}

impl ProcessGroup {
    /// Creates an empty group.
    ///
    /// # Errors
    /// If no shell can be started.
    pub fn create() -> io::Result<Self> {
        let leader = Command::new("/bin/sh")
            .args(["-c", LEADER])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()?;
        let id = leader
            .id()
            .and_then(|id| Pid::from_raw(id.try_into().ok()?));
        Ok(Self {
            id: id.ok_or(io::ErrorKind::NotFound)?,
            _leader: leader,
        })
    }

    /// Makes a command start in this group.
    pub fn add<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        command.process_group(self.id.as_raw_nonzero().get())
    }

    /// Stops its processes where they are.
    pub fn freeze(&self) {
        let _sent = kill_process_group(self.id, Signal::STOP);
    }

    /// Sends SIGTERM to its processes.
    pub fn terminate(&self) {
        // All processes may have exited.
        let _sent = kill_process_group(self.id, Signal::TERM);
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        let _sent = kill_process_group(self.id, Signal::KILL);
    }
}
