//! A connection to an account, with requests, API calls and the messages of transfers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use async_nats::connection::State;
use async_nats::{Client, HeaderMap, Request, ServerAddr};
use bytes::Bytes;
use lifeboat_wait::pause_for;
use semver::Version;
use tracing::debug;

use super::cache::Cache;
use super::transfers::Transfers;
use super::turn_queue::TurnQueue;
use super::violations::Violations;
use crate::error::{RequestError, Result};
use crate::setup::command_line::ConnectOptions;
use crate::setup::settings::ConnectSettings;
use crate::setup::tls_first::wait_tls_first;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The minimum timeout of a list request: servers wait four seconds for leaders that do not respond.
const LIST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long requests are retried: an election takes up to nine seconds.
pub(crate) const RETRY_WITHIN: Duration = Duration::from_secs(20);
/// How often the state of the connection is checked.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A server counts as unreachable after this time without a connection.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(30);

/// What a connection is used for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    General,
    /// It withholds requests that could do harm, because a snapshot can replace them.
    Backup,
    /// A backup whose next round follows soon.
    Continuous,
}

/// A connection to an account.
#[derive(Debug, Clone)]
pub struct Connection {
    client: Client,
    prefix: String,
    request_timeout: Duration,
    role: Role,
    retry_within: Duration,
    violations: Violations,
    pub(crate) transfers: Transfers,
    turns: Arc<TurnQueue>,
    cache: Arc<Cache>,
    pub(crate) options: Arc<ConnectOptions>,
    pub(crate) settings: Arc<ConnectSettings>,
    membership: Option<Arc<Membership>>,
}

/// The place of an account among others that are saved or restored with it.
#[derive(Debug)]
pub struct Membership {
    pub id: String,
    pub name: String,
    /// The streams that the system account has seen.
    pub streams: Vec<String>,
    /// The accounts of its external upstreams, by the prefix of the API and the name of the stream.
    pub exporters: BTreeMap<(String, String), Exporter>,
}

/// An account whose stream another one copies.
#[derive(Debug)]
pub struct Exporter {
    pub id: String,
    pub connection: Option<Connection>,
}

impl Connection {
    /// Connects to a server. The client reconnects automatically as long as any server is reachable.
    ///
    /// # Errors
    /// [`RequestError::Unreachable`] with the addresses that were tried.
    pub async fn open(settings: &ConnectSettings) -> Result<Self> {
        Self::open_at(settings, &settings.addresses()?, settings.options().await?).await
    }

    pub(crate) async fn open_at(
        settings: &ConnectSettings,
        addresses: &[ServerAddr],
        options: async_nats::ConnectOptions,
    ) -> Result<Self> {
        debug!(?settings, "connecting");
        let violations = Violations::new(settings.inbox_prefix());
        let recorded = violations.clone();
        let options = options.event_callback(move |event| {
            debug!(%event, "connection");
            recorded.record(&event);
            std::future::ready(())
        });
        let client = tokio::select! {
            connected = options.connect(addresses) => {
                connected.map_err(|error| settings.unreachable(settings.explain(&error)))?
            }
            address = wait_tls_first(addresses), if !settings.tls.handshake_first => {
                let reason = format!("{address} expects the TLS handshake first; use --tlsfirst");
                return Err(settings.unreachable(reason));
            }
        };
        let server = client.server_info();
        debug!(
            server = server.server_name,
            version = server.version,
            "connected"
        );
        let connection = Self {
            transfers: Transfers::default(),
            turns: Arc::default(),
            cache: Arc::default(),
            options: Arc::new(ConnectOptions::of(settings, None)),
            settings: Arc::new(settings.clone()),
            membership: None,
            violations,
            client,
            prefix: settings.prefix(),
            request_timeout: settings.timeout.unwrap_or(REQUEST_TIMEOUT),
            role: Role::General,
            retry_within: RETRY_WITHIN,
        };
        // The users of a cluster are spared the request, which can be denied, or get no response.
        if connection.is_named_like_its_cluster() {
            Box::pin(connection.learn_topology(connection.short_timeout())).await;
        }
        Ok(connection)
    }

    /// Names the context of the `nats` CLI that the settings are based on. Commands in errors then use it.
    #[must_use]
    pub fn with_context(self, context: Option<&str>) -> Self {
        Self {
            options: Arc::new(ConnectOptions::of(&self.settings, context)),
            ..self
        }
    }

