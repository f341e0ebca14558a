//! Asks servers whether they have room. An ordinary account cannot read their store limits, but they compare the
//! `max_bytes` of a new stream with them before they reject it for another reason.

use futures_util::FutureExt as _;
use serde_json::{Value, json};

use super::fit::{Answer, Capacity, MAX_REPLICAS, Probe, Probed, Servers};
use crate::backup::plan::placement::{
    NO_SUITABLE_PEERS, NOT_CLUSTERED, Placement, create_and_delete, retry_while_offline,
};
use crate::backup::plan::target_account::TargetAccount;
use lifeboat_client::internal::{RequestError, RestoreTuning};

/// JetStream's error number for an invalid stream configuration.
const INVALID_CONFIG: u32 = 10052;
/// JetStream's error number for the restore of a stream whose name is in use.
const NAME_IN_USE: u32 = 10130;

/// Repeats a calculation until the capacity has all answers that it needs. No probe is sent twice, so that ends.
pub(super) async fn resolve<T>(
    target: &TargetAccount,
    capacity: &mut Capacity,
    calculation: impl Fn(&Capacity) -> Probed<T>,
) -> T {
    // Plans that run at the same time would take each other's room with their probes.
    let mut confirmed = target.confirmed_room.lock().await;
    capacity.confirmed.clone_from(&confirmed);
    loop {
        let probe = match calculation(capacity) {
            Ok(result) => return result,
            Err(probe) => probe,
        };
        let answer = ask(target, &probe).boxed().await;
        capacity.add(probe, answer);
        confirmed.clone_from(&capacity.confirmed);
    }
}

async fn ask(target: &TargetAccount, probe: &Probe) -> Answer {
    let has_room = match probe {
        Probe::Servers(cluster) => {
            let servers = target.servers_in(cluster.as_deref()).await;
            return Answer::Servers(Servers {
                count: Some(servers.len()).filter(|count| *count > 0),
                oldest: servers.iter().map(|server| server.version.clone()).min(),
            });
        }
        Probe::Everywhere { placement, bytes } => all_have_room(target, placement, *bytes).await,
        Probe::OnServers {
            placement,
            servers,
            bytes,
        } => have_room(target, placement, *servers, *bytes).await,
        Probe::Beside { stream, bytes } => return ask_beside(target, stream, *bytes).await,
    };
    match has_room {
        Ok(true) => Answer::Room,
        Ok(false) => Answer::NoRoom,
        Err(error) => Answer::Unknown(error.to_string()),
    }
}

/// Whether every server has room, without creating a stream if there are fewer than five: the request has more
/// replicas than that, and the rejection also says whether a server lacks storage.
async fn all_have_room(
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
async fn have_room(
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

/// Requests the restore of an existing stream with another `max_bytes`. A standalone server checks its storage before it
/// rejects the name. Unlike a new stream, this probe also works if the account has no stream left.
async fn ask_beside(target: &TargetAccount, stream: &str, bytes: u64) -> Answer {
    let deleted = || Answer::Unknown(format!("stream {stream} was just deleted"));
    let Some(existing) = target.stream(stream) else {
        return deleted();
    };
    let mut config = existing.config.clone();
    config["max_bytes"] = Value::from(i64::try_from(bytes).unwrap_or(i64::MAX));

    let (connection, state) = (&target.connection, json!({}));
    let tuning = RestoreTuning::for_connection(connection);
    match connection.restore(stream, &config, &state, tuning).await {
        Ok(mut transfer) => {
            // Without data, the server ends the restore in any case.
            let _aborted = transfer.abort().await;
            deleted()
        }
        Err(error) if error.err_code() == Some(NAME_IN_USE) => Answer::Room,
        Err(error) if error.lacks_storage() => Answer::NoRoom,
        Err(error) => Answer::Unknown(error.to_string()),
    }
}
