//! Identifies the time for which one process leads one stream without a break.
//!
//! Within such a tenure no removed message returns. That takes a crash, a replica with other content, or a restore. Only
//! there can counts replace a list of gaps.

use std::time::UNIX_EPOCH;

use semver::Version;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::stream::StreamInfo;
use crate::error::{RequestError, Result};
use crate::transport::connection::Connection;
use lifeboat_archive::internal::offline::sha256;

/// Older servers can give a restored stream the creation time of its backup, and an updated one that of a restart.
pub const DATES_RESTORES_SINCE: Version = Version::new(2, 15, 0);

impl Connection {
    /// Returns a text that changes with each tenure, if the servers tell enough.
    pub(crate) async fn tenure(&self, stream: &str) -> Result<Option<String>> {
        let response: Value = self.ask_leader(stream, &json!({}), 0).await?;
        let info = StreamInfo::deserialize(&response).map_err(RequestError::unreadable(stream))?;
        let group = &response["cluster"];
        let mut parts = vec![json!([info.created, info.leader(), group["raft_group"]])];
        if group["leader_since"].is_string() {
            parts.push(group["leader_since"].clone());
        } else {
            let Some(server) = self.leader_id(&info).await else {
                return Ok(None);
            };
            parts.push(server.into());
            if info.reported_version() < Some(DATES_RESTORES_SINCE) {
                // Only a round that meets a restore notices it, so the tenure ends with the connection, and with the hour.
                let own = self.client().server_info();
                let hour = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() / 3600;
                parts.push(json!([own.server_id, own.client_id, hour]));
            }
        }
        Ok(Some(sha256(json!(parts).to_string().as_bytes())))
    }
}
