//! What random steps will have done to a cluster. `drill explore` draws the next step from it, so that most steps make
//! sense: only stopped nodes are started, for example.

mod disks;
mod step;
mod subjects;
mod transfers;

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use semver::Version;
use serde_json::{Value, json};

pub use self::step::{PlannedState, PlannedStep, StateChange};
pub use self::subjects::SubjectPlan;
use self::transfers::PlannedTransfer;

#[derive(Debug)]
struct PlannedNode {
    name: String,
    state: PlannedState,
    /// Whether a partition separates it from the others.
    is_cut: bool,
    /// Whether its disk may lack acknowledged messages.
    is_damaged: bool,
    /// The step that added it.
    added: Option<usize>,
    /// The step that ended its last partition.
    healed: Option<usize>,
    /// The step that brought it into this state.
    since: Option<usize>,
    /// A later step whose messages the other nodes have acknowledged.
    behind_since: Option<usize>,
}

/// The plan for a random drill with one stream, whose replicas are on the first nodes.
#[derive(Debug)]
pub struct ClusterPlan {
    random: Rng,
    /// How many disks can be damaged at the same time.
    max_damaged: usize,
    nodes: Vec<PlannedNode>,
    /// The number of replicas unless the stream is scaled down.
    full_replicas: usize,
    /// The current number of replicas.
    replicas: usize,
    /// Whether the stream is stored in memory, so that a stopped node has lost its replica.
    is_in_memory: bool,
    /// Whether a consumer has a single replica, which must not be removed.
    has_r1_consumer: bool,
    /// A newer server version, for upgrades.
    next_server: Option<Version>,
    /// The number of offline servers that remain in the meta group, because a node changed its name.
    former_names: usize,
    transfer: Option<PlannedTransfer>,
    /// Set in a drill of subjects and consumers.
    pub subjects: Option<SubjectPlan>,
    /// The last step that waits until damaged replicas are complete. Only then can others be damaged.
    settled: Option<usize>,
    steps: Vec<PlannedStep>,
    /// What the next step needs.
    needs: BTreeSet<usize>,
    /// What the next step needs from nodes, and does to them.
    changes: BTreeMap<String, StateChange>,
}

impl ClusterPlan {
    pub const STREAM: &str = "ORDERS";
    /// The usual number of replicas.
    pub const REPLICAS: usize = 3;
    /// More nodes would only slow the drills down.
    pub const MAX_NODES: usize = 6;

    pub fn new(
        random: Rng,
        nodes: usize,
        max_damaged: usize,
        next_server: Option<Version>,
    ) -> Self {
        let mut plan = Self {
            random,
            max_damaged,
            nodes: Vec::new(),
            full_replicas: nodes.min(Self::REPLICAS),
            replicas: nodes.min(Self::REPLICAS),
            is_in_memory: false,
            has_r1_consumer: false,
            next_server,
            former_names: 0,
            transfer: None,
            subjects: None,
            settled: None,
            steps: Vec::new(),
            needs: BTreeSet::new(),
            changes: BTreeMap::new(),
        };
        for _ in 0..nodes {
            plan.push_node(None);
        }
        plan
    }

    /// Gives the stream another number of replicas than usual.
    pub fn set_replicas(&mut self, replicas: usize) {
        self.full_replicas = replicas;
        self.replicas = replicas;
    }

    /// Makes the stream one that is stored in memory.
    pub fn store_in_memory(&mut self) {
        self.is_in_memory = true;
    }

    /// Gives the stream a consumer with a single replica.
    pub fn add_r1_consumer(&mut self) {
        self.has_r1_consumer = true;
    }

    fn push_node(&mut self, added: Option<usize>) {
        self.nodes.push(PlannedNode {
            name: format!("n{}", self.nodes.len() + 1),
            state: PlannedState::Running,
            is_cut: false,
            is_damaged: false,
            added,
            healed: None,
            since: None,
            behind_since: None,
        });
    }

    /// Adds the next step. Returns its index.
    pub fn add(&mut self, name: &str, value: Value) -> usize {
        self.steps.push(PlannedStep {
            name: name.to_owned(),
            value,
            needs: std::mem::take(&mut self.needs),
            nodes: std::mem::take(&mut self.changes),
        });
        self.steps.len() - 1
    }

    /// Forgets what a step needed that can't be added.
    pub fn discard(&mut self) {
        self.needs.clear();
        self.changes.clear();
    }

    pub fn steps(&self) -> &[PlannedStep] {
        &self.steps
    }

