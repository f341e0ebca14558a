//! Keeps the logs of the servers when a test leaves its drill early, by a panic or an error.

use std::sync::mpsc::sync_channel;
use std::time::Duration;

use tokio::sync::{mpsc, watch};

use crate::drill::{LabCommand, LabState};

const SAVED_WITHIN: Duration = Duration::from_secs(10);

/// Saves the logs when it is dropped, unless the drill has ended or is in a step.
pub(super) struct LogKeeper {
    pub(super) commands: mpsc::Sender<LabCommand>,
    pub(super) state: watch::Receiver<LabState>,
}

impl Drop for LogKeeper {
    fn drop(&mut self) {
        let (saved, done) = sync_channel(1);
        let is_idle = self.state.borrow().idle_since.is_some();
        if is_idle && self.commands.try_send(LabCommand::SaveLogs(saved)).is_ok() {
            let _saved = done.recv_timeout(SAVED_WITHIN);
        }
        #[expect(clippy::print_stderr, reason = "a panic has no other way to name them")]
        if std::thread::panicking() {
            eprintln!("artifacts: {}", self.state.borrow().artifacts.display());
        }
    }
}
