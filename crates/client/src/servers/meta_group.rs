//! Asks for the members of the meta group, through the system account. Only its leader knows which of them respond.

use std::collections::BTreeSet;

use futures_util::StreamExt as _;
use serde::Deserialize;
use serde_json::{Value, json};

use super::system::SERVER_PING_JSZ;
use crate::error::{RequestError, Result};
use crate::streams::stream::PeerInfo;
use crate::transport::connection::Connection;

/// A meta group, as its leader reports it.
#[derive(Debug, Deserialize)]
pub struct MetaGroup {
    leader: String,
    #[serde(default, rename = "replicas")]
    pub followers: Vec<PeerInfo>,
    /// The number of members from which it computes its quorum.
    #[serde(rename = "cluster_size")]
    pub size: usize,
}

impl Connection {
    /// Returns the meta group to which one of these servers belongs, or nothing if that has no cluster. Other domains can share
    /// the system account.
    pub async fn meta_group(&self, servers: &BTreeSet<String>) -> Result<Option<MetaGroup>> {
        let mut responses = self.request_many(SERVER_PING_JSZ, &json!({})).await?;
        let search = async {
            loop {
                let response = serde_json::from_slice(&responses.next().await?.payload);
                let response: Value = response.unwrap_or_default();
                let sender = response["server"]["name"].as_str().unwrap_or_default();
                let group = &response["data"]["meta_cluster"];
                if group.is_null()
                    && response["data"]["config"].is_object()
                    && servers.contains(sender)
                {
                    return Some(None);
                }
                if let Ok(group) = MetaGroup::deserialize(group)
                    && group.leader == sender
                    && (servers.contains(sender)
                        || group
                            .followers
                            .iter()
                            .any(|one| servers.contains(&one.name)))
                {
                    return Some(Some(group));
                }
            }
        };
        let within = self.request_timeout();
        let found = tokio::time::timeout(within, search).await.ok().flatten();
        found.ok_or_else(|| RequestError::timed_out(SERVER_PING_JSZ, within))
    }
}
