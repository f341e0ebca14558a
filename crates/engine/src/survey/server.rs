//! What a server reports about itself in a roll call.

use std::collections::BTreeMap;
use std::time::Duration;

use semver::Version;
use serde::Deserialize;
use serde_json::Value;

use super::room::Room;
use lifeboat_client::internal::sync_delay;
use lifeboat_model::internal::config::Storage;
use lifeboat_model::internal::parse_time_ns;

/// A server that has responded.
#[derive(Debug, Clone, Default)]
#[cfg_attr(feature = "recordings", derive(serde::Serialize, serde::Deserialize))]
pub struct Server {
    pub name: String,
    pub id: String,
    pub cluster: String,
    pub domain: String,
    version: String,
    pub tags: Vec<String>,
    /// The names of its accounts, by id.
    pub accounts: BTreeMap<String, String>,
    pub(super) account_rooms: BTreeMap<String, [Room; 2]>,
    report: Value,
}

/// How a server introduces itself in a response.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Sender {
    name: String,
    id: String,
    cluster: String,
    domain: String,
    ver: String,
    tags: Vec<String>,
}

impl Server {
    pub fn parse(payload: &[u8]) -> Option<Self> {
        let mut response: Value = serde_json::from_slice(payload).ok()?;
        let sender = Sender::deserialize(response.get("server")?).ok()?;
        let mut server = Self {
            name: sender.name,
            id: sender.id,
            cluster: sender.cluster,
            domain: sender.domain,
            version: sender.ver,
            tags: sender.tags,
            report: response.get_mut("data")?.take(),
            ..Self::default()
        };
        let accounts = server
            .report
            .as_object_mut()?
            .remove("account_details")
            .unwrap_or_default();
        for account in accounts.as_array().into_iter().flatten() {
            let id = account["id"].as_str()?.to_owned();
            let rooms = Storage::ALL.map(|store| Room::of_account(account, store));
            server.account_rooms.insert(id.clone(), rooms);
            server
                .accounts
                .insert(id, account["name"].as_str()?.to_owned());
        }
        Some(server)
    }

    pub(super) fn has_jetstream(&self) -> bool {
        self.report["disabled"] != true
    }

    pub fn meta(&self) -> &Value {
        &self.report["meta_cluster"]
    }

    pub fn version(&self) -> Option<Version> {
        Version::parse(&self.version).ok()
    }

    pub fn time_ns(&self) -> Option<i64> {
        self.report["now"].as_str().and_then(parse_time_ns)
    }

    pub fn sync_delay(&self) -> Option<Duration> {
        sync_delay(&self.report["config"])
    }

    /// Returns a text of its JetStream configuration, which is empty if it is not set.
    pub fn setting(&self, name: &str) -> &str {
        self.report["config"][name].as_str().unwrap_or_default()
    }

    /// Whether it has more replicated streams and consumers than `max_ha_assets`, and so gets no further stream. The meta
    /// group counts as one more.
    pub(super) fn has_too_many_assets(&self) -> bool {
        let limit = self.report["limits"]["max_ha_assets"].as_u64();
        limit.is_some_and(|limit| limit > 0 && self.report["ha_assets"].as_u64() > Some(limit))
    }

    pub fn rooms(&self) -> [Room; 2] {
        Storage::ALL.map(|store| {
            let [used, _, limit] = self.usage(store.usage_key());
            Room { store, used, limit }
        })
    }

    /// Returns the used bytes, the reserved ones and the limit of its `storage` or its `memory`.
    pub fn usage(&self, kind: &str) -> [u64; 3] {
        let report = &self.report;
        let values = [
            &report[kind],
            &report[format!("reserved_{kind}")],
            &report["config"][format!("max_{kind}")],
        ];
        values.map(|value| value.as_u64().unwrap_or(0))
    }
}
