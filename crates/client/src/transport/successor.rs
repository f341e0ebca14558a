//! Opens the connections of a program that runs for months, one after the other.
//!
//! The client library reconnects with the credentials that it read at first, and never leaves a server that still responds.
//! So a continuous backup replaces its connection. Each new one begins with another server; `reachability` compares what that
//! reaches with the connected one, and the backup alternates if each side of a partition has streams.

use std::time::Duration;

use async_nats::{ConnectOptions, ServerAddr};
use futures_util::future::BoxFuture;

use super::connection::Connection;
use crate::error::Result;
use crate::setup::settings::ConnectSettings;

/// How often a connection is tried again before it ends. It takes about 30 seconds.
const MAX_RECONNECTS: usize = 20;
const FIRST_DELAY: Duration = Duration::from_millis(50);
const MAX_DELAY: Duration = Duration::from_secs(2);
/// The most addresses that are kept of those that servers have announced.
const MAX_ANNOUNCED: usize = 100;

/// Opens connections that replace each other. Each begins with another server.
#[derive(Debug)]
pub struct Succession {
    /// The addresses that servers have announced, newest first.
    announced: Vec<ServerAddr>,
    turn: usize,
}

impl Default for Succession {
    fn default() -> Self {
        Self {
            announced: Vec::new(),
            turn: fastrand::usize(..1 << 16),
        }
    }
}

impl Succession {
    /// Opens a connection that reconnects only for a limited time. It remembers the streams of the `earlier` one.
    ///
    /// # Errors
    /// See [`Connection::open`].
    pub fn open(
        &mut self,
        settings: &ConnectSettings,
        earlier: Option<&Connection>,
    ) -> BoxFuture<'static, Result<Connection>> {
        let addresses = self.next_addresses(settings, earlier);
        let (settings, earlier) = (settings.clone(), earlier.cloned());
        Box::pin(async move { open_limited(&settings, &addresses?, earlier).await })
    }

    /// Keeps the addresses that a server announces now. It withdraws them when it loses its routes, and they are needed then.
    pub fn remember(&mut self, connection: &Connection) {
        let configured = connection.settings().addresses().unwrap_or_default();
        // Servers only announce the addresses of their client port.
        if configured.iter().any(ServerAddr::is_websocket) {
            return;
        }
        let scheme = configured.first().map_or("nats", ServerAddr::scheme);
        let urls = connection.client().server_info().connect_urls;
        for address in urls
            .iter()
            .flat_map(|url| format!("{scheme}://{url}").parse())
        {
            self.announced.retain(|known| *known != address);
            self.announced.insert(0, address);
        }
        self.announced.truncate(MAX_ANNOUNCED);
    }

    fn next_addresses(
        &mut self,
        settings: &ConnectSettings,
        earlier: Option<&Connection>,
    ) -> Result<Vec<ServerAddr>> {
        let mut addresses = settings.addresses()?;
        if let Some(earlier) = earlier {
            self.remember(earlier);
        }
        let mut others = self.announced.clone();
        others.retain(|address| !addresses.contains(address));
        others.sort_by_key(|address| (address.host().to_owned(), address.port()));
        addresses.append(&mut others);
        self.turn += 1;
        let first = self.turn % addresses.len().max(1);
        addresses.rotate_left(first);
        Ok(addresses)
    }
}

impl Connection {
    /// Opens a connection for the long transfer of a stream, so that the responses on this one do not queue behind it. Returns
    /// this one if the servers accept no other, or if that leads to the wrong side of a partition.
    pub async fn for_background(&self, stream: &str) -> Self {
        let opened = Succession::default()
            .open(self.settings(), Some(self))
            .await;
        let Ok(mut other) = opened else {
            return self.clone();
        };
        other.transfers = self.cache().background_transfers.clone();
        let other = (other.with_api(self.api_prefix())).with_role(self.role(), self.retry_within());
        match other.reaches(stream).await || !self.reaches(stream).await {
            true => other,
            false => self.clone(),
        }
    }

    /// Takes over what another connection knows about the sizes in a stream behind a leaf connection.
    pub fn adopt_sizes(&self, other: &Self, stream: &str) {
        if let Some(link) = other.with_stream(stream, |known| known.link.clone()) {
            self.with_stream(stream, |known| known.link = Some(link));
        }
    }
}

/// Makes a connection try each of its `servers` at once, then wait longer each time, and end at last.
pub(crate) fn limit_reconnects(options: ConnectOptions, servers: usize) -> ConnectOptions {
    options
        .max_reconnects(servers + MAX_RECONNECTS)
        .reconnect_delay_callback(move |attempts| match attempts.saturating_sub(servers) {
            0 => Duration::ZERO,
            later => (FIRST_DELAY * (1 << later.min(8))).min(MAX_DELAY),
        })
}

async fn open_limited(
    settings: &ConnectSettings,
    addresses: &[ServerAddr],
    earlier: Option<Connection>,
) -> Result<Connection> {
    let options = limit_reconnects(
        settings
            .options_for(addresses)
            .await?
            .retain_servers_order(),
        addresses.len(),
    );
    let connection = Connection::open_at(settings, addresses, options).await?;
    if let Some(earlier) = earlier {
        let memories = earlier.cache().memories.lock();
        for (prefix, memory) in memories.iter() {
            (connection.with_api(prefix))
                .with_memory(|own| *own = memory.for_next_server(!earlier.is_connected()));
        }
    }
    Ok(connection)
}