    /// Whether a majority of the replicas keeps its disks.
    fn is_strict(&self) -> bool {
        self.max_damaged * 2 < Self::REPLICAS
    }

    // Random choices

    /// Returns one of these values. There has to be one.
    pub fn choose<T: Clone>(&mut self, values: &[T]) -> T {
        values[self.random.usize(..values.len())].clone()
    }

    // Nodes

    /// Returns a random node in this state, if there is one.
    pub fn pick(&mut self, state: PlannedState) -> Option<String> {
        let name = self.pick_node(|node| node.state == state)?;
        self.expect(&name, &[state]);
        Some(name)
    }

    /// Returns a random node that belongs to the cluster.
    pub fn pick_any(&mut self) -> Option<String> {
        self.pick_node(|node| node.state != PlannedState::Removed)
    }

    /// Returns a random running node that is connected to the others.
    pub fn pick_reachable(&mut self) -> Option<String> {
        let name = self.pick_node(is_connected)?;
        self.expect(&name, &[PlannedState::Running]);
        Some(name)
    }

    /// Returns a random running node that can stop without damage.
    pub fn pick_to_stop(&mut self) -> Option<String> {
        self.require_durable()?;
        self.pick(PlannedState::Running)
    }

    fn pick_node(&mut self, is_possible: impl Fn(&PlannedNode) -> bool) -> Option<String> {
        let possible: Vec<_> = self.nodes.iter().filter(|node| is_possible(node)).collect();
        let node = self.random.choice(possible)?;
        self.needs.extend(node.added);
        Some(node.name.clone())
    }

    /// Records in which states of a node the next step makes sense.
    fn expect(&mut self, name: &str, states: &[PlannedState]) {
        self.change(name).from = states.to_vec();
    }

    /// Records that the next step makes no sense unless these nodes run, connected to the others.
    fn expect_connected(&mut self, names: &[String]) {
        for name in names {
            self.expect(name, &[PlannedState::Running]);
            let needs = self.node(name).map(|node| [node.added, node.healed]);
            self.needs.extend(needs.into_iter().flatten().flatten());
        }
    }

    fn change(&mut self, name: &str) -> &mut StateChange {
        self.changes.entry(name.to_owned()).or_default()
    }

    pub fn set_state(&mut self, name: &str, state: PlannedState) {
        let step = self.steps.len();
        if let Some(node) = self.node(name) {
            node.state = state;
            node.since = Some(step);
            node.behind_since = None;
        }
        self.change(name).to = Some(state);
    }

    pub fn stop_all(&mut self) {
        self.change_all(PlannedState::Paused, PlannedState::Stopped);
    }

    pub fn start_stopped(&mut self) {
        self.change_all(PlannedState::Stopped, PlannedState::Running);
    }

    /// Changes the state of all running nodes, and of those in another state.
    fn change_all(&mut self, other: PlannedState, to: PlannedState) {
        let is_changed = |state| [PlannedState::Running, other].contains(&state);
        for index in 0..self.nodes.len() {
            let PlannedNode { name, state, .. } = &self.nodes[index];
            let (name, state) = (name.clone(), *state);
            if state == to {
                // Without an earlier step, it would be in another state.
                self.change(&name).to = Some(to);
            } else if is_changed(state) {
                self.set_state(&name, to);
            }
        }
    }

    /// Adds a node, if there is room for another one and a meta leader that accepts it.
    pub fn add_node(&mut self) -> Option<()> {
        self.require_quorum()?;
        self.require_peers()?;
        let has_room = self.nodes.len() < Self::MAX_NODES;
        has_room.then(|| self.push_node(Some(self.steps.len())))
    }

    /// Removes a random node from the cluster. Its disk is lost. Returns `None` if the others can't replace its replicas
    /// at once: the servers do not catch up on that when another node joins later.
    pub fn remove_node(&mut self) -> Option<String> {
        let name = self.pick_any()?;
        let others = self.nodes.iter().filter(|node| node.name != name);
        let others = others.filter(|node| is_connected(node));
        let others: Vec<_> = others.map(|node| node.name.clone()).collect();
        if others.len() < self.full_replicas {
            return None;
        }
        self.damage(&name)?;
        self.expect_connected(&others);
        self.set_state(&name, PlannedState::Removed);
        Some(name)
    }

