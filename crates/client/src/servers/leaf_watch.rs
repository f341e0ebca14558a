//! Keeps asking all servers whether the account has leaf connections.
//!
//! An account learns in no other way that a leaf node has connected. The responses share one subscription, so that of a
//! distant region counts however late it is.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use async_nats::Subscriber;
use futures_util::StreamExt as _;
use lifeboat_wait::pause_for;
use semver::Version;
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout, timeout_at};

use crate::error::{RequestError, Result};
use crate::streams::versions::{SERVER_PING, Server};
use crate::transport::connection::Connection;

const INTERVAL: Duration = Duration::from_millis(400);
/// The least time between two requests of this process, so that many accounts do not add up to a load.
const MIN_DISTANCE: Duration = Duration::from_millis(20);
/// How long the first check waits for further servers.
const LINGER: Duration = Duration::from_millis(250);
/// The requests in a row that may get no response. They take about 30 seconds.
const MAX_UNANSWERED: u32 = 70;
/// More servers than a system has. One without a name gets another with each start.
const MAX_SERVERS: usize = 10_000;

/// Locked for [`MIN_DISTANCE`] before each repeated request.
static PACE: Mutex<()> = Mutex::const_new(());

/// Why the account can have leaf connections.
pub(crate) enum Alert {
    Leaves,
    Failed(RequestError),
}

impl From<RequestError> for Alert {
    fn from(error: RequestError) -> Self {
        Self::Failed(error)
    }
}

/// The versions of the servers that have responded without a leaf connection, by name.
#[derive(Default)]
pub(crate) struct KnownServers(parking_lot::Mutex<BTreeMap<String, Version>>);

impl KnownServers {
    pub(crate) fn version_of(&self, name: &str) -> Option<Version> {
        self.0.lock().get(name).cloned()
    }

    fn add(&self, server: Server) {
        let mut versions = self.0.lock();
        if versions.len() >= MAX_SERVERS {
            versions.clear();
        }
        versions.insert(server.name, server.version);
    }
}

pub(crate) struct LeafWatch {
    connection: Connection,
    inbox: String,
    responses: Subscriber,
}

impl LeafWatch {
    /// Returns when the near servers have responded without a leaf connection.
    pub(crate) async fn start(
        connection: &Connection,
        known: &KnownServers,
    ) -> Result<Self, Alert> {
        let inbox = connection.client().new_inbox();
        let mut watch = Self {
            responses: connection.subscribe(&inbox).await?,
            connection: connection.clone(),
            inbox,
        };
        let denial = connection.wait_denial(SERVER_PING);
        ask(connection, &watch.inbox).await?;
        let within = connection.request_timeout();
        tokio::select! {
            first = timeout(within, receive(&mut watch.responses, known)) => {
                first.map_err(|_| RequestError::timed_out(SERVER_PING, within))??;
            }
            error = denial => return Err(error.into()),
        }
        if !connection.is_standalone() {
            let end = Instant::now() + LINGER;
            while let Ok(received) = timeout_at(end, receive(&mut watch.responses, known)).await {
                received?;
            }
        }
        Ok(watch)
    }

    /// Also ends if the servers no longer respond, so that the caller tries again with current credentials.
    pub(crate) async fn run(mut self, known: &KnownServers) -> Alert {
        let unanswered = AtomicU32::new(0);
        let mut denial = pin!(self.connection.wait_denial(SERVER_PING));
        let mut asking = pin!(keep_asking(&self.connection, &self.inbox, &unanswered));
        loop {
            let received = tokio::select! {
                received = receive(&mut self.responses, known) => received,
                error = &mut denial => return error.into(),
                error = &mut asking => return error.into(),
            };
            if let Err(alert) = received {
                return alert;
            }
            unanswered.store(0, Ordering::Relaxed);
        }
    }
}

async fn keep_asking(connection: &Connection, inbox: &str, unanswered: &AtomicU32) -> RequestError {
    while unanswered.fetch_add(1, Ordering::Relaxed) < MAX_UNANSWERED {
        pause_for(INTERVAL).await;
        let turn = PACE.lock().await;
        pause_for(MIN_DISTANCE).await;
        drop(turn);
        if let Err(error) = ask(connection, inbox).await {
            return error;
        }
    }
    RequestError::timed_out(SERVER_PING, INTERVAL * MAX_UNANSWERED)
}

async fn ask(connection: &Connection, inbox: &str) -> Result<()> {
    let body = r#"{"include_unused":true}"#.into();
    let sent = (connection.client()).publish_with_reply(SERVER_PING, inbox.to_owned(), body);
    sent.await.map_err(RequestError::disconnected(SERVER_PING))
}

/// Waits for the next response of a server, and adds that server.
async fn receive(responses: &mut Subscriber, known: &KnownServers) -> Result<(), Alert> {
    while let Some(response) = responses.next().await {
        let Some(report) = LeafReport::parse(&response.payload) else {
            continue;
        };
        if report.has_leaves {
            return Err(Alert::Leaves);
        }
        known.add(report.server);
        return Ok(());
    }
    Err(RequestError::disconnected(SERVER_PING)("the subscription ended").into())
}

struct LeafReport {
    server: Server,
    has_leaves: bool,
}

impl LeafReport {
    fn parse(payload: &[u8]) -> Option<Self> {
        let response: Value = serde_json::from_slice(payload).ok()?;
        let mut accounts = response["data"]["account_statz"].as_array()?.iter();
        Some(Self {
            server: Server::of_response(payload)?,
            has_leaves: accounts.any(|account| account["leafnodes"].as_u64() > Some(0)),
        })
    }
}
