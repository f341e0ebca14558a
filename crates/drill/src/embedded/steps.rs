//! The common steps as methods. Each is the step of the same name in a scenario file.

use std::path::{Path, PathBuf};
use std::time::Duration;

use toml::{Table, Value};

use super::error::{ErrorKind, Result};
use super::node::Node;
use super::running::RunningDrill;
use super::stream::Setting;
use super::values::{duration, number};
use crate::scenario::TypedStep;

/// A backup that a step has made, in the artifacts of the drill.
#[derive(Debug, Clone)]
pub struct Backup {
    name: String,
    /// The step that restores it.
    step: &'static str,
    drill: PathBuf,
}

impl Backup {
    /// Its name, for [`RunningDrill::step`].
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

/// Defines steps without fields.
macro_rules! plain_steps {
    ($($(#[$doc:meta])* $step:ident;)*) => {$(
        $(#[$doc])*
        pub async fn $step(&mut self) -> Result {
            self.typed(stringify!($step), []).await
        }
    )*};
}

/// Defines steps that take a stream.
macro_rules! stream_steps {
    ($($(#[$doc:meta])* $step:ident;)*) => {$(
        $(#[$doc])*
        pub async fn $step(&mut self, stream: &str) -> Result {
            self.typed(stringify!($step), [("stream", stream.into())]).await
        }
    )*};
}

/// Defines steps that take a node, and return it by its name.
macro_rules! node_steps {
    ($($(#[$doc:meta])* $step:ident;)*) => {$(
        $(#[$doc])*
        pub async fn $step(&mut self, node: impl Into<Node>) -> Result<Node> {
            self.on_node(stringify!($step), node.into(), None).await
        }
    )*};
}

/// The common steps. Each fails like [`Self::step`], which runs all other steps, and these with more fields. A step
/// that waits does so for 60 seconds.
impl RunningDrill {
    node_steps! {
        /// Kills a server with SIGKILL, as a crash does.
        kill;
        /// Stops a server gracefully.
        stop;
        /// Starts a stopped server.
        start;
        /// Freezes a server: its connections stay open, but it does not respond.
        pause;
        /// Resumes a frozen server.
        resume;
        /// Deletes the disk of a node. A running server is killed first.
        wipe;
        /// Cuts the power of a node, which loses what it has not synced. It needs [`disk_faults`](crate::DrillBuilder::disk_faults).
        power_off;
        /// Drops all packets between a node and the other nodes. Clients still reach it.
        partition;
        /// Removes a node from the meta group, so that other nodes replace its replicas.
        peer_remove;
    }

    plain_steps! {
        /// Kills all servers at the same moment.
        kill_all;
        /// Starts all stopped servers.
        start_all;
        /// Removes partitions, latency and bandwidth limits.
        heal;
        /// Heals the network, and resumes and starts all nodes that belong to the cluster.
        recover;
        /// Makes the meta leader step down.
        meta_step_down;
        /// Moves all clients and later steps to the [recovery cluster](crate::DrillBuilder::recovery_nodes).
        fail_over;
        /// Stops the publishers and consumers of the workload. Steps can still publish.
        stop_workload;
        /// Starts them again.
        start_workload;
        /// Waits until all running nodes are healthy peers of a meta group with a leader.
        wait_ready;
    }

    stream_steps! {
        /// Makes the leader of a stream step down.
        step_down;
        /// Removes all messages of a stream.
        purge;
        /// Deletes a stream, and waits until it is gone.
        delete_stream;
        /// Waits until a stream has all its replicas, and they are complete.
        wait_replicas;
        /// Waits until a stream acknowledges no more messages of the workload.
        wait_unavailable;
    }

    /// Publishes messages until all are acknowledged.
    pub async fn publish(&mut self, stream: &str, messages: u64) -> Result {
        let fields = [("stream", stream.into()), ("messages", number(messages))];
        self.typed("publish", fields).await
    }

    /// Lets the workload run for some time.
    pub async fn run_for(&mut self, time: Duration) -> Result {
        let step = TypedStep::new("run", duration(time));
        self.step(&step.text()).await
    }

    /// Runs a shell command, such as a script of a runbook, with `NATS_URL` set. It has to exit with 0.
    pub async fn exec(&mut self, command: &str) -> Result {
        self.typed("exec", [("command", command.into())]).await
    }

    /// Kills all servers, and deletes their disks.
    pub async fn wipe_all(&mut self) -> Result {
        self.typed("kill_all", [("wipe", true.into())]).await
    }

    /// Delays the packets between a node and the other nodes, in each direction.
    pub async fn latency(&mut self, node: impl Into<Node>, by: Duration) -> Result<Node> {
        (self.on_node("latency", node.into(), Some(("by", duration(by))))).await
    }

    /// Removes a node from the replicas of one stream.
    pub async fn stream_peer_remove(
        &mut self,
        stream: &str,
        node: impl Into<Node>,
    ) -> Result<Node> {
        let field = Some(("stream", stream.into()));
        self.on_node("stream_peer_remove", node.into(), field).await
    }

    /// Restarts a node with another server version, such as `2.15.1`.
    pub async fn upgrade(&mut self, node: impl Into<Node>, version: &str) -> Result<Node> {
        (self.on_node("upgrade", node.into(), Some(("to", version.into())))).await
    }

    /// Adds a node with an empty disk.
    pub async fn add_node(&mut self) -> Result<Node> {
        self.typed("add_node", []).await?;
        let newest = self.status().await?.nodes.pop();
        let newest = newest.ok_or_else(|| ErrorKind::Other.error("the cluster has no node"))?;
        Ok(Node::named(newest.node))
    }

    /// Waits until another node than `previous` leads a stream, and returns it.
    pub async fn wait_leader_change(&mut self, stream: &str, previous: &Node) -> Result<Node> {
        let fields = [
            ("stream", stream.into()),
            ("not", previous.to_string().into()),
        ];
        self.typed("wait_leader_change", fields).await?;
        self.find(Node::leader_of(stream)).await
    }

    /// Changes a field of the configuration of a stream, such as `update("ORDERS", "num_replicas", 3)`.
    pub async fn update(&mut self, stream: &str, field: &str, value: impl Into<Setting>) -> Result {
        let config = Table::from_iter([(field.to_owned(), value.into().0)]);
        let fields = [("stream", stream.into()), ("config", config.into())];
        self.typed("update", fields).await
    }

    /// Lets a mirror take over the subjects of its upstream.
    pub async fn promote(&mut self, mirror: &str) -> Result {
        self.typed("promote", [("mirror", mirror.into())]).await
    }

    /// Backs up a stream.
    pub async fn backup(&mut self, stream: &str) -> Result<Backup> {
        let (name, step) = (self.new_name("backup"), "restore");
        let fields = [("stream", stream.into()), ("as", name.clone().into())];
        self.typed("backup", fields).await?;
        Ok(Backup {
            name,
            step,
            drill: self.artifacts(),
        })
    }

    /// Backs up all streams.
    pub async fn backup_account(&mut self) -> Result<Backup> {
        let (name, step) = (self.new_name("backup"), "restore_account");
        (self.typed("backup_account", [("as", name.clone().into())])).await?;
        Ok(Backup {
            name,
            step,
            drill: self.artifacts(),
        })
    }

    /// Restores a backup. Its streams must not exist.
    pub async fn restore(&mut self, backup: &Backup) -> Result {
        self.check_own(&backup.drill, &backup.name)?;
        (self.typed(backup.step, [("backup", backup.name().into())])).await
    }

    /// Restores a backup, and replaces those of its streams that exist.
    pub async fn replace(&mut self, backup: &Backup) -> Result {
        self.check_own(&backup.drill, &backup.name)?;
        let fields = [
            ("backup", backup.name().into()),
            ("if_exists", "replace".into()),
        ];
        self.typed(backup.step, fields).await
    }

    /// Copies the disk of a node, to roll back to it later.
    pub async fn copy_disk(&mut self, node: impl Into<Node>) -> Result<DiskCopy> {
        let name = self.new_name("copy");
        let field = Some(("as", name.clone().into()));
        let node = self.on_node("copy_disk", node.into(), field).await?;
        Ok(DiskCopy {
            name,
            node,
            drill: self.artifacts(),
        })
    }

    /// Rolls the disk of a stopped node back to its copy, as after lost writes.
    pub async fn roll_back(&mut self, copy: &DiskCopy) -> Result<Node> {
        self.check_own(&copy.drill, &copy.name)?;
        let field = Some(("to", copy.name.clone().into()));
        self.on_node("roll_back", copy.node.clone(), field).await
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

    async fn on_node(&mut self, step: &str, mut node: Node, field: Option<Field>) -> Result<Node> {
        if node.0.is_role() {
            let found = self.find(&node).await;
            node = found.inspect_err(|_| self.skip(step, &format!("`{node}` was not found")))?;
        }
        let fields = [("node", node.to_string().into())].into_iter().chain(field);
        self.typed(step, fields).await?;
        Ok(node)
    }

    async fn typed(&mut self, step: &str, fields: impl IntoIterator<Item = Field>) -> Result {
        let fields = fields
            .into_iter()
            .map(|(key, value)| (key.to_owned(), value));
        let text = TypedStep::new(step, Value::Table(fields.collect())).text();
        self.step(&text).await
    }
}

type Field = (&'static str, Value);
