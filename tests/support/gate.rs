//! A proxy that holds a snapshot back, so that a test can change the stream at a known moment.

use std::sync::Arc;

use tokio::io::{self, AsyncReadExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, SetOnce};
use tokio::time::timeout;

use super::context::TIMEOUT;

/// More than the responses before a snapshot have, and less than the first block of a stream.
const BYTES_BEFORE_HOLD: u64 = 256 << 10;

/// Stops the first bytes of a long response. The server then gets no acknowledgements, and stops after its window.
pub(crate) struct Gate {
    pub(crate) address: String,
    signals: Arc<Signals>,
}

#[derive(Default)]
struct Signals {
    reached: Notify,
    opened: SetOnce<()>,
}

impl Gate {
    pub(crate) async fn before(server_url: &str) -> Self {
        let server = server_url.trim_start_matches("nats://").to_owned();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let gate = Self {
            address: listener.local_addr().unwrap().to_string(),
            signals: Arc::default(),
        };
        let signals = Arc::clone(&gate.signals);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let server = TcpStream::connect(&server).await.unwrap();
                tokio::spawn(forward(client, server, Arc::clone(&signals)));
            }
        });
        gate
    }

    /// Waits for a snapshot, and holds it during a change. Servers cancel a snapshot that is held for two seconds.
    pub(crate) async fn hold_during(&self, change: impl Future<Output = ()>) {
        let reached = timeout(TIMEOUT, self.signals.reached.notified()).await;
        reached.expect("no snapshot has passed the gate");
        change.await;
        self.signals.opened.set(()).unwrap();
    }
}

async fn forward(mut client: TcpStream, mut server: TcpStream, signals: Arc<Signals>) {
    let (mut from_client, mut to_client) = client.split();
    let (mut from_server, mut to_server) = server.split();
    let responses = async {
        let mut first_bytes = (&mut from_server).take(BYTES_BEFORE_HOLD);
        if io::copy(&mut first_bytes, &mut to_client).await? == BYTES_BEFORE_HOLD {
            signals.reached.notify_one();
            signals.opened.wait().await;
        }
        io::copy(&mut from_server, &mut to_client).await
    };
    tokio::select! {
        _ = responses => {}
        _ = io::copy(&mut from_client, &mut to_server) => {}
    }
}
