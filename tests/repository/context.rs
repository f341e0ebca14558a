//! A cluster with a repository, and the program that uses both.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use lifeboat_wait::{Probe, until};
use serde_json::{Value, json};

use crate::support::context::{TIMEOUT, TestContext};
use crate::support::{Called, Lifeboat};

pub(super) struct RepoContext {
    nats: TestContext,
    pub(super) lifeboat: Lifeboat,
    pub(super) location: String,
    pub(super) environment: Vec<(&'static str, String)>,
}

pub(super) struct Printed {
    pub(super) stdout: String,
    pub(super) stderr: String,
}

/// A process that is killed when it is dropped.
pub(super) struct Running(pub(super) Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _killed = self.0.kill();
        let _ended = self.0.wait();
    }
}

impl Deref for RepoContext {
    type Target = TestContext;

    fn deref(&self) -> &TestContext {
        &self.nats
    }
}

impl RepoContext {
    /// The repository is a directory.
    pub(super) fn new(nats: TestContext) -> Self {
        Self {
            location: nats.path("repository").to_str().unwrap().to_owned(),
            lifeboat: Lifeboat::new(),
            environment: Vec::new(),
            nats,
        }
    }

    pub(super) async fn start(nodes: usize) -> Self {
        Self::new(TestContext::start(nodes).await)
    }

    /// Returns a command that has only the credentials of the test's store.
    pub(super) fn bare_command(&self, arguments: &[impl AsRef<OsStr>]) -> Command {
        let mut command = self.lifeboat.command(arguments);
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("AWS_") {
                command.env_remove(name);
            }
        }
        command.envs(self.environment.clone());
        command
    }

    /// Returns a command with the repository, and with the cluster if it needs one.
    pub(super) fn command(&self, line: &str) -> Command {
        let mut command = self.bare_command(&shlex::split(line).unwrap());
        command.args(["--repo", &self.location]);
        let offline = ["repo", "restore test", "cat"];
        if !offline.iter().any(|name| line.starts_with(name)) {
            command.args(self.connect_arguments());
        }
        command
    }

    /// Runs the program, and checks its exit code.
    #[track_caller]
    pub(super) fn run(&self, line: &str, code: i32) -> Printed {
        let Called { stdout, stderr, .. } =
            Called::from(self.command(line).output().unwrap()).expect_code(code);
        Printed { stdout, stderr }
    }

    #[track_caller]
    pub(super) fn json(&self, line: &str, code: i32) -> Value {
        serde_json::from_str(&self.run(&format!("{line} --json"), code).stdout).unwrap()
    }

    /// Adds a point.
    #[track_caller]
    pub(super) fn add_point(&self) -> Value {
        self.json("backup account", 0)
    }

    /// Adds a point that finds a loss.
    #[track_caller]
    pub(super) fn add_point_after_loss(&self) -> Value {
        self.json("backup account", 10)
    }

    /// Starts a continuous backup. It appends to `writer.log`, and writes `writer.prom`.
    pub(super) fn follow(&self, interval: &str) -> Running {
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.path("writer.log"))
            .unwrap();
        let mut command = self.command(&format!("backup account --every {interval}"));
        command.arg("--metrics").arg(self.path("writer.prom"));
        Running(command.stdout(Stdio::null()).stderr(log).spawn().unwrap())
    }

    /// Returns a metric of the continuous backup.
    pub(super) fn metric(&self, name: &str) -> Option<f64> {
        let text = fs::read_to_string(self.path("writer.prom")).ok()?;
        let prefix = format!("lifeboat_repository_{name}{{");
        let line = text.lines().find(|line| line.starts_with(&prefix))?;
        line.rsplit(' ').next()?.parse().ok()
    }

    pub(super) async fn wait_metric(&self, name: &str, at_least: f64) {
        let reached = until(3 * TIMEOUT, || async {
            match self.metric(name) {
                Some(value) if value >= at_least => Probe::Ready(()),
                value => Probe::Pending(format!(
                    "{name} is {value:?}: {:?}",
                    fs::read_to_string(self.path("writer.log"))
                )),
            }
        });
        reached.await.unwrap();
    }

    /// Waits until the continuous backup has everything up to now.
    pub(super) async fn wait_current(&self) {
        let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs_f64();
        self.wait_metric("point_timestamp_seconds", now).await;
    }

    /// Returns the numbers of the listed points.
    pub(super) fn numbers(&self) -> Vec<u64> {
        let ranges: Vec<(u64, u64)> =
            serde_json::from_value(self.json("repo list", 0)["numbers"].take()).unwrap();
        ranges
            .into_iter()
            .flat_map(|(first, last)| first..=last)
            .collect()
    }

    /// Returns the files of the repository that match a pattern, in order.
    pub(super) fn objects(&self, pattern: &str) -> Vec<PathBuf> {
        let paths = glob::glob(Path::new(&self.location).join(pattern).to_str().unwrap()).unwrap();
        paths
            .map(Result::unwrap)
            .filter(|path| path.is_file())
            .collect()
    }

    pub(super) async fn publish(&self, subject: &str, payload: &str) {
        let response = self
            .client
            .request(subject.to_owned(), payload.to_owned().into())
            .await;
        let response: Value = serde_json::from_slice(&response.unwrap().payload).unwrap();
        assert!(response["seq"].as_u64() > Some(0), "{response}");
    }

    pub(super) async fn remove(&self, stream: &str, sequence: u64) {
        let call = format!("STREAM.MSG.DELETE.{stream}");
        self.api(&call, &json!({ "seq": sequence })).await.unwrap();
    }
}
