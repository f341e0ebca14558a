//! Which disks lack acknowledged messages. In strict mode, a majority of the replicas always has all of them.
//!
//! A disk is therefore damaged only after the other nodes have acknowledged more messages. Before that, it may hold the
//! second copy of a message, and a loss would be no defect.

use serde_json::json;

use super::{ClusterPlan, PlannedState, is_connected};

impl ClusterPlan {
    /// Records that messages are acknowledged. If one replica is stopped, both others then hold all messages.
    pub fn acknowledge(&mut self) {
        let step = self.steps.len();
        let connected = self.nodes.iter().filter(|node| is_connected(node)).count();
        if connected + 1 < self.nodes.len() {
            return;
        }
        for node in &mut self.nodes {
            if node.state == PlannedState::Stopped {
                node.behind_since.get_or_insert(step);
            }
        }
    }

    /// Whether another disk can be damaged, in strict mode only one until the stream is complete again.
    fn can_damage(&self, name: &str) -> bool {
        let others = self.nodes.iter().filter(|node| node.name != name);
        let damaged = others.filter(|node| node.is_damaged).count();
        let is_reduced = self.is_strict() && self.replicas < self.full_replicas;
        damaged < self.max_damaged && !is_reduced
    }

    /// Damages the disk of a node, after it was killed. Adds the steps that are missing for that. Returns `None` if it is
    /// not possible.
    ///
    /// In strict mode, only one disk can be damaged until the stream is complete again, and only after the other nodes
    /// have acknowledged more messages: before, the disk may hold the second copy of an acknowledged message.
    pub fn damage(&mut self, name: &str) -> Option<()> {
        self.damage_after("kill", name)
    }

    /// Like [`Self::damage`], for a running node that stops cleanly, and so writes its Raft snapshots.
    pub fn damage_after_stop(&mut self, name: &str) -> Option<()> {
        if self.node(name)?.state != PlannedState::Running {
            return None;
        }
        self.damage_after("stop", name)
    }

    /// Adds enough deliveries for the consumers to write Raft snapshots. A clean stop writes none for them.
    pub fn fill_raft_logs(&mut self) -> Option<()> {
        self.require_quorum()?;
        self.acknowledge();
        let messages = json!({ "stream": Self::STREAM, "messages": 2500 });
        let filled = self.add("publish", messages);
        self.need(filled);
        Some(())
    }

    /// Whether the stream and its consumers are replicated.
    pub fn has_raft_groups(&self) -> bool {
        self.replicas > 1
    }

    fn damage_after(&mut self, step: &'static str, name: &str) -> Option<()> {
        let is_strict = self.is_strict();
        if !self.can_damage(name) {
            return None;
        }
        if self.node(name)?.state != PlannedState::Stopped {
            self.expect(name, &[PlannedState::Running, PlannedState::Paused]);
            self.set_state(name, PlannedState::Stopped);
            let is_in_memory = self.is_in_memory;
            self.node(name)?.is_damaged |= is_in_memory;
            // The kill already destroys a replica in memory.
            self.needs.extend(self.settled.filter(|_| is_in_memory));
            self.add(step, json!({ "node": name }));
        }
        if is_strict && self.node(name)?.behind_since.is_none() {
            self.require_quorum()?;
            self.acknowledge();
            let messages = json!({ "stream": Self::STREAM, "messages": 100 });
            self.add("publish", messages);
        }
        let node = self.node(name)?;
        if is_strict && node.behind_since.is_none() {
            return None;
        }
        node.is_damaged = true;
        let needs = [node.since, node.behind_since, self.settled];
        self.needs.extend(needs.into_iter().flatten());
        self.expect(name, &[PlannedState::Stopped]);
        Some(())
    }

    /// Adds a step that keeps a node from writing to its disk, while messages are published. The next step has to end it.
    /// Returns the name of the node.
    pub fn break_disk(&mut self, step: &str) -> Option<String> {
        self.require_durable()?;
        let name = self.pick_reachable()?;
        // Its server stops storing messages, so the others need a quorum.
        self.node(&name)?.is_cut = true;
        let has_quorum = self.require_quorum().is_some();
        self.node(&name)?.is_cut = false;
        if !has_quorum || !self.can_damage(&name) {
            return None;
        }
        self.needs.extend(self.settled);
        let broken = self.add(step, json!({ "node": name }));
        if step == "slow_disk" {
            // A leader with a stalled disk can stay the leader, so that a publish would only time out.
            self.add("run", json!("6s"));
        } else {
            let messages = json!({ "stream": Self::STREAM, "messages": 500 });
            self.add("publish", messages);
        }
        self.need_each_other(broken);
        self.node(&name)?.is_damaged = true;
        Some(name)
    }

    /// Returns a random node with a replica, and whether another node can replace it. In strict mode, the stream has to be
    /// complete.
    pub fn replace_replica(&mut self) -> Option<(String, bool)> {
        self.require_quorum()?;
        let mut nodes = self.nodes.iter();
        let is_complete = nodes.all(|node| is_connected(node) && !node.is_damaged);
        let has_spare = self.nodes.len() > self.full_replicas;
        if self.replicas != self.full_replicas
            || (self.is_strict() && !is_complete)
            || (has_spare && self.has_r1_consumer)
        {
            return None;
        }
        if self.is_strict() {
            self.expect_connected(&self.members());
            self.needs.extend(self.settled);
        }
        let node = self.random.usize(..self.full_replicas);
        let node = self.nodes.get_mut(node)?;
        node.is_damaged = has_spare;
        Some((node.name.clone(), has_spare))
    }

    /// The names of the nodes that belong to the cluster.
    fn members(&self) -> Vec<String> {
        let nodes = self.nodes.iter();
        let members = nodes.filter(|node| node.state != PlannedState::Removed);
        members.map(|node| node.name.clone()).collect()
    }

    /// Records that the stream has complete replicas again. Returns false if it can't have them.
    pub fn settle(&mut self) -> bool {
        let members = self.members();
        let connected = self.nodes.iter().filter(|node| is_connected(node)).count();
        let is_possible = self.replicas == self.full_replicas
            && self.transfer.is_none()
            && connected == members.len()
            && members.len() >= self.full_replicas;
        if is_possible {
            self.expect_connected(&members);
            for node in &mut self.nodes {
                if std::mem::take(&mut node.is_damaged) {
                    self.settled = Some(self.steps.len());
                }
            }
        }
        is_possible
    }

    /// Returns `None` unless every replica is complete, as far as that matters in this mode.
    fn require_intact(&mut self) -> Option<()> {
        self.require_quorum()?;
        self.needs.extend(self.settled);
        let is_intact = self.nodes.iter().all(|node| !node.is_damaged);
        (is_intact || !self.is_strict()).then_some(())
    }

    fn damage_all(&mut self) {
        self.nodes
            .iter_mut()
            .for_each(|node| node.is_damaged = true);
    }

    /// Records that all replicas are replaced by new ones.
    pub(crate) fn renew_replicas(&mut self) -> Option<()> {
        self.require_intact()?;
        self.damage_all();
        Some(())
    }

    /// Changes the number of replicas, if that is possible. Returns the new number.
    pub fn scale(&mut self) -> Option<usize> {
        // With one replica, a damaged disk loses messages. The next one has to be complete first.
        self.require_peers()?;
        self.require_intact()?;
        self.replicas = if self.replicas == 1 {
            self.full_replicas
        } else {
            1
        };
        if self.replicas == 1 {
            for node in &mut self.nodes {
                node.behind_since = None;
            }
        } else {
            // The new replicas are empty.
            self.damage_all();
        }
        Some(self.replicas)
    }
}
