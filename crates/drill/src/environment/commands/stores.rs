//! Lends the stores of nodes to a command. It gets copies, because a store can be in a container or on a private mount.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use lifeboat_harness::{Node, NodeState, StoreArea};
use sha2::{Digest as _, Sha256};

use super::variables::{STORE_DIR, variable};
use crate::environment::context::DrillContext;
use crate::environment::step_error::{Outcome, not_run};
use lifeboat_spec::internal::Nodes;

/// The paths in a directory, and the digests of those that are files.
type Content = BTreeMap<PathBuf, Option<Vec<u8>>>;

/// The copy of a node's store.
pub(crate) struct LentStore<'a> {
    node: Node<'a>,
    directory: PathBuf,
    content: Content,
}

impl<'a> DrillContext<'a> {
    /// Copies the stores of stopped or paused nodes. The path of each is the same for all commands.
    pub(crate) async fn lend_stores(&self, nodes: &Nodes) -> Outcome<Vec<LentStore<'a>>> {
        let mut stores = Vec::new();
        for node in self.nodes_or_all(Some(nodes)).await? {
            let name = node.name();
            // A consistent copy would pass a script that reads the changing files of a server in production.
            if node.state().map_err(not_run)? == NodeState::Running {
                return Err(not_run(format!(
                    "{name} is running; add `stop` before this step, or `pause` to imitate a volume snapshot"
                )));
            }
            let failed = |error| not_run(format!("cannot copy the store of {name}: {error}"));
            let directory = std::path::absolute(self.artifacts.lent_store(name)).map_err(failed)?;
            (remove(&directory).and_then(|()| fs::create_dir_all(&directory))).map_err(failed)?;
            (node.copy_store(&StoreArea::All, &directory).await).map_err(not_run)?;
            let content = content_of(&directory).await.map_err(failed)?;
            stores.push(LentStore {
                node,
                directory,
                content,
            });
        }
        Ok(stores)
    }

    /// Returns the variables with the paths of stores: one for each name of a node, and a plain one for a single store.
    pub(crate) fn store_variables(&self, stores: &[LentStore<'_>]) -> Vec<(String, PathBuf)> {
        let named = self
            .names
            .all(self.cluster())
            .into_iter()
            .filter_map(|(name, node)| {
                let store = stores.iter().find(|store| store.node.name() == node)?;
                let variable = variable(&format!("{STORE_DIR}_"), &name);
                Some((variable, store.directory.clone()))
            });
        let single = stores.first().filter(|_| stores.len() == 1);
        let single = single.map(|store| (STORE_DIR.to_owned(), store.directory.clone()));
        named.chain(single).collect()
    }

    /// Gives the nodes the stores that a command has changed, and removes the copies.
    pub(crate) async fn return_stores(&self, stores: Vec<LentStore<'_>>) -> Outcome {
        for store in stores {
            let (node, directory, name) = (&store.node, &store.directory, store.node.name());
            let failed = |error| not_run(format!("cannot use the store of {name}: {error}"));
            // A script may have removed the directory itself.
            fs::create_dir_all(directory).map_err(failed)?;
            if content_of(directory).await.map_err(failed)? != store.content {
                if node.state().map_err(not_run)? != NodeState::Stopped {
                    return Err(not_run(format!(
                        "the command changed the store of {name}, which is only paused; add `stop` or `kill` before this step"
                    )));
                }
                (node.replace_store(&StoreArea::All, directory).await).map_err(not_run)?;
                self.note(format!("the command changed the store of {name}"));
            }
            remove(directory).map_err(failed)?;
        }
        Ok(())
    }
}

fn remove(directory: &Path) -> io::Result<()> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

async fn content_of(directory: &Path) -> io::Result<Content> {
    let mut pending = vec![directory.to_owned()];
    let read = lifeboat_wait::spawn_blocking(move || {
        let mut content = Content::new();
        while let Some(path) = pending.pop() {
            let kind = fs::symlink_metadata(&path)?.file_type();
            if kind.is_dir() {
                for entry in fs::read_dir(&path)? {
                    pending.push(entry?.path());
                }
            } else if !kind.is_file() {
                return Err(io::Error::other(format!(
                    "{} is a link or a special file; copy the files instead",
                    path.display()
                )));
            }
            let digest = kind.is_file().then(|| digest_of(&path)).transpose()?;
            content.insert(path, digest);
        }
        Ok(content)
    });
    read.await?
}

fn digest_of(path: &Path) -> io::Result<Vec<u8>> {
    let (mut file, mut digest, mut buffer) = (File::open(path)?, Sha256::new(), vec![0; 64 << 10]);
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(digest.finalize().to_vec()),
            length => digest.update(&buffer[..length]),
        }
    }
}
