//! Asks servers whether they have room. An ordinary account cannot read their store limits, but they compare the
//! `max_bytes` of a new stream with them before they reject it for another reason.

use serde_json::json;

use super::placement::{
    NO_SUITABLE_PEERS, NOT_CLUSTERED, Placement, create_and_delete, retry_while_offline,
};
use super::target_account::TargetAccount;
use crate::jetstream::RequestError;

/// JetStream's error number for an invalid stream configuration.
const INVALID_CONFIG: u32 = 10052;
pub(super) const MAX_REPLICAS: u64 = 5;
/// Less than this is not worth a request to a cluster, or a note if a request fails.
pub(super) const NEGLIGIBLE_BYTES: u64 = 1 << 20;

/// Whether every server has room, without creating a stream if there are fewer than five: the request has more
/// replicas than that, and the rejection also says whether a server lacks storage.
pub(super) async fn all_have_room(
    target: &TargetAccount,
    placement: &Placement,
    bytes: u64,
) -> Result<bool, RequestError> {
    if target.connection.is_standalone() {
        return have_room(target, placement, 1, bytes).await;
    }
    let config = placement.probe(MAX_REPLICAS, Some(bytes));
    match create_and_delete(&target.connection, &config).await {
        Ok(()) => Ok(true),
        Err(error) => match error.err_code() {
            Some(NOT_CLUSTERED) => Ok(true),
            Some(NO_SUITABLE_PEERS) => Ok(!error.lacks_storage()),
            // The account may not allow that many replicas.
            Some(_) => Ok(false),
            None => Err(error),
        },
    }
}

/// Whether this number of servers has room. If so, a cluster has an empty stream for a moment.
pub(super) async fn have_room(
    target: &TargetAccount,
    placement: &Placement,
    servers: u64,
    bytes: u64,
) -> Result<bool, RequestError> {
    let connection = &target.connection;
    let is_standalone = connection.is_standalone();
    let mut config = placement.probe(servers, Some(bytes));
    if is_standalone {
        // It validates the configuration after it has checked its storage.
        config["max_age"] = json!(-1);
    }
    let Err(error) = retry_while_offline(|| create_and_delete(connection, &config)).await else {
        return Ok(true);
    };
    // With tiers, the limit of the account may be that of another number of replicas.
    let is_decisive = is_standalone || target.totals.tiers.is_empty();
    match error.err_code() {
        Some(INVALID_CONFIG) if is_standalone => Ok(true),
        Some(NO_SUITABLE_PEERS) if error.lacks_storage() => Ok(false),
        Some(_) if error.lacks_storage() && is_decisive => Ok(false),
        Some(_) | None => Err(error),
    }
}
