//! Requests to the JetStream API and to the system services of a cluster.
//!
//! The harness needs few requests, and projects that embed it should not depend on the engine. So it has its own client.

mod tls;

use std::net::SocketAddr;
use std::time::Duration;

use async_nats::rustls::RootCertStore;
use async_nats::{Client, ConnectOptions, RequestErrorKind};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::runtime::Handle;
use tokio::sync::Mutex;

use crate::error::{Error, Result};
use crate::users::credentials::Credentials;

/// The timeout of a request. Callers that can wait longer retry.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The interval of pings. They detect nodes that hang, such as paused ones.
const PING_INTERVAL: Duration = Duration::from_secs(1);

/// A client for one user. It connects at the first request, to any node that accepts the connection.
#[derive(Debug)]
pub(crate) struct ApiClient {
    user: Credentials,
    /// Runs the connection, so that it outlives the async runtime of a caller.
    thread: Handle,
    /// The current connection, and the addresses that it was created with.
    connection: Mutex<Option<(Vec<SocketAddr>, Client)>>,
}

#[derive(Debug, Deserialize)]
struct ApiError {
    code: u16,
    #[serde(default)]
    err_code: u32,
    #[serde(default)]
    description: String,
}

impl ApiClient {
    pub(crate) fn new(user: Credentials, thread: Handle) -> Self {
        Self {
            user,
            thread,
            connection: Mutex::default(),
        }
    }

    pub(crate) fn credentials(&self) -> &Credentials {
        &self.user
    }

    /// Sends a request and decodes the response.
    pub(crate) async fn request<T: DeserializeOwned>(
        &self,
        servers: &[SocketAddr],
        subject: &str,
        body: &Value,
    ) -> Result<T> {
        let no_response = |reason: String| Error::NoResponse {
            request: subject.to_owned(),
            reason,
        };
        let client = self.client(servers).await;
        let client = client.map_err(no_response)?;
        let request = async_nats::Request::new()
            .payload(body.to_string().into())
            .timeout(Some(TIMEOUT));
        let response = client
            .send_request(subject.to_owned(), request)
            .await
            .map_err(|error| match error.kind() {
                RequestErrorKind::NoResponders => no_response(String::from("no responders")),
                RequestErrorKind::TimedOut => no_response(format!("timed out after {TIMEOUT:?}")),
                RequestErrorKind::InvalidSubject
                | RequestErrorKind::MaxPayloadExceeded
                | RequestErrorKind::Other => no_response(error.to_string()),
            })?;
        let mut response: Value = serde_json::from_slice(&response.payload)
            .map_err(|error| no_response(error.to_string()))?;
        if let Some(error) = response.get_mut("error") {
            let error: ApiError = serde_json::from_value(error.take())
                .map_err(|error| no_response(error.to_string()))?;
            return Err(Error::Rejected {
                request: subject.to_owned(),
                code: error.code,
                err_code: error.err_code,
                description: error.description,
            });
        }
        serde_json::from_value(response).map_err(|error| no_response(error.to_string()))
    }

    /// Sends a request whose response only reports success.
    ///
    /// # Errors
    /// Those of [`ApiClient::request`], and [`Error::NoResponse`] if the response reports no success.
    pub(crate) async fn command(
        &self,
        servers: &[SocketAddr],
        subject: &str,
        body: &Value,
    ) -> Result<()> {
        #[derive(Deserialize)]
        struct Response {
            success: bool,
        }
        let response: Response = self.request(servers, subject, body).await?;
        if response.success {
            Ok(())
        } else {
            Err(Error::NoResponse {
                request: subject.to_owned(),
                reason: String::from("success: false"),
            })
        }
    }

    /// Returns a connection to one of these servers. Reconnects if the addresses have changed.
    async fn client(&self, servers: &[SocketAddr]) -> Result<Client, String> {
        let mut connection = self.connection.lock().await;
        if let Some((_, client)) = connection.as_ref().filter(|(to, _)| to == servers) {
            return Ok(client.clone());
        }
        let connecting = self
            .thread
            .spawn(connect(self.user.clone(), servers.to_vec()));
        let connected = connecting.await.map_err(|error| error.to_string())?;
        let client = connected.map_err(|error| error.to_string())?;
        *connection = Some((servers.to_vec(), client.clone()));
        Ok(client)
    }
}

async fn connect(
    user: Credentials,
    servers: Vec<SocketAddr>,
) -> Result<Client, async_nats::ConnectError> {
    // Few clusters require TLS, so the others do not wait until the system's certificates are read.
    match connect_trusting(user.clone(), &servers, RootCertStore::empty()).await {
        Err(error) if tls::is_untrusted(&error) => {
            connect_trusting(user, &servers, tls::system_roots()).await
        }
        result => result,
    }
}

async fn connect_trusting(
    user: Credentials,
    servers: &[SocketAddr],
    roots: RootCertStore,
) -> Result<Client, async_nats::ConnectError> {
    let servers: Vec<async_nats::ServerAddr> = servers
        .iter()
        .filter_map(|address| format!("nats://{address}").parse().ok())
        .collect();
    let options = match &user.creds {
        Some(creds) => ConnectOptions::with_credentials(creds)?,
        None => ConnectOptions::with_user_and_password(user.user, user.password),
    };
    options
        .tls_client_config(tls::client_config(roots)?)
        .tls_optional()
        .ping_interval(PING_INTERVAL)
        .connection_timeout(TIMEOUT)
        .reconnect_delay_callback(|_| Duration::from_millis(100))
        .connect(servers)
        .await
}
