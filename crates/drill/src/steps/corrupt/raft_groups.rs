//! Finds the names of the Raft groups of a stream and its consumers.
//!
//! The names are random, and only the meta group records them. So the running nodes are asked.

use std::collections::BTreeSet;

use lifeboat_harness::Cluster;
use serde::Deserialize;

const ENDPOINT: &str = "/jsz?accounts=true&streams=true&consumers=true&raft=true";

#[derive(Debug, Default)]
pub(super) struct RaftGroups {
    pub(super) of_stream: BTreeSet<String>,
    pub(super) of_consumers: BTreeSet<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Report {
    account_details: Vec<AccountReport>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct AccountReport {
    stream_detail: Vec<StreamReport>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct StreamReport {
    name: String,
    stream_raft_group: Option<String>,
    consumer_raft_groups: Vec<ConsumerReport>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ConsumerReport {
    raft_group: Option<String>,
}

impl RaftGroups {
    /// Leaves out the nodes that do not respond. The names of streams are unique in a scenario.
    pub(super) async fn find(cluster: &Cluster, stream: &str) -> Self {
        let mut groups = Self::default();
        for node in cluster.running() {
            if let Ok(monitor) = node.monitor()
                && let Ok(report) = monitor.get::<Report>(ENDPOINT).await
            {
                groups.add(report, stream);
            }
        }
        groups
    }

    fn add(&mut self, report: Report, stream: &str) {
        let accounts = report.account_details.into_iter();
        let streams = accounts.flat_map(|account| account.stream_detail);
        for replica in streams.filter(|replica| replica.name == stream) {
            self.of_stream.extend(replica.stream_raft_group);
            let consumers = replica.consumer_raft_groups.into_iter();
            self.of_consumers
                .extend(consumers.filter_map(|consumer| consumer.raft_group));
        }
    }
}
