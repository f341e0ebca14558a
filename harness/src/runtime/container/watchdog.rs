//! A process that removes the containers, networks and volumes of this process when this process ends.
//!
//! The watchdog is this program, started a second time. It therefore needs no image, command line tool or shell,
//! and uses the same connection to the engine. A function that runs before `main` detects the watchdog by an
//! environment variable.

use std::io::{self, Read as _, Write as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use ctor::ctor;
use parking_lot::Mutex;
use tokio::signal::unix::{SignalKind, signal};

use super::client::docker_client;
use super::engine::failed;
use super::ownership::{Owner, remove_all};
use crate::error::Result;
use crate::wait::pause_for;

/// The environment variable with the [`Owner`] whose resources the watchdog removes.
const OWNER_VARIABLE: &str = "LIFEBOAT_WATCHDOG_OF";
/// The delay before the second removal. The engine may still finish a request that the owner sent just before its
/// end.
const SECOND_REMOVAL_DELAY: Duration = Duration::from_secs(2);

/// The watchdog of this process, if it was started, and the number of registered clusters.
static WATCHDOG: Mutex<(Option<Child>, usize)> = Mutex::new((None, 0));

/// The message that a cluster is registered.
const ADDED: u8 = b'+';
/// The message that all resources of a cluster have been removed.
const REMOVED: u8 = b'-';

/// The registration of a cluster. While there is one, the watchdog has something to remove.
#[derive(Debug)]
pub(super) struct Registration(());

/// Registers a cluster with the watchdog, and starts the watchdog if it does not run.
pub(super) fn register(owner: &Owner) -> Result<Registration> {
    let mut watchdog = WATCHDOG.lock();
    let (child, clusters) = &mut *watchdog;
    let is_running = |child: &mut Child| matches!(child.try_wait(), Ok(None));
    if !child.as_mut().is_some_and(is_running) {
        let started = start(owner).map_err(failed("starting the watchdog of containers"))?;
        // If an earlier watchdog was killed, its successor must know the registered clusters.
        send(child.insert(started), &vec![ADDED; *clusters]);
    }
    *clusters += 1;
    if let Some(child) = child {
        send(child, &[ADDED]);
    }
    Ok(Registration(()))
}

impl Registration {
    /// Removes the registration, because all resources of the cluster have been removed.
    pub(super) fn remove(self) {
        let mut watchdog = WATCHDOG.lock();
        let (child, clusters) = &mut *watchdog;
        *clusters = clusters.saturating_sub(1);
        if let Some(child) = child {
            send(child, &[REMOVED]);
        }
    }
}

/// Sends messages to the watchdog. Errors are ignored: without a message, the watchdog at worst searches for
/// resources that do not exist.
fn send(watchdog: &mut Child, messages: &[u8]) {
    if let Some(input) = watchdog.stdin.as_mut() {
        let _sent = input.write_all(messages);
    }
}

/// Starts this program as a watchdog, in its own process group, so that Ctrl-C does not reach it.
fn start(owner: &Owner) -> io::Result<Child> {
    use std::os::unix::process::CommandExt as _;
    // On Linux, this path works even if the file of the program was replaced.
    let current = Path::new("/proc/self/exe");
    let program = if current.exists() {
        current.to_owned()
    } else {
        std::env::current_exe()?
    };
    Command::new(program)
        .arg0("lifeboat-watchdog")
        .env(OWNER_VARIABLE, owner.to_string())
        .current_dir("/")
        // The system closes this pipe when the owner ends.
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .process_group(0)
        .spawn()
}

/// Runs before `main`. In a watchdog, does its work and exits, so that `main` never runs.
#[ctor(unsafe)]
fn run_if_watchdog() {
    let Some(owner) = std::env::var_os(OWNER_VARIABLE) else {
        return;
    };
    remove_after_exit(&owner.to_string_lossy());
    #[expect(
        clippy::disallowed_methods,
        reason = "`main` has not started, so there are no guards that this could skip"
    )]
    std::process::exit(0);
}

/// Waits until the owner has ended, then removes its resources.
fn remove_after_exit(owner: &str) {
    let Ok(runtime) = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
    else {
        return;
    };
    // Handle signals without doing anything. A signal to all processes of a job must not stop the watchdog early.
    let context = runtime.enter();
    let kinds = [
        SignalKind::hangup(),
        SignalKind::interrupt(),
        SignalKind::terminate(),
        SignalKind::quit(),
    ];
    let _ignored = kinds.map(signal);
    drop(context);
    let mut clusters = 0_u64;
    // This loop ends when the owner does.
    for message in io::stdin().lock().bytes().map_while(io::Result::ok) {
        match message {
            ADDED => clusters += 1,
            _ => clusters = clusters.saturating_sub(1),
        }
    }
    let Some(owner) = Owner::parse(owner).filter(|_| clusters > 0) else {
        return;
    };
    runtime.block_on(async {
        for _ in 0..2 {
            if let Ok(docker) = docker_client().await {
                // If this fails, the next start of a cluster retries.
                let _removed = remove_all(&docker, owner.label()).await;
            }
            pause_for(SECOND_REMOVAL_DELAY).await;
        }
    });
}
