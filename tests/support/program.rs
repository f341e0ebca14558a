//! Runs the program like a user, but isolated from the settings of the current user.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use age::secrecy::ExposeSecret as _;
use serde_json::Value;
use tempfile::TempDir;

/// The program with its own directories.
pub(crate) struct Lifeboat {
    /// The working directory, which receives the artifacts.
    pub(crate) home: TempDir,
    /// The directory for temporary files, such as those of clusters.
    pub(crate) scratch: TempDir,
}

/// The result of a program run.
#[must_use]
pub(crate) struct Called {
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Lifeboat {
    pub(crate) fn new() -> Self {
        Self {
            home: tempfile::tempdir().unwrap(),
            scratch: tempfile::tempdir().unwrap(),
        }
    }

    /// Returns a command that runs the program with these arguments.
    pub(crate) fn command<S: AsRef<OsStr>>(&self, arguments: &[S]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_lifeboat"));
        command.args(arguments);
        self.settle(&mut command);
        command
    }

    /// Returns the first directory in the path of commands. A test that has own commands creates it.
    pub(crate) fn bin_directory(&self) -> PathBuf {
        self.home.path().join(".bin")
    }

    /// Returns the path of commands. Its `python3` is that of `tests/install`, which has nats-py and `lifeboat_tests`.
    fn search_path(&self) -> OsString {
        let inherited = std::env::var_os("PATH").unwrap();
        let first = [self.bin_directory(), root().join("target/venv/bin")];
        std::env::join_paths(first.into_iter().chain(std::env::split_paths(&inherited))).unwrap()
    }

    /// Makes a command use these directories instead of the user's settings.
    pub(crate) fn settle<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("NATS_") {
                command.env_remove(name);
            }
        }
        command
            .current_dir(self.home.path())
            .env("PATH", self.search_path())
            .env("TMPDIR", self.scratch.path())
            .env("XDG_CONFIG_HOME", self.home.path().join(".config"))
            .env_remove("XDG_RUNTIME_DIR")
            .env_remove("RUST_BACKTRACE")
    }

    /// Runs the program until it exits.
    pub(crate) fn call<S: AsRef<OsStr>>(&self, arguments: &[S]) -> Called {
        Called::from(self.command(arguments).output().unwrap())
    }

    /// Writes a scenario file and returns its path.
    pub(crate) fn scenario(&self, name: &str, text: &str) -> String {
        let path = self.home.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    }

    /// Returns the temporary files that still exist.
    pub(crate) fn leftovers(&self) -> Vec<String> {
        entries(self.scratch.path())
    }
}

impl Called {
    /// Parses standard output as JSON.
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.stdout)
            .unwrap_or_else(|error| panic!("{error}\n{}\n{}", self.stdout, self.stderr))
    }

    /// Checks the exit code. A failure shows the output.
    #[track_caller]
    pub(crate) fn expect_code(self, code: i32) -> Self {
        assert_eq!(
            self.code,
            Some(code),
            "\nstdout:\n{}\nstderr:\n{}",
            self.stdout,
            self.stderr
        );
        self
    }
}

impl From<Output> for Called {
    fn from(output: Output) -> Self {
        Self {
            code: output.status.code(),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }
}

/// Runs a module of `tests/python/lifeboat_tests` with its arguments, and requires exit code 0.
#[track_caller]
pub(crate) fn run_python(command: &str) {
    run_python_with(command, &[]);
}

/// Like [`run_python`], with further variables.
#[track_caller]
pub(crate) fn run_python_with(command: &str, variables: &[(&str, &str)]) {
    let (lifeboat, key) = (Lifeboat::new(), age::pq::Identity::generate());
    let secret = key.to_string();
    let mut python = Command::new(root().join("target/venv/bin/python3"));
    python
        .arg("-m")
        .args(format!("lifeboat_tests.{command}").split(' '))
        .envs(variables.iter().copied())
        .env("LIFEBOAT", env!("CARGO_BIN_EXE_lifeboat"))
        .env(
            "AGE_KEYS",
            format!("{} {}", key.to_public(), secret.expose_secret()),
        );
    let output = lifeboat.settle(&mut python).output();
    let _passed = Called::from(output.expect("run tests/install first")).expect_code(0);
}

/// Returns the root directory of the project.
pub(crate) fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Returns the names of the files in a directory.
pub(crate) fn entries(directory: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(directory).unwrap();
    entries
        .map(|entry| entry.unwrap().file_name().to_string_lossy().into_owned())
        .collect()
}
