//! Changes the servers to which a connection can reconnect.

use std::sync::Arc;

use tokio::time::timeout;

use super::connection::Connection;
use crate::error::{RequestError, Result};

impl Connection {
    /// Adds a server without a reconnect, as the gossip of a cluster would.
    pub async fn add_server(&mut self, url: &str) -> Result<()> {
        Arc::make_mut(&mut self.settings)
            .servers
            .push(url.to_owned());
        let change = self.client().set_server_pool(self.settings.addresses()?);
        // A client without a connection applies the change when it has one again.
        let changed = timeout(self.short_timeout(), change)
            .await
            .unwrap_or(Ok(()));
        changed.map_err(RequestError::disconnected(url))
    }
}
