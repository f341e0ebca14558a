//! The directory of one run: scenario, history, logs, and the result.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use cp_r::CopyOptions;
use serde::Serialize;

use crate::artifacts::{create_run_directory, write_json};
use crate::checker::Run;
use crate::model::TestResult;
use lifeboat_check::format::as_result;
use lifeboat_spec::internal::access::remove_secrets;
use lifeboat_spec::internal::{DEFINITIONS_COPY, Setup};

const MONITORING: &str = "monitoring";
/// No stream has a dot in its name.
const LENT_STORES: &str = "exec.d";

#[derive(Debug, thiserror::Error)]
#[error("can't write {}: {source}", path.display())]
pub struct ArtifactsError {
    pub path: PathBuf,
    pub source: io::Error,
}

impl ArtifactsError {
    pub fn at(path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self { path, source }
    }
}

#[derive(Debug)]
pub(crate) struct Artifacts {
    root: PathBuf,
}

impl Artifacts {
    pub(crate) fn create(
        parent: &Path,
        label: &str,
        scenario: &str,
    ) -> Result<Self, ArtifactsError> {
        let root = create_run_directory(parent, label)
            .map_err(|(path, source)| ArtifactsError { path, source })?;
        let artifacts = Self { root };
        artifacts.write_scenario(scenario)?;
        Ok(artifacts)
    }

    pub(crate) fn write_scenario(&self, text: &str) -> Result<(), ArtifactsError> {
        let path = self.root.join("scenario.toml");
        fs::write(&path, remove_secrets(text)).map_err(ArtifactsError::at(&path))
    }

    /// Copies the definitions, so that the scenario here can be loaded without the user's files.
    pub(crate) fn write_definitions(&self, setup: &Setup) -> Result<(), ArtifactsError> {
        let Some(definitions) = setup.definitions.as_deref() else {
            return Ok(());
        };
        let path = self.root.join(DEFINITIONS_COPY);
        write_json(&path, definitions).map_err(ArtifactsError::at(&path))
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    pub(crate) fn history(&self) -> PathBuf {
        self.root.join("history.jsonl")
    }

    /// Logs and configurations of the nodes.
    pub(crate) fn nodes(&self) -> PathBuf {
        self.root.join("nodes")
    }

    /// Writes the response of a monitoring endpoint, such as `jsz`.
    pub(crate) fn write_monitoring(
        &self,
        node: &str,
        endpoint: &str,
        response: &impl Serialize,
    ) -> Result<(), ArtifactsError> {
        let directory = self.root.join(MONITORING);
        let path = directory.join(format!("{node}-{endpoint}.json"));
        fs::create_dir_all(directory)
            .and_then(|()| write_json(&path, response))
            .map_err(ArtifactsError::at(&path))
    }

    /// The goroutine stacks of a server that hangs.
    pub(super) fn stacks(&self, node: &str) -> PathBuf {
        self.root.join(format!("stacks-{node}.txt"))
    }

    #[cfg(feature = "repository")]
    pub(crate) fn repository(&self) -> PathBuf {
        self.root.join("repository")
    }

    pub(crate) fn backup(&self, name: &str) -> PathBuf {
        self.root.join("backups").join(name)
    }

    /// The output of a command.
    pub(crate) fn command_log(&self, label: &str) -> PathBuf {
        self.root.join("commands").join(format!("{label}.log"))
    }

    /// Writes the certificate of the CA that an application has to trust. Returns its absolute path.
    pub(super) fn write_authority(&self, app: &str, pem: &str) -> Result<PathBuf, ArtifactsError> {
        let path = self.root.join(format!("app-{app}-ca.pem"));
        let written = fs::write(&path, pem).and_then(|()| std::path::absolute(&path));
        written.map_err(ArtifactsError::at(&path))
    }

    /// A directory for the files of commands.
    pub(super) fn work(&self) -> PathBuf {
        self.root.join("work")
    }

    /// `TMPDIR` of confined commands.
    pub(super) fn temporary(&self) -> PathBuf {
        self.root.join("tmp")
    }

    /// The directories that a confined command may write to. The history and the logs are not among them.
    pub(super) fn directories_of_scripts(&self) -> [PathBuf; 4] {
        let (backups, stores) = (self.root.join("backups"), self.root.join("stores"));
        [
            self.work(),
            self.temporary(),
            backups,
            stores.join(LENT_STORES),
        ]
    }

    /// A copy of part of a node's store, to read it.
    pub(crate) fn store(&self, name: &str, node: &str) -> PathBuf {
        self.root.join("stores").join(name).join(node)
    }

    /// A copy of a node's store, for a command.
    pub(super) fn lent_store(&self, node: &str) -> PathBuf {
        self.store(LENT_STORES, node)
    }

    /// A copy of a node's disk, to roll back to.
    pub(crate) fn disk_copy(&self, name: &str, node: &str) -> PathBuf {
        self.root.join("copies").join(name).join(node)
    }

    /// Moves the files of a cluster that did not start here. If that fails, they stay where they are.
    pub(super) fn adopt(&self, files: &Path) {
        if CopyOptions::new().copy_tree(files, self.nodes()).is_ok() {
            let _removed = fs::remove_dir_all(files);
        }
    }

    /// Writes the result. Backups and stores are kept only if the result is unexpected: the history has everything
    /// that was read from them.
    pub(crate) fn conclude(&self, run: &Run) -> Result<(), ArtifactsError> {
        let path = self.root.join(Run::FILE);
        write_json(&path, &as_result(run)).map_err(ArtifactsError::at(&path))?;
        if !run.is_as_expected() {
            return Ok(());
        }
        let monitoring = (run.result() == TestResult::Pass).then_some(MONITORING);
        for name in ["stores", "backups", "repository", "copies", "work", "tmp"]
            .into_iter()
            .chain(monitoring)
        {
            let path = self.root.join(name);
            match fs::remove_dir_all(&path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(ArtifactsError::at(&path)(error));
                }
                Ok(()) | Err(_) => {}
            }
        }
        Ok(())
    }
}
