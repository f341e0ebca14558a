//! Reads the state of a stream from its leader. Without a leader any replica responds, and a former leader responds until it
//! learns of the next one. Both can lack messages, so a decision must not rest on their responses.

use std::time::Instant;

use lifeboat_wait::pause_for;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::stream::{ClusterInfo, StreamInfo};
use crate::error::{RequestError, Result};
use crate::transport::calls::RETRY_PAUSE;
use crate::transport::connection::Connection;
use lifeboat_model::internal::parse_time_ns;

/// The part of a response that shows who sent it.
#[derive(Deserialize)]
struct Sender {
    cluster: Option<ClusterInfo>,
    state: State,
}

#[derive(Deserialize)]
struct State {
    last_seq: u64,
}

impl ClusterInfo {
    /// Whether the leader sent it. A server lists the other members, so a follower lists the leader that it knows.
    pub(crate) fn is_from_leader(&self) -> bool {
        (self.leader()).is_some_and(|leader| self.replicas.iter().all(|one| one.name != leader))
    }
}

impl Connection {
    /// Like [`Connection::stream_info`]. It waits for an election.
    pub async fn leader_info(&self, stream: &str) -> Result<StreamInfo> {
        self.ask_leader(stream, &json!({}), 0).await
    }

    /// Returns the time of the newest message that a stream has or had.
    pub async fn last_time_ns(&self, stream: &str) -> Result<Option<i64>> {
        let info: Value = self.ask_leader(stream, &json!({}), 0).await?;
        Ok(info["state"]["last_ts"].as_str().and_then(parse_time_ns))
    }

    /// Repeats `STREAM.INFO` until the leader responds. The stream is known to have reached the sequence `reached`.
    pub async fn ask_leader<T: DeserializeOwned>(
        &self,
        stream: &str,
        body: &Value,
        reached: u64,
    ) -> Result<T> {
        let call = format!("STREAM.INFO.{stream}");
        let (subject, deadline) = (
            self.api_subject(&call),
            Instant::now() + self.retry_within(),
        );
        // Without a body, the response lists nothing.
        let within = match self.is_continuous() && *body == json!({}) {
            true => self.request_timeout(),
            false => self.list_timeout(),
        };
        loop {
            let response: Value = self.read_until(&call, body, within, deadline).await?;
            let Sender { cluster, state } =
                Sender::deserialize(&response).map_err(RequestError::unreadable(&subject))?;
            let reason = match cluster {
                Some(group) if !group.is_from_leader() => String::from("the stream has no leader"),
                // A stream with one replica has no former leader.
                Some(group) if state.last_seq < reached && !group.replicas.is_empty() => format!(
                    "the stream had reached sequence {reached}, but its leader reports {}",
                    state.last_seq
                ),
                Some(_) | None => {
                    return T::deserialize(response).map_err(RequestError::unreadable(&subject));
                }
            };
            if Instant::now() >= deadline {
                return Err(RequestError::timed_out(
                    &format!("{subject} ({reason})"),
                    self.retry_within(),
                ));
            }
            pause_for(RETRY_PAUSE).await;
        }
    }
}
