//! The clients for Python and Go, under the test runners of these languages and with their libraries for NATS.

mod needs_go;
mod python;

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use lifeboat_harness::ServerRequest;
use lifeboat_wait::{Probe, until};
use rustix::process::{Pid, Signal, kill_process_group};

use crate::cli::leaks::processes_of;
use crate::manual::pages::code_blocks;
use crate::support::{Called, Lifeboat, entries, root};

/// The number of tests that run side by side.
const PARALLEL_TESTS: usize = 20;
/// What the result says about the messages that a restore has undone.
const LOSS: &str = "stream ORDERS lacks 200 acknowledged messages";

/// The directory of a user's tests, with the program in the path.
struct Project(Lifeboat);

impl Project {
    fn new() -> Self {
        let lifeboat = Lifeboat::new();
        fs::create_dir(lifeboat.bin_directory()).unwrap();
        let installed = lifeboat.bin_directory().join("lifeboat");
        symlink(env!("CARGO_BIN_EXE_lifeboat"), installed).unwrap();
        Self(lifeboat)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.home.path().join(name)
    }

    fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new(program);
        self.0
            .settle(&mut command)
            .env("LIFEBOAT", self.path(".bin/lifeboat"));
        command
    }

    /// Runs the test of `examples/billing`. The arguments are those of `lifeboat_tests.service.run`.
    fn run_example_service(&self, language: &str, arguments: &str) {
        let mut python = self.command(root().join("target/venv/bin/python"));
        python
            .args(["-m", "lifeboat_tests.service.run", language])
            .args(arguments.split(' '));
        assert!(output_of(&mut python, 0).contains("1 of 1 as expected"));
    }

    /// The directories of clusters and of runs.
    fn leftovers(&self) -> Vec<String> {
        let mut names = [self.0.leftovers(), entries(self.0.home.path())].concat();
        names.retain(|name| name.starts_with("lifeboat-"));
        names
    }

    /// Kills a runner whose tests wait with a running cluster. Each test creates a file in `started` when it gets there.
    async fn expect_cleanup_after_kill(&self, mut runner: Command) {
        fs::create_dir(self.path("started")).unwrap();
        runner.env("LIFEBOAT_SERVER", self.server_without_death_signal());
        let mut runner = runner
            .process_group(0)
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        let started = until(Duration::from_secs(180), || async {
            match entries(&self.path("started")).len() {
                PARALLEL_TESTS => Probe::Ready(()),
                count => Probe::Pending(format!("{count} tests have started")),
            }
        });
        let started = started.await;
        let running = processes_of(self.0.scratch.path());
        kill_process_group(Pid::from_child(&runner), Signal::KILL).unwrap();
        runner.wait().unwrap();
        started.unwrap();
        let servers = running
            .iter()
            .filter(|command| command.contains("--config"));
        assert_eq!(servers.count(), PARALLEL_TESTS);

        let removed = until(Duration::from_secs(60), || async {
            let processes =
                [&self.0.home, &self.0.scratch].map(|directory| processes_of(directory.path()));
            match [processes.concat(), self.leftovers()].concat() {
                left if left.is_empty() => Probe::Ready(()),
                left => Probe::Pending(format!("{left:?}")),
            }
        });
        removed.await.unwrap();
    }

    /// Returns a server that outlives its parent, as all servers do on macOS.
    fn server_without_death_signal(&self) -> PathBuf {
        let server = ServerRequest::from_env().unwrap().locate().unwrap().path;
        let wrapper = self.path("nats-server");
        let script = format!(
            "#!/bin/sh\nexec /usr/bin/setpriv --pdeathsig clear '{}' \"$@\"\n",
            server.display()
        );
        fs::write(&wrapper, script).unwrap();
        fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o700)).unwrap();
        wrapper
    }
}

/// Returns the standard output of a command that has to end with this exit code.
#[track_caller]
fn output_of(command: &mut Command, code: i32) -> String {
    Called::from(command.output().unwrap())
        .expect_code(code)
        .stdout
}

/// Returns the blocks of a page that begin with one of these texts, as one file.
fn shown_code(page: &str, beginnings: &[&str]) -> String {
    let text = fs::read_to_string(root().join(page)).unwrap();
    let blocks =
        code_blocks(&text).filter(|block| beginnings.iter().any(|start| block.starts_with(start)));
    Vec::from_iter(blocks).join("\n")
}
