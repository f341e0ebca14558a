//! Waits for a cluster that has just started.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::try_join_all;
use lifeboat_wait::{Probe, until};
use serde_json::json;

use super::jwts::refusal;
use super::roster::HEALTH_WITHIN;
use crate::backup::{BackupError, Result};
use crate::survey::{Health, RollCall, SystemConnection};
use lifeboat_client::internal::ACCOUNT_LOAD_TIMEOUT;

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

/// Makes every server load the accounts before their first JetStream request. A server that loads an account while it creates
/// the first stream can delete the files of that stream.
pub(super) async fn load_accounts(system: &SystemConnection, ids: &BTreeSet<String>) -> Result<()> {
    let load_on = |server: String| async move {
        for id in ids {
            let body = json!({ "acc": id, "limit": 1 });
            let request =
                system
                    .connection
                    .ask_server(&server, "CONNZ", &body, ACCOUNT_LOAD_TIMEOUT);
            request
                .await
                .map_err(BackupError::request(format!("loading account {id}")))?;
        }
        Ok(())
    };
    let servers = system.roll_call.servers.values();
    let loadings: Vec<_> = servers.map(|server| load_on(server.id.clone())).collect();
    try_join_all(loadings).await.map(drop)
}
