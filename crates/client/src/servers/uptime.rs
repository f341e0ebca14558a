//! Finds out whether a new creation time shows that a consumer was created again.
//!
//! After a restart, an update and another restart, a server outside a cluster dates a consumer at the first of these restarts
//! (measured on 2.10.26; 2.15.1 keeps the time). So only a time after the server's last start is evidence.

use serde_json::{Value, json};

use super::account_loading::ACCOUNT_CONNECTIONS;
use crate::streams::stream::StreamInfo;
use crate::streams::tenure::DATES_RESTORES_SINCE;
use crate::transport::connection::Connection;
use crate::transport::gather::Broadcast;
use lifeboat_model::internal::parse_time_ns;

/// The value of `state` that selects open and closed connections.
const ALL_CONNECTIONS: u8 = 2;

/// Which creation times of a stream's consumers are true.
#[derive(Debug, Clone, Copy)]
pub enum CreationTimes {
    All,
    After { start_ns: i64 },
    Unknown,
}

impl CreationTimes {
    pub fn after(start_ns: Option<i64>) -> Self {
        start_ns.map_or(Self::Unknown, |start_ns| Self::After { start_ns })
    }

    pub fn include(self, created_ns: i64) -> bool {
        match self {
            Self::All => true,
            Self::After { start_ns } => start_ns < created_ns,
            Self::Unknown => false,
        }
    }
}

impl StreamInfo {
    /// A server outside a cluster can report itself as the leader, but names no cluster.
    pub fn may_move_creation_times(&self) -> bool {
        let cluster = self.cluster.as_ref().and_then(|group| group.name.as_ref());
        cluster.is_none_or(String::is_empty) && self.reported_version() < Some(DATES_RESTORES_SINCE)
    }
}

impl Connection {
    pub async fn true_creation_times(&self, stream: &StreamInfo) -> CreationTimes {
        if stream.may_move_creation_times() {
            CreationTimes::after(self.oldest_connection_ns().await)
        } else {
            CreationTimes::All
        }
    }

    /// A server lists only the connections since its start, and the client that has created a consumer is among them.
    async fn oldest_connection_ns(&self) -> Option<i64> {
        if !self.is_direct() {
            return None;
        }
        let server = self.client().server_info().server_id;
        let body = json!({ "state": ALL_CONNECTIONS, "limit": 1 });
        let oldest = |payload: &[u8]| {
            let response: Value = serde_json::from_slice(payload).ok()?;
            let start = response["data"]["connections"][0]["start"].as_str();
            (response["server"]["id"] == server).then(|| parse_time_ns(start?))
        };
        let broadcast = Broadcast::new(ACCOUNT_CONNECTIONS, &body, self.request_timeout());
        let starts = self.gather(broadcast, oldest, |starts| !starts.is_empty());
        starts.await.ok()?.pop()?
    }
}
