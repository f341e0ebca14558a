//! A command in a process group of its own. No process of it survives the drill.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::sync::{Arc, Weak};
use std::time::Duration;

use lifeboat_harness::internal::ProcessGroup;
use tokio::net::unix::pipe;
use tokio::process::{Child, Command};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::landlock::spawn_confined;
use super::output::OutputLog;
use super::variables::Surroundings;
use super::wrappers::read_clues;
use crate::history::Clue;
use lifeboat_spec::internal::access::insert_secrets;
use lifeboat_wait::pause_for;

const SHELL: &str = "/bin/sh";
/// With a trap, the shell exits only after its current program has shut down.
const PRELUDE: &str = "trap 'exit 143' TERM; ";
/// How long the output may continue after the group has ended. A process that left the group can keep it open.
const OUTPUT_WITHIN: Duration = Duration::from_secs(2);
const CLEANUP_WITHIN: Duration = Duration::from_secs(30);

/// A shell command. Dropping it kills its process group.
pub(crate) struct RunningCommand {
    shell: Child,
    group: Arc<ProcessGroup>,
    /// It runs when its input ends, which also happens if this program is killed.
    cleanup: Option<Child>,
    output: JoinHandle<Vec<String>>,
    /// Dropping it ends the output.
    is_running: oneshot::Sender<()>,
    surroundings: Surroundings,
    log_path: PathBuf,
}

impl RunningCommand {
    pub(super) fn start(
        text: &str,
        directory: &Path,
        surroundings: Surroundings,
        mut log: OutputLog,
    ) -> io::Result<Self> {
        let group = ProcessGroup::create()?;
        let (reader, writer) = io::pipe()?;
        let reader = pipe::Receiver::from_owned_fd(reader.into())?;
        let mut command = Command::new(SHELL);
        (group.add(&mut command))
            .args(["-c", &format!("{PRELUDE}{text}")])
            .current_dir(directory)
            .env_clear()
            .envs(&surroundings.variables)
            .stdin(Stdio::null())
            .stdout(writer.try_clone()?)
            .stderr(writer);
        let shell = match &surroundings.enclosure {
            Some(enclosure) => spawn_confined(&mut command, &enclosure.grants)?,
            None => command.spawn()?,
        };
        let log_path = log.path().to_owned();
        let (is_running, ended) = oneshot::channel();
        let output = tokio::spawn(async move {
            let limit = async {
                let _dropped = ended.await;
                pause_for(OUTPUT_WITHIN).await;
            };
            tokio::select! {
                () = log.copy(reader) => {}
                () = limit => {}
            }
            log.finish()
        });
        Ok(Self {
            shell,
            group: Arc::new(group),
            cleanup: None,
            output,
            is_running,
            surroundings,
            log_path,
        })
    }

    /// Prepares a command that ends what this one starts outside of its process group, such as a container.
    pub(crate) fn clean_up_with(&mut self, text: &str, directory: &Path) -> io::Result<()> {
        let text = insert_secrets(text).map_err(io::Error::other)?;
        let mut command = Command::new(SHELL);
        command
            .args(["-c", &format!("read -r line; {text}")])
            .current_dir(directory)
            .env_clear()
            .envs(&self.surroundings.variables)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0);
        self.cleanup = Some(command.spawn()?);
        Ok(())
    }

    pub(crate) fn group(&self) -> Weak<ProcessGroup> {
        Arc::downgrade(&self.group)
    }

    /// Sends SIGKILL to the group.
    pub(crate) async fn kill(self) {
        drop((self.group, self.is_running));
        clean_up(self.cleanup).await;
        let _lines = self.output.await;
    }

    /// Waits until the shell exits. The wait can be cancelled and repeated.
    pub(crate) async fn wait(&mut self) -> io::Result<ExitStatus> {
        self.shell.wait().await
    }

    /// Like [`Self::end`]. Also returns what the wrappers have noticed, and what the kernel has denied.
    pub(crate) async fn end_with_clues(mut self, grace: Duration) -> (Vec<String>, BTreeSet<Clue>) {
        let mut clues = read_clues(self.surroundings.home.path());
        let (enclosure, log_path) = (self.surroundings.enclosure.take(), self.log_path.clone());
        let lines = self.end(grace).await;
        if let Some(enclosure) = enclosure {
            let output = std::fs::read(log_path).unwrap_or_default();
            clues.append(&mut enclosure.find_denials(&String::from_utf8_lossy(&output)));
        }
        (lines, clues)
    }

    /// Sends SIGTERM to the group, and SIGKILL as soon as the command has ended or `grace` has passed. Returns the last lines of
    /// the output.
    pub(crate) async fn end(mut self, grace: Duration) -> Vec<String> {
        let was_running = matches!(self.shell.try_wait(), Ok(None));
        self.group.terminate();
        let shutdown = async {
            let _status = self.shell.wait().await;
            // A script exits at once, but the program that it has started keeps the output open while it shuts down.
            match was_running {
                true => Some((&mut self.output).await),
                false => None,
            }
        };
        let output = timeout(grace, shutdown).await.ok().flatten();
        drop((self.group, self.is_running));
        clean_up(self.cleanup).await;
        match output {
            Some(lines) => lines.unwrap_or_default(),
            None => self.output.await.unwrap_or_default(),
        }
    }
}

async fn clean_up(cleanup: Option<Child>) {
    // `wait` closes the input.
    if let Some(mut cleanup) = cleanup
        && timeout(CLEANUP_WITHIN, cleanup.wait()).await.is_err()
    {
        let _killed = cleanup.start_kill();
    }
}
