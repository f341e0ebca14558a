//! Rolls disks back to a copy.

use std::fs;
use std::io;
use std::path::Path;

use lifeboat_harness::{NodeState, StoreArea};

use super::prelude::*;
use crate::environment::names_of;

/// Roll the disks of stopped nodes back to a copy, as after lost writes or a restored virtual machine
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RollBack {
    /// Nodes whose disks are rolled back
    node: At<Nodes>,
    /// Name of the copy
    to: At<String>,
}

impl fmt::Display for RollBack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "roll the disk of {} back to `{}`", self.node, self.to)
    }
}

impl Action for RollBack {
    const IS_FAULT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.roll_back_disks(&self.node, &self.to)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        context.check_alive().await?;
        let copy = (*self.to).clone();
        let names = context.select_all(&self.node).await?;
        let nodes = names.iter().map(|name| context.cluster().node(name));
        let nodes: Vec<_> = nodes.collect();
        for node in &nodes {
            let name = node.name();
            if !context.artifacts.disk_copy(&copy, name).is_dir() {
                return Err(not_run(format!("`{copy}` has no disk of {name}")));
            }
            if node.state().map_err(not_run)? != NodeState::Stopped {
                return Err(not_run(format!(
                    "stop {name} before its disk is rolled back"
                )));
            }
        }
        let node_names = names_of(&nodes);
        context.note(format!("the disk of {node_names}"));
        context.record(Event::DiskRollbackStarted {
            copy: copy.clone(),
            nodes: names,
        });
        context.record(Event::FaultStarted {
            fault: String::from("rollback"),
            node: node_names.clone(),
        });
        for node in &nodes {
            let name = node.name();
            let source = context.artifacts.disk_copy(&copy, name);
            let rolled_back = node.replace_store(&StoreArea::All, &source).await;
            rolled_back.map_err(not_run)?;
            // Read back, because a fault that did not happen proves nothing.
            let target = context
                .artifacts
                .store(&format!("{copy}-rolled-back"), name);
            let has_data = node.copy_store(&StoreArea::All, &target).await;
            let is_same =
                has_data.map_err(not_run)? && same_tree(&source, &target).map_err(not_run)?;
            if !is_same {
                return Err(not_run(format!("the disk of {name} differs from the copy")));
            }
        }
        context.record(Event::FaultInjected { node: node_names });
        Ok(())
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        let node = plan.pick(PlannedState::Running)?;
        let copy = format!("copy{}", plan.steps().len());
        let copied = plan.add("copy_disk", json!({ "node": node, "as": copy }));
        plan.damage(&node)?;
        plan.need(copied);
        Some(json!({ "node": node, "to": copy }))
    }
}

/// Whether two directories have the same content.
fn same_tree(one: &Path, other: &Path) -> io::Result<bool> {
    let names = |directory: &Path| -> io::Result<Vec<_>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(directory)? {
            names.push(entry?.file_name());
        }
        names.sort();
        Ok(names)
    };
    let all = names(one)?;
    if all != names(other)? {
        return Ok(false);
    }
    for name in all {
        let (one, other) = (one.join(&name), other.join(&name));
        let is_same = match (one.is_dir(), other.is_dir()) {
            (true, true) => same_tree(&one, &other)?,
            (false, false) => fs::read(&one)? == fs::read(&other)?,
            (true, false) | (false, true) => false,
        };
        if !is_same {
            return Ok(false);
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_with_the_same_files_are_equal() {
        let root = tempfile::tempdir().unwrap();
        let [one, other] = ["one", "other"].map(|name| root.path().join(name));
        for directory in [&one, &other] {
            fs::create_dir_all(directory.join("a")).unwrap();
            fs::write(directory.join("a/file"), "1").unwrap();
        }
        assert!(same_tree(&one, &other).unwrap());
        fs::write(other.join("a/file"), "2").unwrap();
        assert!(!same_tree(&one, &other).unwrap());
        fs::write(other.join("a/file"), "1").unwrap();
        fs::write(other.join("b"), "").unwrap();
        assert!(!same_tree(&one, &other).unwrap());
    }
}
