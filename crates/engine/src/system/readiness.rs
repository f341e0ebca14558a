//! Waits for a cluster that has just started.

use std::time::Duration;

use lifeboat_wait::{Probe, until};

use super::jwts::refusal;
use super::roster::HEALTH_WITHIN;
use crate::backup::Result;
use crate::survey::{Health, RollCall, SystemConnection};

/// How long a cluster that has just started may take to elect its meta leader.
const ELECTION_WITHIN: Duration = Duration::from_secs(40);

/// Waits until the servers know which streams they should have.
pub(super) async fn wait_ready(system: &SystemConnection) -> Result<(RollCall, Health)> {
    let connection = &system.connection;
    let elected = until(ELECTION_WITHIN, || async {
        match RollCall::take(
            connection,
            Some(&system.roll_call),
            connection.request_timeout(),
        )
        .await
        {
            Ok(call) if call.is_led() => {
                match Health::check(connection, &call, HEALTH_WITHIN).await {
                    health if health.is_complete() => Probe::Ready((call, health)),
                    health => {
                        Probe::Pending(health.unanswered.into_iter().next().unwrap_or_else(|| {
                            "a server is not up to date with the meta group".into()
                        }))
                    }
                }
            }
            Ok(_) => Probe::Pending(String::from("the cluster has no meta leader")),
            Err(error) => Probe::Pending(error.to_string()),
        }
    });
    elected
        .await
        .map_err(|reason| refusal(format!("{reason}; run `lifeboat triage`")))
}
