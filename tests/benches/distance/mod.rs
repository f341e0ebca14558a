//! A link with a round-trip time of 20 ms.

use std::time::{Duration, Instant};

use lifeboat_wait::pause_for;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};

/// The latency of each direction: half of the round-trip time.
const LATENCY: Duration = Duration::from_millis(10);

/// Starts a proxy that adds latency in both directions. Returns its URL.
pub(crate) async fn start_proxy(server: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let Ok(server) = TcpStream::connect(&server).await else {
                continue;
            };
            client
                .set_nodelay(true)
                .and(server.set_nodelay(true))
                .unwrap();
            let (client_read, client_write) = client.into_split();
            let (server_read, server_write) = server.into_split();
            tokio::spawn(forward(client_read, server_write));
            tokio::spawn(forward(server_read, client_write));
        }
    });
    format!("nats://{address}")
}

async fn forward(mut input: OwnedReadHalf, mut output: OwnedWriteHalf) {
    let (sender, mut receiver) = tokio::sync::mpsc::channel::<(Instant, Vec<u8>)>(4096);
    tokio::spawn(async move {
        while let Some((due, bytes)) = receiver.recv().await {
            // Even a pause of zero lasts until the next millisecond, which would limit the number of chunks.
            if let Some(rest) = due.checked_duration_since(Instant::now()) {
                pause_for(rest).await;
            }
            if output.write_all(&bytes).await.is_err() {
                break;
            }
        }
    });
    let mut buffer = vec![0; 64 << 10];
    while let Ok(count) = input.read(&mut buffer).await {
        let bytes = buffer[..count].to_vec();
        let due = Instant::now() + LATENCY;
        if count == 0 || sender.send((due, bytes)).await.is_err() {
            break;
        }
    }
}