    /// Waits until there has been no connection for 30 seconds, which is longer than an election or a restart
    /// takes.
    pub async fn wait_unreachable(&self) -> RequestError {
        let mut lost_since = None::<Instant>;
        loop {
            if self.is_connected() {
                lost_since = None;
            } else if lost_since.get_or_insert_with(Instant::now).elapsed() > UNREACHABLE_AFTER {
                let info = self.client.server_info();
                return RequestError::Unreachable {
                    servers: format!("{}:{}", info.host, info.port),
                    reason: format!("no connection for {UNREACHABLE_AFTER:.0?}"),
                };
            }
            pause_for(POLL_INTERVAL).await;
        }
    }

    /// Returns how many times the client has connected. If the number has grown, the client reconnected and
    /// messages may be lost.
    pub(crate) fn connect_count(&self) -> u64 {
        self.client.statistics().connects.load(Ordering::Relaxed)
    }

    /// Whether the client has a connection now.
    pub fn is_connected(&self) -> bool {
        self.client.connection_state() == State::Connected
    }

    /// Returns the version of the connected server. Streams can be on other servers.
    pub fn server_version(&self) -> Option<Version> {
        Version::parse(&self.client.server_info().version).ok()
    }

    /// Returns the name of the cluster to which the connected server belongs.
    pub fn cluster_name(&self) -> Option<String> {
        let name = self.client.server_info().cluster;
        name.filter(|name| !name.is_empty())
    }

    /// Returns the maximum size of a message in bytes (`max_payload`).
    pub fn max_payload(&self) -> usize {
        self.client.server_info().max_payload
    }

    /// Returns the timeout of a request.
    pub fn request_timeout(&self) -> Duration {
        self.request_timeout
    }

    /// Returns the timeout of a request that is cheap to repeat, and may have gone to a dead server.
    pub(crate) fn short_timeout(&self) -> Duration {
        self.request_timeout / 5
    }

    /// Returns the longer timeout that lists need.
    pub(crate) fn list_timeout(&self) -> Duration {
        self.request_timeout.max(LIST_TIMEOUT)
    }

    pub(crate) fn role(&self) -> Role {
        self.role
    }

    /// Returns how long requests that only read are repeated.
    pub(crate) fn retry_within(&self) -> Duration {
        self.retry_within
    }

    pub(crate) fn with_role(&self, role: Role, retry_within: Duration) -> Self {
        Self {
            role,
            retry_within,
            ..self.clone()
        }
    }

    pub fn with_membership(&self, membership: Membership) -> Self {
        Self {
            membership: Some(Arc::new(membership)),
            ..self.clone()
        }
    }

    pub fn membership(&self) -> Option<&Membership> {
        self.membership.as_deref()
    }

    /// Returns the options with which `lifeboat` and the `nats` CLI connect like this. They have no secrets.
    pub fn option_words(&self) -> Vec<String> {
        self.options.words()
    }

    pub(crate) fn violations(&self) -> &Violations {
        &self.violations
    }

    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    pub(crate) fn settings(&self) -> &ConnectSettings {
        &self.settings
    }

    pub(crate) fn transfers(&self) -> &Transfers {
        &self.transfers
    }

    pub(crate) fn turns(&self) -> &Arc<TurnQueue> {
        &self.turns
    }

    pub(crate) fn cache(&self) -> &Cache {
        &self.cache
    }

    pub(crate) fn api_prefix(&self) -> &str {
        &self.prefix
    }

    /// Returns this connection with the API of another domain or account.
    pub fn with_api(&self, prefix: &str) -> Self {
        Self {
            prefix: prefix.to_owned(),
            ..self.clone()
        }
    }

    /// Returns the full subject of an API call such as `STREAM.INFO.ORDERS`.
    pub fn api_subject(&self, call: &str) -> String {
        format!("{}.{call}", self.prefix)
    }

    /// Sends a request and returns the payload of the response.
    pub(crate) async fn request(
        &self,
        subject: &str,
        headers: Option<HeaderMap>,
        payload: Bytes,
        within: Duration,
    ) -> Result<Bytes> {
        let response = self.exchange(subject, headers, payload, within).await;
        response.map(|response| response.payload)
    }

    /// Sends a request and returns the response.
    pub(crate) async fn exchange(
        &self,
        subject: &str,
        headers: Option<HeaderMap>,
        payload: Bytes,
        within: Duration,
    ) -> Result<async_nats::Message> {
        let mut request = Request::new().payload(payload).timeout(None);
        if let Some(headers) = headers {
            request = request.headers(headers);
        }
        let violation = self.wait_denial(subject);
        let response = self.client.send_request(subject.to_owned(), request);
        let response = tokio::select! {
            response = self.transfers.wait_response(within, response) => response,
            error = violation => return Err(error),
        };
        (response.ok_or_else(|| RequestError::timed_out(subject, within))?)
            .map_err(|error| RequestError::from_request(subject, within, &error))
    }
}
