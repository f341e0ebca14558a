//! Runs `helm` and `kubectl`, with a time limit, a bounded output, and no cluster but the chosen one.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use std::{env, io};

use lifeboat_harness::internal::ProcessGroup;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Command;
use tokio::time::timeout;

use crate::error::{Error, Result, io_error};

/// The time for a command that waits for nothing.
pub(crate) const CALL_WITHIN: Duration = Duration::from_secs(60);
pub(crate) const MAX_OUTPUT: u64 = 64 << 20;
/// The end of the error output that a message shows, in characters.
const MAX_ERROR: usize = 1000;
/// Inherited variables with these prefixes select a cluster, a namespace or a store of releases despite the kubeconfig.
const REMOVED: [&str; 6] = [
    "HELM_KUBE",
    "HELM_NAMESPACE",
    "HELM_DRIVER",
    "KUBERNETES_SERVICE_",
    "KUBERNETES_MASTER",
    "POD_NAMESPACE",
];

#[derive(Debug, Clone)]
pub(crate) struct Tool {
    name: &'static str,
    pub(crate) program: PathBuf,
    /// The first arguments of every call.
    arguments: Vec<String>,
    kubeconfig: Option<PathBuf>,
    directory: Option<PathBuf>,
    group: Option<Arc<ProcessGroup>>,
}

/// Returns the variables of this process that could lead to another cluster.
pub(crate) fn foreign_variables() -> impl Iterator<Item = OsString> {
    let names = env::vars_os().map(|(name, _)| name);
    names.filter(|name| (REMOVED.iter()).any(|prefix| name.to_string_lossy().starts_with(prefix)))
}

/// Checks that `helm` and `kubectl` are installed.
///
/// # Errors
/// [`Error::MissingTool`].
pub fn find_tools() -> Result<()> {
    Tool::find("helm").and(Tool::find("kubectl")).map(drop)
}

impl Tool {
    pub(crate) fn find(name: &'static str) -> Result<Self> {
        let program = which::which(name).map_err(|_| Error::MissingTool(name))?;
        Ok(Self::at(
            name,
            std::path::absolute(program).map_err(io_error(name))?,
        ))
    }

    pub(crate) fn at(name: &'static str, program: PathBuf) -> Self {
        Self {
            name,
            program,
            arguments: Vec::new(),
            kubeconfig: None,
            directory: None,
            group: None,
        }
    }

    pub(crate) fn with_argument(mut self, argument: String) -> Self {
        self.arguments.push(argument);
        self
    }

    pub(crate) fn with_kubeconfig(mut self, path: impl Into<PathBuf>) -> Self {
        self.kubeconfig = Some(path.into());
        self
    }

    pub(crate) fn in_directory(mut self, path: &Path) -> Self {
        self.directory = Some(path.to_owned());
        self
    }

    /// Its processes end with the group, also if this program is killed.
    pub(crate) fn in_group(mut self, group: &Arc<ProcessGroup>) -> Self {
        self.group = Some(Arc::clone(group));
        self
    }

    /// Returns a command without input, which ends when it is dropped.
    pub(crate) fn command(&self, arguments: &[impl AsRef<OsStr>]) -> Command {
        let mut command = Command::new(&self.program);
        command.args(&self.arguments).args(arguments);
        // The user's aliases and defaults would change what a command does.
        command
            .stdin(Stdio::null())
            .kill_on_drop(true)
            .env("KUBERC", "off");
        if let Some(kubeconfig) = &self.kubeconfig {
            command.env("KUBECONFIG", kubeconfig);
            for name in foreign_variables() {
                command.env_remove(name);
            }
        }
        if let Some(directory) = &self.directory {
            command.current_dir(directory);
        }
        if let Some(group) = &self.group {
            group.add(&mut command);
        }
        command
    }

