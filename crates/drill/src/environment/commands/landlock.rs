//! Starts a process that the kernel keeps from writing and connecting, with Landlock.
//!
//! Landlock restricts a thread and the processes that it starts, and nothing lifts that. So a thread of its own starts the process.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;

use lifeboat_harness::internal::close_other_descriptors;
use tokio::process::{Child, Command};

/// What a confined process may do. It may read and run everything.
#[derive(Debug, Clone, Default)]
pub(super) struct Grants {
    /// They have to exist.
    pub(super) paths: Vec<PathBuf>,
    pub(super) ports: BTreeSet<u16>,
}

pub(super) fn spawn_confined(command: &mut Command, grants: &Grants) -> io::Result<Child> {
    // The kernel checks a file only when it is opened.
    close_other_descriptors(command)?;
    let runtime = tokio::runtime::Handle::current();
    in_own_thread(|| {
        restrict_thread(grants)?;
        let _entered = runtime.enter();
        command.spawn()
    })
}

/// Tries the restriction, because a kernel can have Landlock and a container can still forbid its use.
pub(super) fn check_support() -> io::Result<()> {
    in_own_thread(|| restrict_thread(&Grants::default()))
}

fn in_own_thread<T: Send>(work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, work)?;
        let panicked = |_| io::Error::other("the thread that confines the command has panicked");
        thread.join().map_err(panicked)?
    })
}

#[cfg(target_os = "linux")]
fn restrict_thread(grants: &Grants) -> io::Result<()> {
    use landlock::{
        ABI, Access as _, AccessFs, AccessNet, CompatLevel, Compatible as _, NetPort, PathBeneath,
        PathFd, Ruleset, RulesetAttr as _, RulesetCreatedAttr as _, RulesetError, Scope,
    };

    /// Linux 6.7, the first that restricts connections.
    const REQUIRED: ABI = ABI::V4;
    /// It adds signals, Unix sockets and the requests to devices.
    const WANTED: ABI = ABI::V9;

    let create = || -> Result<_, RulesetError> {
        Ruleset::default()
            .set_compatibility(CompatLevel::HardRequirement)
            .handle_access(AccessFs::from_write(REQUIRED))?
            .handle_access(AccessNet::ConnectTcp)?
            .set_compatibility(CompatLevel::BestEffort)
            .handle_access(AccessFs::from_write(WANTED))?
            .scope(Scope::from_all(WANTED))?
            .create()
    };
    let mut ruleset = create().map_err(io::Error::other)?;
    for path in &grants.paths {
        let mut rights = AccessFs::from_write(WANTED);
        if !path.is_dir() {
            rights &= AccessFs::from_file(WANTED);
        }
        let rule = PathBeneath::new(PathFd::new(path).map_err(io::Error::other)?, rights);
        ruleset = ruleset.add_rule(rule).map_err(io::Error::other)?;
    }
    for port in &grants.ports {
        let rule = NetPort::new(*port, AccessNet::ConnectTcp);
        ruleset = ruleset.add_rule(rule).map_err(io::Error::other)?;
    }
    ruleset.restrict_self().map(drop).map_err(io::Error::other)
}

#[cfg(not(target_os = "linux"))]
fn restrict_thread(_grants: &Grants) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
