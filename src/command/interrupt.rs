//! Ends commands after a signal, or when the server stays unreachable.

use std::thread;
use std::time::Duration;

use lifeboat_wait::pause_for;
use tokio::runtime::Handle;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;

use super::failure::Failure;
use crate::exit::Exit;
use crate::ui;
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::{BackupError, IfExists};

/// How long a command may clean up after SIGTERM. Service managers send SIGKILL soon after.
const CLEANUP_TIMEOUT: Duration = Duration::from_millis(1600);
/// The stack size of a main thread.
const STACK_BYTES: usize = 8 << 20;

/// What an interrupted command still has to do.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cleanup {
    /// The next run can do it just as well.
    Removal,
    /// It puts a replaced stream back, which is worth all the time until SIGKILL.
    WayBack,
}

/// Runs work that cleans up after an interruption. Ends it if the cleanup takes too long, or the server stays
/// unreachable.
pub(super) async fn supervise<T>(
    connection: &Connection,
    work: impl Future<Output = Result<T, BackupError>>,
) -> Result<T, BackupError> {
    run_with_cleanup(connection, Cleanup::Removal, work).await
}

/// Like [`supervise`]. The cleanup of a replacement ends only at a second Ctrl-C.
pub(super) async fn supervise_restore<T>(
    connection: &Connection,
    if_exists: IfExists,
    work: impl Future<Output = Result<T, BackupError>>,
) -> Result<T, BackupError> {
    let cleanup = match if_exists {
        IfExists::Replace => Cleanup::WayBack,
        IfExists::Fail | IfExists::Skip => Cleanup::Removal,
    };
    run_with_cleanup(connection, cleanup, work).await
}

async fn run_with_cleanup<T>(
    connection: &Connection,
    cleanup: Cleanup,
    work: impl Future<Output = Result<T, BackupError>>,
) -> Result<T, BackupError> {
    tokio::select! {
        biased;
        result = work => result,
        source = connection.wait_unreachable() => Err(BackupError::Request {
            doing: String::from("connection lost"),
            source,
        }),
        () = cleanup_timeout(cleanup) => {
            let next_step = match cleanup {
                Cleanup::Removal => "the next restore completes it",
                Cleanup::WayBack => "to get a replaced stream back, run the command that was printed for it",
            };
            ui::status(&format!("exiting before the cleanup is complete; {next_step}"));
            Err(BackupError::Interrupted)
        }
    }
}

/// Drops the work if it is `interrupted` first.
pub(super) async fn unless<T>(
    interrupted: impl Future<Output = ()>,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::select! {
        result = Box::pin(work) => result,
        () = interrupted => Err(Failure::from(BackupError::Interrupted)),
    }
}

/// Runs work that can compute for long without an `await`, where it would not notice a signal.
///
/// After an interruption, the work is dropped at its next `await`. If it reaches none in time, it ends with the process.
pub(super) async fn run_on_own_thread<Work: Future<Output = Result<Exit, Failure>>>(
    start: impl FnOnce() -> Work + Send + 'static,
) -> Result<Exit, Failure> {
    let (for_work, for_wait) = (interruption(), interruption());
    let (sender, receiver) = oneshot::channel();
    let runtime = Handle::current();
    thread::Builder::new()
        .stack_size(STACK_BYTES)
        .spawn(move || {
            let _sent = sender.send(runtime.block_on(unless(for_work, start())));
        })?;
    let deadline = async {
        for_wait.await;
        pause_for(CLEANUP_TIMEOUT).await;
    };
    let outcome = async {
        receiver
            .await
            .map_err(|_| Failure::new(Exit::Unexpected, "the command has panicked"))?
    };
    unless(deadline, outcome).await
}

/// Waits for Ctrl-C or SIGTERM. Signals count from the call on, not from the first poll.
pub(super) fn interruption() -> impl Future<Output = ()> {
    let signals = Signals::new();
    async move {
        let mut signals = signals.await;
        tokio::select! {
            _ = signals.interrupt.recv() => {}
            _ = signals.terminate.recv() => {}
        }
    }
}

/// Waits until an interrupted command has to exit: at the second Ctrl-C, or shortly after SIGTERM.
///
/// Other repeated signals show no impatience: CI runners send SIGINT and then SIGTERM, and wrappers forward a SIGTERM
/// that the whole process group has received.
fn cleanup_timeout(cleanup: Cleanup) -> impl Future<Output = ()> {
    let signals = Signals::new();
    async move {
        let mut signals = signals.await;
        let second_interrupt = async {
            signals.interrupt.recv().await;
            signals.interrupt.recv().await;
        };
        tokio::select! {
            () = second_interrupt => {}
            _ = signals.terminate.recv(), if cleanup == Cleanup::Removal => pause_for(CLEANUP_TIMEOUT).await,
        }
    }
}

struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

impl Signals {
    /// Installs the handlers immediately. If that fails, the future never completes, and signals kill the program.
    fn new() -> impl Future<Output = Self> {
        let handlers = (
            signal(SignalKind::interrupt()),
            signal(SignalKind::terminate()),
        );
        async move {
            match handlers {
                (Ok(interrupt), Ok(terminate)) => Self {
                    interrupt,
                    terminate,
                },
                _ => std::future::pending().await,
            }
        }
    }
}
