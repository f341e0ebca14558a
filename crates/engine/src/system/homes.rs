//! Returns streams to their clusters. With gateways, servers create a stream without a placement in the cluster of the client,
//! so a mirror could end up in the region of its upstream.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use crate::backup::AccountPlan;
use crate::survey::{Placement, RollCall, Survey};
use lifeboat_archive::internal::offline::AccountEntry;
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::NameFilter;
use lifeboat_model::internal::finding::topics;

fn has_gateways(call: &RollCall) -> bool {
    call.origin().clusters.len() > 1
}

fn is_unplaced(config: &Map<String, Value>) -> bool {
    config.get("placement").is_none_or(Value::is_null)
}

/// Returns the cluster of each selected stream that has no placement.
pub(super) fn find_homes(
    survey: &Survey,
    id: &str,
    names: &NameFilter,
) -> BTreeMap<String, String> {
    if !has_gateways(&survey.roll_call) {
        return BTreeMap::new();
    }
    let unplaced = survey
        .streams_of(id)
        .filter(|one| names.matches(one.info.name()) && one.config().is_some_and(is_unplaced));
    unplaced
        .filter_map(|one| Some((one.info.name().to_owned(), Placement::of(one).cluster?)))
        .collect()
}

/// Plans each stream for its earlier cluster if that has servers for it, and names the others.
pub(super) fn plan_homes(
    connection: &Connection,
    entry: &AccountEntry,
    call: &RollCall,
    plan: &mut AccountPlan,
) {
    let own = connection.cluster_name().unwrap_or_default();
    let mut moved = Vec::new();
    for (_, stream) in plan.restored_mut() {
        let home = entry.clusters.get(&stream.stream);
        if !is_unplaced(&stream.config) || home.map_or(!has_gateways(call), |home| *home == own) {
            continue;
        }
        let mut placement = Placement::new(&Value::Object(stream.config.clone()), stream.bytes);
        placement.cluster = home.cloned();
        let has_servers =
            placement.spares(call, &BTreeSet::new(), None).len() >= placement.replicas;
        stream.cluster = placement.cluster.filter(|_| has_servers);
        if stream.cluster.is_none() {
            let earlier = home.map_or("an unknown cluster", String::as_str);
            moved.push(format!("{} (from {earlier})", stream.stream));
        }
    }
    if !moved.is_empty() {
        plan.findings.add(topics::ADAPTED_SETTINGS, format!(
            "these streams have no placement and can't return to their clusters, so they are restored in that of the login: {}; set `placement` to move them",
            moved.join(", ")
        ));
    }
}
