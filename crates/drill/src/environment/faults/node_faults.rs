//! Faults that several steps inject.

use lifeboat_harness::{Node, NodeState, StoreArea};

use crate::environment::context::DrillContext;
use crate::environment::step_error::{Outcome, not_run};
use crate::history::Event;
use lifeboat_spec::internal::NodeSelector;

impl<'a> DrillContext<'a> {
    /// Injects a fault into a node, and records it. `name` is the node's name in later steps.
    pub(crate) async fn inject_fault(
        &self,
        fault: &str,
        node: &NodeSelector,
        name: Option<&String>,
        inject: impl AsyncFnOnce(&Node<'a>) -> Outcome,
    ) -> Outcome {
        // A server that exited on its own is a finding, and a fault would hide it.
        self.check_alive().await?;
        let node = self.select_and_name(node, name).await?;
        self.record(Event::FaultStarted {
            fault: fault.to_owned(),
            node: node.name().to_owned(),
        });
        inject(&node).await?;
        self.record(Event::FaultInjected {
            node: node.name().to_owned(),
        });
        Ok(())
    }

    /// Kills a server, and deletes its disk if `wipe` is set.
    pub(crate) async fn kill(
        &self,
        node: &NodeSelector,
        name: Option<&String>,
        wipe: bool,
    ) -> Outcome {
        let fault = if wipe { "kill and wipe" } else { "kill" };
        let inject = async |node: &Node<'_>| {
            node.kill().await.map_err(not_run)?;
            if wipe {
                self.wipe_store(node).await?;
            }
            Ok(())
        };
        self.inject_fault(fault, node, name, inject).await
    }

    /// Kills servers at the same moment. `region` is set if they are all servers of that region.
    pub(crate) async fn kill_together(
        &self,
        nodes: &[Node<'_>],
        region: Option<&String>,
        wipe: bool,
    ) -> Outcome {
        let names = names_of(nodes);
        let fault = if wipe { "kill and wipe" } else { "kill" };
        self.record(Event::FaultStarted {
            fault: fault.to_owned(),
            node: names.clone(),
        });
        // Frozen first, so that no server sees another one disappear.
        let frozen = freeze(nodes).await?;
        let killed = match region {
            // What a lost region has sent, but has not arrived, is lost with it.
            Some(region) => {
                let region = self.cluster().region(region).map_err(not_run)?;
                region.kill().await.map_err(not_run)
            }
            None => kill_each(nodes).await,
        };
        if killed.is_err() {
            return thaw(&frozen, killed).await;
        }
        if wipe {
            for node in nodes {
                self.wipe_store(node).await?;
            }
        }
        self.record(Event::FaultInjected { node: names });
        Ok(())
    }

    /// Deletes the disk of a stopped node, and checks that it is empty.
    pub(crate) async fn wipe_store(&self, node: &Node<'_>) -> Outcome {
        node.wipe().await.map_err(not_run)?;
        let remains = self.artifacts.store("not-wiped", node.name());
        let remains = node.copy_store(&StoreArea::All, &remains).await;
        if remains.map_err(not_run)? {
            return Err(not_run(format!("the disk of {} is not empty", node.name())));
        }
        Ok(())
    }
}

/// Freezes the running servers: all of them, or none.
pub(crate) async fn freeze<'n, 'a>(nodes: &'n [Node<'a>]) -> Outcome<Vec<&'n Node<'a>>> {
    let mut frozen = Vec::new();
    for node in nodes {
        if !matches!(node.state(), Ok(NodeState::Running)) {
            continue;
        }
        match node.pause().await {
            Ok(()) => frozen.push(node),
            Err(error) => thaw(&frozen, Err(not_run(error))).await?,
        }
    }
    Ok(frozen)
}

/// Resumes frozen servers, and returns the outcome of what was done meanwhile.
pub(crate) async fn thaw(frozen: &[&Node<'_>], mut outcome: Outcome) -> Outcome {
    for node in frozen {
        if matches!(node.state(), Ok(NodeState::Paused)) {
            outcome = node.resume().await.map_err(not_run).and(outcome);
        }
    }
    outcome
}

pub(crate) fn names_of(nodes: &[Node<'_>]) -> String {
    let names: Vec<_> = nodes.iter().map(Node::name).collect();
    names.join(", ")
}

async fn kill_each(nodes: &[Node<'_>]) -> Outcome {
    for node in nodes {
        node.kill().await.map_err(not_run)?;
    }
    Ok(())
}
