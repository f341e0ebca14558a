//! Leaders that step down: of the meta group, and of streams.

use std::time::Duration;

use serde_json::json;

use crate::api_client::ApiClient;
use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::wait::{Probe, TimedOut, until};

/// How long it may take until another node leads.
const STEP_DOWN_TIMEOUT: Duration = Duration::from_secs(60);
/// How long an election may take.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// The status of a response during an election.
const UNAVAILABLE: u16 = 503;

impl Cluster {
    /// Asks the meta leader to step down until another node is elected. Returns the name of the new leader.
    ///
    /// # Errors
    /// [`Error::Rejected`] with the reason of the server; [`Error::Timeout`] if no other node is elected.
    pub async fn step_down_meta(&self) -> Result<String> {
        let subject = "$JS.API.META.LEADER.STEPDOWN";
        let leader = || async { Ok(self.meta_leader().await) };
        self.replace_leader(&self.system, subject, leader).await
    }

    /// Asks the leader of a stream to step down until another node is elected. Returns the name of the new leader.
    /// This is not possible for streams with a single replica.
    ///
    /// # Errors
    /// [`Error::Rejected`] with the reason of the server; [`Error::Timeout`] if no other node is elected.
    pub async fn step_down_stream(&self, stream: &str) -> Result<String> {
        let subject = format!("$JS.API.STREAM.LEADER.STEPDOWN.{stream}");
        let leader = || async { Ok(self.stream_members(stream).await?.leader) };
        self.replace_leader(self.client_of(stream), &subject, leader)
            .await
    }

    async fn replace_leader<F>(
        &self,
        client: &ApiClient,
        subject: &str,
        leader: impl Fn() -> F,
    ) -> Result<String>
    where
        F: Future<Output = Result<Option<String>>>,
    {
        let timed_out = |timed_out| Error::timed_out(format!("a leader ({subject})"), timed_out);
        let before = other_leader(&leader, None, STEP_DOWN_TIMEOUT).await;
        let before = before.map_err(timed_out)??;
        let replaced = until(STEP_DOWN_TIMEOUT, || async {
            let servers = self.topology.reachable_addresses();
            match client.command(&servers, subject, &json!({})).await {
                Err(error) if is_final(&error) => return Probe::Ready(Err(error)),
                // Without a response, the leader may have stepped down nevertheless.
                Ok(()) | Err(_) => {}
            }
            match other_leader(&leader, Some(&before), ELECTION_TIMEOUT).await {
                Ok(leader) => Probe::Ready(leader),
                // The same node can win the election again.
                Err(timed_out) => Probe::Pending(timed_out.last_seen),
            }
        });
        replaced.await.map_err(timed_out)?
    }
}

/// Waits for a leader other than `before`.
async fn other_leader<F>(
    leader: &impl Fn() -> F,
    before: Option<&str>,
    within: Duration,
) -> Result<Result<String>, TimedOut>
where
    F: Future<Output = Result<Option<String>>>,
{
    until(within, || async {
        match leader().await {
            Err(error) if is_final(&error) => Probe::Ready(Err(error)),
            Err(error) => Probe::Pending(error.to_string()),
            Ok(Some(leader)) if Some(&*leader) != before => Probe::Ready(Ok(leader)),
            Ok(leader) => Probe::Pending(format!("leader {leader:?}")),
        }
    })
    .await
}

/// Whether the server rejected a request for good, and not only during an election.
fn is_final(error: &Error) -> bool {
    matches!(error, Error::Rejected { code, .. } if *code != UNAVAILABLE)
}