    pub(crate) async fn run(&self, arguments: &[impl AsRef<OsStr>]) -> Result<Vec<u8>> {
        self.finish(
            self.command(arguments).stdout(Stdio::piped()),
            None,
            CALL_WITHIN,
        )
        .await
    }

    /// Runs a command as the user would: with the terminal for prompts and errors, and with the user's `kuberc`.
    pub(crate) async fn run_attended(&self, arguments: &[&str], within: Duration) -> Result<()> {
        let mut command = Command::new(&self.program);
        command
            .args(&self.arguments)
            .args(arguments)
            .stdout(Stdio::null())
            .kill_on_drop(true);
        let late = |_| Error::Failed(format!("{} did not end within {within:?}", self.name));
        let status = timeout(within, command.status())
            .await
            .map_err(late)?
            .map_err(io_error(self.name))?;
        if status.success() {
            Ok(())
        } else {
            Err(Error::Failed(format!("{} ended with {status}", self.name)))
        }
    }

    pub(crate) async fn json(&self, arguments: &[&str]) -> Result<Value> {
        self.parse(&self.run(arguments).await?)
    }

    /// Like [`Self::run`], with a document as the input.
    pub(crate) async fn send(&self, arguments: &[&str], input: &Value) -> Result<Vec<u8>> {
        let (mut command, input) = (self.command(arguments), input.to_string());
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        self.finish(&mut command, Some(&input), CALL_WITHIN).await
    }

    pub(crate) fn parse(&self, output: &[u8]) -> Result<Value> {
        serde_json::from_slice(output)
            .map_err(|error| Error::Failed(format!("{} printed no JSON: {error}", self.name)))
    }

    /// Runs a command, and returns its output if that is a pipe.
    pub(crate) async fn finish(
        &self,
        command: &mut Command,
        input: Option<&str>,
        within: Duration,
    ) -> Result<Vec<u8>> {
        let verb = command.as_std().get_args().nth(self.arguments.len());
        let what = format!("{} {}", self.name, verb.unwrap_or_default().display());
        let mut output = Vec::new();
        let mut errors = Vec::new();
        let run = async {
            let mut child = command.stderr(Stdio::piped()).spawn()?;
            let pipe = child.stdin.take();
            let write = async {
                if let Some((mut pipe, input)) = pipe.zip(input) {
                    // A command that has failed reads nothing, and says why.
                    let _written = pipe.write_all(input.as_bytes()).await;
                }
                Ok(())
            };
            tokio::try_join!(
                write,
                read(child.stdout.take(), &mut output),
                read(child.stderr.take(), &mut errors)
            )?;
            child.wait().await
        };
        let status = timeout(within, run)
            .await
            .ok()
            .transpose()
            .map_err(io_error(&what))?;
        // After a timeout, the error output can have the prompt of a login that has expired.
        Err(Error::Failed(
            match (status, last_words(&errors).as_str()) {
                (Some(status), _) if status.success() => return Ok(output),
                (Some(status), "") => format!("{what} ended with {status}"),
                (Some(_), errors) => format!("{what}: {errors}"),
                (None, "") => format!("{what} did not end within {within:?}"),
                (None, errors) => format!("{what} did not end within {within:?}: {errors}"),
            },
        ))
    }
}

/// Returns the end of an error output, in one line.
fn last_words(errors: &[u8]) -> String {
    let errors = String::from_utf8_lossy(errors);
    let lines = errors
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty());
    let mut errors = Vec::from_iter(lines).join(" ");
    let start = errors
        .char_indices()
        .nth_back(MAX_ERROR)
        .map_or(0, |(index, _)| index);
    errors.split_off(start)
}

async fn read(pipe: Option<impl AsyncRead + Unpin>, bytes: &mut Vec<u8>) -> io::Result<()> {
    if let Some(pipe) = pipe
        && pipe.take(MAX_OUTPUT).read_to_end(bytes).await? as u64 == MAX_OUTPUT
    {
        return Err(io::Error::other("it prints more than 64 MiB"));
    }
    Ok(())
}
