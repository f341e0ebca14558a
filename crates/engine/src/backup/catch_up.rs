//! Decides when the followers of a restored stream have its messages, so that its leader can step down.
//!
//! A leader calls its followers current before they have asked for the messages. On nats-server 2.15.1, that request gets no response
//! in about one of ten restores under load, and is repeated after five seconds. A step-down meanwhile leaves the stream without a
//! leader for another five to ten. Only the health check of a follower shows this state, which needs the system account.

use std::time::Duration;

use serde_json::{Value, json};

use lifeboat_client::internal::{Broadcast, Connection, StreamInfo};

const HEALTH: &str = "$SYS.REQ.SERVER.PING.HEALTHZ";
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Asks the servers of an account's streams for their health.
#[derive(Debug, Clone)]
pub struct FollowerHealth {
    pub system: Connection,
    /// The id of the account.
    pub account: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CatchUp {
    Finished,
    Unfinished,
    Unknown,
}

impl CatchUp {
    /// Returns how long the leader has to report every follower as current.
    pub fn patience(self) -> Duration {
        match self {
            Self::Finished => Duration::from_millis(300),
            Self::Unknown => Duration::from_secs(2),
            // A follower gives up after three requests. It can also be unhealthy for another reason, which no wait ends.
            Self::Unfinished => Duration::from_secs(15),
        }
    }
}

impl FollowerHealth {
    pub async fn check(&self, info: &StreamInfo) -> CatchUp {
        let followers = info.followers();
        let body = json!({ "account": self.account, "stream": info.name() });
        let is_healthy = |payload: &[u8]| {
            let response: Value = serde_json::from_slice(payload).ok()?;
            let is_follower = followers.contains(&response["server"]["name"].as_str()?);
            is_follower.then(|| response["data"]["status"] == "ok")
        };
        let is_complete = |responses: &[bool]| responses.len() >= followers.len();
        let request = Broadcast::new(HEALTH, &body, RESPONSE_TIMEOUT);
        let responses = self
            .system
            .gather(request, is_healthy, is_complete)
            .await
            .unwrap_or_default();

        if responses.contains(&false) {
            CatchUp::Unfinished
        } else if is_complete(&responses) {
            CatchUp::Finished
        } else {
            CatchUp::Unknown
        }
    }
}
