//! The state of a cluster as its nodes report it: which servers run, which of them lead, and what each replica
//! stores.

use serde::{Deserialize, Serialize};

/// The state of a cluster at one moment. The reports of nodes date a recovery and can show a loss, but never prove that a message is stored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observation {
    /// The nodes, in the order in which they were added.
    pub nodes: Vec<NodeObservation>,
    /// The streams of the drill, in the order of the scenario.
    pub streams: Vec<StreamObservation>,
}

/// The state of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeObservation {
    /// Name of the node.
    pub node: String,
    /// State of its server.
    pub state: NodeStatus,
    /// Whether the node reports that it leads the meta group.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leads_meta: bool,
}

/// The state of a node's server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeStatus {
    /// The server runs and responds.
    Running,
    /// The server runs but did not respond in time.
    Unresponsive,
    /// The server is suspended.
    Paused,
    /// The server has exited.
    Stopped,
}

/// The state of a stream's replicas.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamObservation {
    /// Name of the stream.
    pub stream: String,
    /// The replicas on nodes that responded, in the order of the nodes.
    pub replicas: Vec<ReplicaObservation>,
}

/// The state of a replica, as its node reports it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaObservation {
    /// Name of the node.
    pub node: String,
    /// Whether the node reports that it leads the stream. During a partition, two nodes can do so.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leads: bool,
    /// Number of messages.
    pub messages: u64,
    /// First sequence.
    pub first_sequence: u64,
    /// Last sequence.
    pub last_sequence: u64,
}

/// The throughput and the counters of the workload at one moment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct WorkloadStatus {
    /// Acknowledged publishes per second, averaged over the last seconds.
    pub acknowledged_per_second: f64,
    /// Deliveries to consumers per second, averaged over the last seconds.
    pub delivered_per_second: f64,
    /// Number of acknowledged publishes.
    pub acknowledged: u64,
    /// Number of rejected publishes.
    pub rejected: u64,
    /// Number of publishes without a response.
    pub unknown: u64,
    /// Number of deliveries to consumers.
    pub delivered: u64,
}

impl Observation {
    /// Returns the leader of the meta group, unless no node or several nodes report to be it.
    pub fn meta_leader(&self) -> Option<&str> {
        let mut leaders = self.nodes.iter().filter(|node| node.leads_meta);
        let first = leaders.next()?;
        leaders.next().is_none().then_some(first.node.as_str())
    }

    /// Returns the state of a stream.
    pub fn stream(&self, name: &str) -> Option<&StreamObservation> {
        self.streams.iter().find(|stream| stream.stream == name)
    }
}

impl StreamObservation {
    /// Returns the leader, unless no replica or several replicas report to be it.
    pub fn leader(&self) -> Option<&ReplicaObservation> {
        let mut leaders = self.replicas.iter().filter(|replica| replica.leads);
        let first = leaders.next()?;
        leaders.next().is_none().then_some(first)
    }

    /// Returns by how many sequences a replica is behind the most advanced one.
    pub fn lag_of(&self, replica: &ReplicaObservation) -> u64 {
        let sequences = self.replicas.iter().map(|replica| replica.last_sequence);
        let newest = sequences.max().unwrap_or(0);
        newest.saturating_sub(replica.last_sequence)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replica(node: &str, leads: bool, last_sequence: u64) -> ReplicaObservation {
        ReplicaObservation {
            node: node.to_owned(),
            leads,
            messages: last_sequence,
            first_sequence: 1,
            last_sequence,
        }
    }

    #[test]
    fn a_stream_with_two_reported_leaders_has_no_leader() {
        let mut stream = StreamObservation {
            stream: String::from("S"),
            replicas: vec![replica("n1", true, 10), replica("n2", false, 7)],
        };
        assert_eq!(
            stream.leader().map(|leader| leader.node.as_str()),
            Some("n1")
        );
        assert_eq!(stream.lag_of(&stream.replicas[1]), 3);
        stream.replicas[1].leads = true;
        assert_eq!(stream.leader(), None);
    }
}