    /// Returns a random node and the server version that it changes to. It runs afterwards.
    pub fn upgrade(&mut self) -> Option<(String, Version)> {
        self.require_durable()?;
        let version = self.next_server.clone()?;
        let can_restart = [PlannedState::Running, PlannedState::Stopped];
        let name = self.pick_node(|node| can_restart.contains(&node.state))?;
        self.expect(&name, &can_restart);
        self.set_state(&name, PlannedState::Running);
        Some((name, version))
    }

    /// Gives a random node another name and then its own again. Returns the other name and its own. For the cluster, a node
    /// with another name is a new server, so it deletes its replica.
    pub fn rename_node(&mut self) -> Option<(String, String)> {
        let name = self.pick_any()?;
        self.damage(&name)?;
        let other = format!("{name}b{}", self.steps.len());
        let renamed = self.add("rename_node", json!({ "node": name, "to": other }));
        self.need_each_other(renamed);
        self.set_state(&name, PlannedState::Running);
        self.former_names += 1;
        Some((other, name))
    }

    // Network

    pub fn cut(&mut self, name: &str) {
        if let Some(node) = self.node(name) {
            node.is_cut = true;
        }
    }

    /// Ends all partitions. Returns whether a node was partitioned.
    pub fn heal(&mut self) -> bool {
        let step = self.steps.len();
        let mut has_healed = false;
        for node in self.nodes.iter_mut().filter(|node| node.is_cut) {
            node.healed = Some(step);
            node.is_cut = false;
            has_healed = true;
        }
        has_healed
    }

    // Requirements

    /// Returns `None` unless the servers can elect leaders.
    pub fn require_quorum(&self) -> Option<()> {
        let members = self.nodes.iter();
        let members = members.filter(|node| node.state != PlannedState::Removed);
        let connected = members.clone().filter(|node| is_connected(node)).count();
        let replicas = self.nodes.iter().take(self.full_replicas);
        let holders = replicas.filter(|node| is_connected(node)).count();
        let members = members.count() + self.former_names;
        (connected * 2 > members && holders * 2 > self.full_replicas).then_some(())
    }

    /// Returns `None` if the server runs alone, without a cluster.
    pub fn require_peers(&self) -> Option<()> {
        (self.nodes.len() > 1).then_some(())
    }

    /// Returns `None` if the stream is stored in memory.
    pub fn require_durable(&self) -> Option<()> {
        (!self.is_in_memory).then_some(())
    }

    /// Returns `None` unless a follower can become the leader.
    pub fn require_followers(&self) -> Option<()> {
        self.require_quorum()?;
        (self.replicas > 1).then_some(())
    }

    fn node(&mut self, name: &str) -> Option<&mut PlannedNode> {
        self.nodes.iter_mut().find(|node| node.name == name)
    }

    /// Makes the next step need another one.
    pub fn need(&mut self, step: usize) {
        self.needs.insert(step);
    }

    /// Makes the next step and an earlier one need each other.
    pub fn need_each_other(&mut self, step: usize) {
        let next = self.steps.len();
        self.need(step);
        self.steps[step].needs.insert(next);
    }
}

fn is_connected(node: &PlannedNode) -> bool {
    node.state == PlannedState::Running && !node.is_cut
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strict_plans_damage_one_disk_whose_messages_all_others_hold() {
        let mut plan = ClusterPlan::new(Rng::with_seed(1), 3, 1, None);
        assert!(plan.damage("n1").is_some());
        plan.add("wipe", json!({}));
        let names: Vec<_> = plan.steps().iter().map(|step| step.name.as_str()).collect();
        assert_eq!(names, ["kill", "publish", "wipe"]);
        assert_eq!(plan.steps()[2].needs, BTreeSet::from([0, 1]));
        plan.set_state("n1", PlannedState::Running);
        assert!(plan.damage("n2").is_none(), "n1 may still be incomplete");
        assert!(plan.settle());
        let settled = plan.add("wait_replicas", json!({}));
        assert!(plan.damage("n2").is_some());
        let wiped = plan.add("wipe", json!({}));
        let needs = &plan.steps()[wiped].needs;
        assert!(needs.contains(&settled), "n1 has to be complete first");
        assert!(!plan.settle(), "n2 is stopped");
    }

    #[test]
    fn strict_plans_stop_only_one_replica_in_memory() {
        let mut plan = ClusterPlan::new(Rng::with_seed(1), 3, 1, None);
        plan.store_in_memory();
        plan.cut("n1");
        assert!(plan.damage("n2").is_none(), "n3 alone has no quorum");
        assert!(plan.damage("n3").is_none(), "n2 has lost its messages");
        assert_eq!(plan.steps().len(), 1);
    }
}
