//! Waits until all servers have loaded an account from its JWT.
//!
//! A server loads an account at the first request for it, and can then delete the files of a stream that it creates meanwhile
//! (`scenarios/defects/first-stream-without-files.md`). Every server handles each JetStream request, but only one responds. So
//! the first request has to be one to which every server responds after the loading.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;

use crate::error::{RequestError, Result};
use crate::streams::versions::{SERVER_PING, Server};
use crate::transport::connection::Connection;
use crate::transport::gather::Broadcast;

/// Every server loads the account for this request, unlike for [`SERVER_PING`].
pub const ACCOUNT_CONNECTIONS: &str = "$SYS.REQ.ACCOUNT.PING.CONNZ";
/// How long a server with a stalled disk may take to load an account.
pub const ACCOUNT_LOAD_TIMEOUT: Duration = Duration::from_secs(30);
/// The time without a response after which the servers are counted.
const PING_LINGER: Duration = Duration::from_millis(300);

/// Whether a new stream is safe from a server that loads its account.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AccountLoading {
    Complete,
    /// The user may not ask the servers.
    Unconfirmed,
}

impl Connection {
    /// Makes the servers load the account. It has to precede the first JetStream request.
    ///
    /// # Errors
    /// When a running server does not finish in time.
    pub async fn load_account(&self) -> Result<AccountLoading> {
        // Accounts of a configuration file are loaded at the start, and those of a system restore through the system account.
        let can_be_new = self.settings().login.has_key() && self.membership().is_none();
        if !can_be_new || self.is_standalone() {
            return Ok(AccountLoading::Complete);
        }
        match self.load_on_all_servers().await {
            Ok(()) => Ok(AccountLoading::Complete),
            Err(RequestError::PublishDenied(_) | RequestError::NoResponders(_)) => {
                Ok(AccountLoading::Unconfirmed)
            }
            Err(error) => Err(error),
        }
    }

    async fn load_on_all_servers(&self) -> Result<()> {
        let body = json!({ "include_unused": true });
        let ping = Broadcast {
            linger: PING_LINGER,
            ..Broadcast::new(SERVER_PING, &body, self.request_timeout())
        };
        let mut servers = self.gather(ping, Server::of_response, |_| true).await?;
        let domain = self.client().server_info().domain;
        servers.retain(|server| server.jetstream && server.domain == domain);
        let find_loading = |loaded: &[Server]| {
            let loaded: BTreeSet<_> = loaded.iter().map(|server| &server.name).collect();
            servers.iter().find(|server| !loaded.contains(&server.name))
        };
        let request = Broadcast {
            idle: ACCOUNT_LOAD_TIMEOUT,
            ..Broadcast::new(
                ACCOUNT_CONNECTIONS,
                &json!({ "limit": 1 }),
                ACCOUNT_LOAD_TIMEOUT,
            )
        };
        let is_complete = |loaded: &[Server]| find_loading(loaded).is_none();
        let loaded = self
            .gather(request, Server::of_response, is_complete)
            .await?;
        match find_loading(&loaded) {
            Some(server) => Err(RequestError::timed_out(&server.name, ACCOUNT_LOAD_TIMEOUT)),
            None => Ok(()),
        }
    }
}
