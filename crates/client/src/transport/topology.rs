//! Finds out whether the connected server is standalone or clustered.
//!
//! The `cluster` of a greeting proves nothing: a standalone leaf node has its `server_name` there, and any server can have a
//! `cluster` block with only a name. But only a standalone server reads the body of `STREAM.INFO` before it looks for the
//! stream (`jetstream_api.go`, measured on 2.10.26 and 2.15.1). So an invalid request for an unknown stream shows the difference.

use std::time::Duration;

use super::cache::Topology;
use super::connection::Connection;
use super::permissions::draw_subject;

/// JetStream's error number for a request that is not JSON.
const INVALID_JSON: u32 = 10025;

impl Connection {
    /// Whether the connected server is known to store all streams.
    pub fn is_standalone(&self) -> bool {
        self.topology() == Some(Topology::Standalone)
    }

    /// Whether the connected server is known to be part of a cluster. Clusters count their streams under a lock.
    pub fn survives_parallel_restores(&self) -> bool {
        self.topology() == Some(Topology::Clustered)
    }

    /// Whether the greeting looks like that of a standalone leaf node.
    pub(crate) fn is_named_like_its_cluster(&self) -> bool {
        self.cluster_name() == Some(self.client().server_info().server_name)
    }

    /// Asks the server, unless its topology is known. Without a clear response, the topology stays unknown.
    pub async fn learn_topology(&self, within: Duration) {
        if !self.is_direct() || self.topology().is_some() {
            return;
        }
        let server = self.client().server_info().server_name;
        let subject = self.api_subject(&draw_subject("STREAM.INFO.lifeboat-*"));
        let topology = match self.send_probe(&subject, within).await {
            Err(error) if error.err_code() == Some(INVALID_JSON) => Topology::Standalone,
            Err(error) if error.is_stream_not_found() => Topology::Clustered,
            Ok(()) | Err(_) => return,
        };
        *self.cache().topology.lock() = Some((server, topology));
    }

    /// Returns nothing if it is unknown, or if another server handles the API calls.
    fn topology(&self) -> Option<Topology> {
        if !self.is_direct() {
            return None;
        }
        let greeting = self.client().server_info();
        if self.cluster_name().is_none() {
            return Some(Topology::Standalone);
        }
        // Only a server with routes announces addresses.
        if !greeting.connect_urls.is_empty() {
            return Some(Topology::Clustered);
        }
        let (server, topology) = self.cache().topology.lock().clone()?;
        (server == greeting.server_name).then_some(topology)
    }
}
