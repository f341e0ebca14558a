//! Reads the cluster that a drill leaves, and saves the last responses of its monitoring endpoints.

use std::cell::RefCell;
use std::time::Duration;

use futures_util::future::join_all;
use lifeboat_harness::Node;
use lifeboat_wait::{Probe, until};
use serde_json::{Value, json};

use super::account_read::record;
use super::final_read::{SettledStream, patience};
use crate::environment::{DrillContext, JSZ, read_cluster_state};
use crate::history::{AccountFact, ClusterState};

/// The time after a stream that did not settle, for which the drill has waited already.
const AFTER_WAITING: Duration = Duration::from_secs(5);
const ENDPOINTS: [(&str, &str); 3] = [
    ("jsz", JSZ),
    ("raftz", "/raftz"),
    ("healthz", "/healthz?details=true"),
];

/// Waits until the servers are healthy and have all replicas, and records their last state.
pub(super) async fn read_cluster(
    context: &DrillContext<'_>,
    streams: &[SettledStream],
    allows_unhealthy: bool,
) {
    if !context.intent.lock().is_finished() {
        return;
    }
    let has_waited = streams
        .iter()
        .any(|stream| !stream.is_settled && !stream.is_missing);
    let within = if has_waited {
        AFTER_WAITING
    } else {
        patience(context)
    };

    let last = RefCell::new(None);
    let _sound = until(within, || async {
        let state = read_cluster_state(context.cluster()).await;
        let is_final = allows_unhealthy || is_sound(&state);
        last.replace(Some(state));
        if is_final {
            Probe::Ready(())
        } else {
            Probe::Pending(String::new())
        }
    })
    .await;

    let state = match last.take() {
        Some(state) => state,
        None => read_cluster_state(context.cluster()).await,
    };
    if !allows_unhealthy && !state.disagreements().is_empty() {
        record(context, AccountFact::AgreementTimedOut);
    }
    record(context, AccountFact::FinalCluster(Box::new(state)));
}

fn is_sound(state: &ClusterState) -> bool {
    let is_healthy = state.unhealthy.is_empty() || !state.has_every_quorum();
    is_healthy
        && state.silent.is_empty()
        && state.missing_replicas().is_empty()
        && state.disagreements().is_empty()
}

pub(super) async fn save_monitoring(context: &DrillContext<'_>) {
    let nodes = context.cluster().running();
    join_all(nodes.iter().map(|node| save_endpoints(context, node))).await;
}

async fn save_endpoints(context: &DrillContext<'_>, node: &Node<'_>) {
    for (name, endpoint) in ENDPOINTS {
        let response = async { node.monitor()?.get::<Value>(endpoint).await }.await;
        let response = response.unwrap_or_else(|error| json!({ "error": error.to_string() }));
        if let Err(error) = context
            .artifacts
            .write_monitoring(node.name(), name, &response)
        {
            return context.note(error.to_string());
        }
    }
}
