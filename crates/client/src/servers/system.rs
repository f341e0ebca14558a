//! Requests to all servers through the system account: their configurations and the state of their replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::error::{RequestError, Result};
use crate::setup::settings::ConnectSettings;
use crate::transport::cache::UserInfo;
use crate::transport::connection::Connection;
use crate::transport::gather::Broadcast;
use crate::transport::response::decode;
use lifeboat_model::internal::parse_time_ns;

/// Returns the account of a connection as `{"data":{"account":…}}`.
const USER_INFO: &str = "$SYS.REQ.USER.INFO";
/// Every server responds with its JetStream configuration and state.
pub const SERVER_PING_JSZ: &str = "$SYS.REQ.SERVER.PING.JSZ";

/// The configuration and replicas of a server, as it reports them.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ServerReport {
    /// The server name.
    pub name: String,
    /// The longest time until acknowledged messages are on disk. `None` if the server syncs them first.
    pub sync_delay: Option<Duration>,
    /// The server's replicas of the account's streams, by name of the stream.
    pub replicas: BTreeMap<String, ReplicaState>,
}

/// A report, with the time of each replica's first message.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct DatedReport {
    pub server: ServerReport,
    pub first_times_ns: BTreeMap<String, i64>,
}

/// The state of one replica of a stream.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, serde::Serialize)]
#[serde(default)]
pub struct ReplicaState {
    /// The number of messages.
    pub messages: u64,
    /// The size of the messages in the store, in bytes.
    pub bytes: u64,
    /// The first sequence.
    pub first_seq: u64,
    /// The last sequence.
    pub last_seq: u64,
    /// The number of sequences between the first and the last that have no message.
    pub num_deleted: u64,
}

impl Connection {
    /// Returns the name of the connected server if that server handles the API calls. Returns `None` if they go
    /// to another domain or to an imported API.
    pub fn connected_server(&self) -> Option<String> {
        let server = self.client().server_info();
        let is_local = server.jetstream && self.api_subject("INFO") == "$JS.API.INFO";
        is_local.then_some(server.server_name)
    }

    /// Returns the name of the account that the connection belongs to.
    ///
    /// # Errors
    /// [`RequestError`] when the server does not respond.
    pub async fn account_name(&self) -> Result<String> {
        Ok(self.user_info().await?.account)
    }

    pub(crate) async fn user_info(&self) -> Result<UserInfo> {
        let within = self.request_timeout();
        let response = self.request(USER_INFO, None, Bytes::new(), within).await?;
        let response: Value = decode(USER_INFO, &response)?;
        let account = response["data"]["account"].as_str().map(str::to_owned);
        let account =
            account.ok_or_else(|| RequestError::unreadable(USER_INFO)("it contains no account"))?;
        let server_tags = Vec::deserialize(&response["server"]["tags"]).unwrap_or_default();
        Ok(UserInfo {
            account,
            server_tags,
        })
    }

    pub async fn dated_reports(
        &self,
        account: &str,
        expected: Option<&BTreeSet<String>>,
        within: Duration,
    ) -> Result<Vec<DatedReport>> {
        let body = json!({ "account": account, "streams": true });
        let is_complete = |reports: &[DatedReport]| {
            let has_responded =
                |name: &String| reports.iter().any(|report| report.server.name == *name);
            !reports.is_empty() && expected.is_some_and(|names| names.iter().all(has_responded))
        };
        let request = Broadcast::new(SERVER_PING_JSZ, &body, within);
        self.gather(
            request,
            |payload| parse_report(payload, account),
            is_complete,
        )
        .await
    }

    /// Returns the id of the connected server, and that of this client on it.
    pub fn ids(&self) -> (String, u64) {
        let server = self.client().server_info();
        (server.server_id, server.client_id)
    }

    /// Returns the domain of the connected server, if the API calls go to it. It is empty if the server has none.
    pub fn own_domain(&self) -> Option<String> {
        let domain = self.client().server_info().domain.unwrap_or_default();
        let prefix = self.api_prefix();
        (prefix == "$JS.API" || prefix == format!("$JS.{domain}.API")).then_some(domain)
    }

    /// Returns an attempt to connect for each address.
    pub fn open_each(settings: &ConnectSettings) -> Result<Vec<BoxFuture<'_, Result<Self>>>> {
        let attempts = settings.addresses()?.into_iter().map(|address| {
            async move { Self::open_at(settings, &[address], settings.options().await?).await }
                .boxed()
        });
        Ok(attempts.collect())
    }
}

/// Returns the longest time until a server with this configuration has acknowledged messages on disk.
pub fn sync_delay(config: &Value) -> Option<Duration> {
    let interval = config["sync_interval"].as_u64().unwrap_or(0);
    (interval > 0 && config["sync_always"] != true).then_some(Duration::from_nanos(interval))
}

/// Parses the response of a server. Returns `None` if JetStream is disabled or the response is invalid.
fn parse_report(payload: &[u8], account: &str) -> Option<DatedReport> {
    let response: Value = serde_json::from_slice(payload).ok()?;
    let data = &response["data"];
    if data["disabled"] == true {
        return None;
    }
    let items = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let replicas = items(&data["account_details"])
        .into_iter()
        // Servers may report a tag as the name, so compare the id as well.
        .filter(|details| details["name"] == account || details["id"] == account)
        .flat_map(|details| items(&details["stream_detail"]));
    let mut report = DatedReport::default();
    report.server.name = response["server"]["name"].as_str()?.to_owned();
    report.server.sync_delay = sync_delay(&data["config"]);
    for replica in replicas {
        let Some(name) = replica["name"].as_str() else {
            continue;
        };
        let state = ReplicaState::deserialize(&replica["state"]).unwrap_or_default();
        report.server.replicas.insert(name.to_owned(), state);
        if let Some(time_ns) = replica["state"]["first_ts"]
            .as_str()
            .and_then(parse_time_ns)
        {
            report.first_times_ns.insert(name.to_owned(), time_ns);
        }
    }
    Some(report)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_the_replicas_of_one_account() {
        let response = json!({
            "server": { "name": "n1" },
            "data": {
                "config": { "sync_interval": 120_000_000_000_u64 },
                "account_details": [
                    { "name": "B", "id": "B", "stream_detail": [{ "name": "T" }] },
                    { "name": "shown", "id": "A", "stream_detail": [
                        { "name": "S", "state": { "messages": 2, "bytes": 9, "first_seq": 1, "last_seq": 3, "num_deleted": 1 } }
                    ] },
                ],
            },
        });
        let report = parse_report(response.to_string().as_bytes(), "A")
            .unwrap()
            .server;
        assert_eq!(report.sync_delay, Some(Duration::from_secs(120)));
        assert_eq!(report.replicas.keys().collect::<Vec<_>>(), ["S"]);
        assert_eq!(report.replicas["S"].last_seq, 3);
    }

    #[test]
    fn servers_that_always_sync_have_no_delay() {
        let config = json!({ "sync_interval": 120_000_000_000_u64, "sync_always": true });
        let response = json!({ "server": { "name": "n1" }, "data": { "config": config } });
        let report = parse_report(response.to_string().as_bytes(), "A")
            .unwrap()
            .server;
        assert_eq!(report.sync_delay, None);
    }

    #[test]
    fn ignores_servers_without_jetstream() {
        let response = json!({ "server": { "name": "n1" }, "data": { "disabled": true } });
        assert_eq!(parse_report(response.to_string().as_bytes(), "A"), None);
    }
}
