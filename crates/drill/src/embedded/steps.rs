//! The methods that take or return more than their steps do, such as a [`Backup`] instead of its name. The others are generated.

use std::path::{Path, PathBuf};

use super::error::{ErrorKind, Result};
use super::generated::{
    BackupOptions, CopyDiskOptions, KillAllOptions, RollBackOptions, UpdateOptions,
    WaitLeaderChangeOptions,
};
use super::node::Node;
use super::running::RunningDrill;
use super::step_fields::Fields;
use super::stream::Setting;

/// A backup that a step has made, in the artifacts of the drill.
#[derive(Debug, Clone)]
pub struct Backup {
    name: String,
    /// The step that restores it.
    step: &'static str,
    drill: PathBuf,
}

impl Backup {
    /// Its name, for methods such as [`RunningDrill::restore_with`].
    pub fn name(&self) -> &str {
        &self.name
    }
}

/// A copy of the disk of a node.
#[derive(Debug, Clone)]
pub struct DiskCopy {
    name: String,
    node: Node,
    drill: PathBuf,
}

/// Shortcuts for common steps. Each fails like [`Self::step`].
impl RunningDrill {
    /// Kills all servers, and deletes their disks.
    pub async fn wipe_all(&mut self) -> Result {
        self.kill_all_with(KillAllOptions::new().wipe(true)).await
    }

    /// Cuts the power of a node, which loses what it has not synced. It needs [`disk_faults`](crate::DrillBuilder::disk_faults).
    pub async fn power_off(&mut self, node: impl Into<Node>) -> Result<Node> {
        self.run_on_node("power_off", node.into(), Fields::default())
            .await
    }

    /// Waits until another node than `previous` leads a stream, and returns it.
    pub async fn wait_leader_change(&mut self, stream: &str, previous: &Node) -> Result<Node> {
        let options = WaitLeaderChangeOptions::new();
        self.wait_leader_change_with(stream, previous, options)
            .await?;
        self.find(Node::leader_of(stream)).await
    }

    /// Changes a field of the configuration of a stream, such as `update("ORDERS", "num_replicas", 3)`.
    pub async fn update(&mut self, stream: &str, field: &str, value: impl Into<Setting>) -> Result {
        self.update_with(stream, [(field, value.into())], UpdateOptions::new())
            .await
    }

    /// Backs up a stream.
    pub async fn backup(&mut self, stream: &str) -> Result<Backup> {
        let backup = self.new_backup("restore");
        self.backup_with(stream, &backup.name, BackupOptions::new())
            .await?;
        Ok(backup)
    }

    /// Backs up all streams.
    pub async fn backup_account(&mut self) -> Result<Backup> {
        let backup = self.new_backup("restore_account");
        let fields = Fields::default().text("as", &backup.name);
        self.run_step("backup_account", fields).await?;
        Ok(backup)
    }

    /// Restores a backup. Its streams must not exist.
    pub async fn restore(&mut self, backup: &Backup) -> Result {
        self.run_restore(backup, Fields::default()).await
    }

    /// Restores a backup, and replaces those of its streams that exist.
    pub async fn replace(&mut self, backup: &Backup) -> Result {
        self.run_restore(backup, Fields::default().text("if_exists", "replace"))
            .await
    }

    /// Copies the disk of a node, to roll back to it later.
    pub async fn copy_disk(&mut self, node: impl Into<Node>) -> Result<DiskCopy> {
        let name = self.new_name("copy");
        let node = self
            .copy_disk_with(node, &name, CopyDiskOptions::new())
            .await?;
        Ok(DiskCopy {
            name,
            node,
            drill: self.artifacts(),
        })
    }

    /// Rolls the disk of a stopped node back to its copy, as after lost writes.
    pub async fn roll_back(&mut self, copy: &DiskCopy) -> Result<Node> {
        self.check_own(&copy.drill, &copy.name)?;
        self.roll_back_with(&copy.node, &copy.name, RollBackOptions::new())
            .await
    }

    fn new_backup(&mut self, restoring_step: &'static str) -> Backup {
        Backup {
            name: self.new_name("backup"),
            step: restoring_step,
            drill: self.artifacts(),
        }
    }

    async fn run_restore(&mut self, backup: &Backup, fields: Fields) -> Result {
        self.check_own(&backup.drill, &backup.name)?;
        self.run_step(backup.step, fields.text("backup", &backup.name))
            .await
    }

    /// Every drill uses the same names.
    fn check_own(&self, drill: &Path, name: &str) -> Result {
        if drill == self.artifacts() {
            return Ok(());
        }
        let text = format!(
            "{name} belongs to another drill, the one in {}",
            drill.display()
        );
        Err(ErrorKind::Invalid.error(text))
    }
}
