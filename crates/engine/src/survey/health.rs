//! Finds the accounts and streams that servers should have, but have not started. `JSZ` does not list them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::json;

use super::roll_call::RollCall;
use super::streams::Survey;
use crate::copies::StreamKey;
use lifeboat_client::internal::Connection;

/// The error of a replica whose account was unknown when its server started. Only a restart repairs it (measured on 2.10.26,
/// 2.12.8 and 2.15.1).
const DETACHED: &str = "group node missing";

const SLOW: &str = "; with an operator, a server takes two seconds for each JWT that it lacks";

/// The results of the servers' health checks. Without a meta leader, they name no accounts or streams.
#[derive(Debug, Clone, Default)]
#[cfg_attr(feature = "recordings", derive(serde::Serialize, serde::Deserialize))]
pub struct Health {
    /// The accounts that have streams, and neither a JWT nor a configuration.
    pub unknown_accounts: BTreeSet<String>,
    /// The error of each replica that has one, by server.
    pub streams: BTreeMap<StreamKey, BTreeMap<String, String>>,
    /// The servers that have not responded, with the reason.
    pub unanswered: Vec<String>,
    /// The servers that have not checked their streams, because they are not up to date with the meta group.
    pub stragglers: Vec<String>,
}

impl Health {
    pub async fn check(system: &Connection, call: &RollCall, within: Duration) -> Self {
        let (mut health, body) = (Self::default(), json!({ "details": true }));
        let requests = Vec::from_iter(
            call.servers
                .values()
                .map(|one| system.ask_server(&one.id, "HEALTHZ", &body, within)),
        );
        let responses = join_all(requests).await;
        for (node, response) in call.servers.keys().zip(responses) {
            let response = response.map_err(|error| {
                health
                    .unanswered
                    .push(format!("the health of {node}: {error}{SLOW}"))
            });
            for error in response
                .iter()
                .filter_map(|one| one["errors"].as_array())
                .flatten()
            {
                let text = |field: &str| error[field].as_str().unwrap_or_default();
                if text("type") == "ACCOUNT" {
                    health.unknown_accounts.insert(text("account").to_owned());
                } else if text("type") == "STREAM"
                    || (text("type") == "CONSUMER" && Self::is_write_error(text("error")))
                {
                    let errors = health
                        .streams
                        .entry(StreamKey::new(text("account"), text("stream")));
                    errors
                        .or_default()
                        .insert(node.clone(), text("error").to_owned());
                } else if text("type") == "JETSTREAM"
                    && (call.members.is_empty() || call.is_member(node))
                {
                    health.stragglers.push(node.clone());
                }
            }
        }
        health
    }

    pub fn is_write_error(error: &str) -> bool {
        error.contains("write error: ")
    }

    /// Whether an error lasts until its server restarts. On 2.10, a restored stream has this one.
    pub fn needs_restart(error: &str) -> bool {
        error.ends_with("monitor goroutine not running")
    }

    /// Whether all servers have checked their accounts and streams.
    pub fn is_complete(&self) -> bool {
        self.unanswered.is_empty() && self.stragglers.is_empty()
    }

    /// Keeps only the errors of streams that another check has too.
    pub(crate) fn confirm(&mut self, other: &Self) {
        if other.unanswered.is_empty() {
            self.streams
                .retain(|key, _| other.streams.contains_key(key));
        }
    }

    /// Whether an account has streams, and a JWT or a configuration without JetStream. The survey has to follow the check.
    pub fn lacks_jetstream(&self, id: &str, survey: &Survey) -> bool {
        !survey.accounts.contains_key(id) && self.streams_of(id).next().is_some()
    }

    pub fn streams_of<'a>(&'a self, id: &'a str) -> impl Iterator<Item = &'a String> {
        self.streams
            .keys()
            .filter(move |key| key.account == id)
            .map(|key| &key.name)
    }

    /// Returns the ids of the accounts that have an error.
    pub fn accounts(&self) -> impl Iterator<Item = &String> {
        self.unknown_accounts
            .iter()
            .chain(self.streams.keys().map(|key| &key.account))
    }

    /// Returns the servers whose replica of a stream is in no Raft group.
    pub fn detached(&self, stream: &StreamKey, survey: &Survey) -> Vec<String> {
        // A replica that is just starting has the same error, but does not act as a leader.
        let leads = |node: &String| {
            survey
                .streams
                .get(stream)
                .and_then(|one| one.replicas.get(node))
                .is_some_and(|one| one.is_leader)
        };
        let errors = self.streams.get(stream).into_iter().flatten();
        errors
            .filter(|(node, error)| error.ends_with(DETACHED) && leads(node))
            .map(|(node, _)| node.clone())
            .collect()
    }
}
