//! Detects servers that expect the TLS handshake first (`handshake_first`). They send no greeting, so a client
//! without `--tlsfirst` would wait for one until it times out.

use std::future::pending;
use std::io;
use std::time::Duration;

use async_nats::ServerAddr;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use lifeboat_wait::pause_for;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Detection starts after this time, because connecting usually takes less.
const DETECT_AFTER: Duration = Duration::from_millis(500);
/// Other servers send their greeting immediately, or after 50 ms if they support both kinds of clients.
const GREETING_TIMEOUT: Duration = Duration::from_secs(1);
/// An empty `ClientHello`. Every TLS server replies to it with an alert.
const EMPTY_HELLO: [u8; 9] = [0x16, 3, 1, 0, 4, 1, 0, 0, 0];
/// The type of a TLS record that contains an alert.
const ALERT: u8 = 0x15;

/// Waits until one of the servers turns out to expect the handshake first. Never completes if none does.
pub(crate) async fn wait_tls_first(addresses: &[ServerAddr]) -> String {
    pause_for(DETECT_AFTER).await;
    let checks = addresses.iter().map(|address| async move {
        let is_tls_first = is_tls_first(address).await.unwrap_or(false);
        is_tls_first.then(|| format!("{}:{}", address.host(), address.port()))
    });
    let mut checks: FuturesUnordered<_> = checks.collect();
    while let Some(found) = checks.next().await {
        if let Some(address) = found {
            return address;
        }
    }
    pending().await
}

async fn is_tls_first(address: &ServerAddr) -> io::Result<bool> {
    if address.is_websocket() {
        return Ok(false);
    }
    let mut stream = TcpStream::connect((address.host(), address.port())).await?;
    if timeout(GREETING_TIMEOUT, stream.read_u8()).await.is_ok() {
        return Ok(false);
    }
    stream.write_all(&EMPTY_HELLO).await?;
    Ok(stream.read_u8().await? == ALERT)
}
