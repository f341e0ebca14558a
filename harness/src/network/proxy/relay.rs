//! One connection through a proxy.

use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::net::tcp::ReadHalf;
use tokio::sync::{Semaphore, mpsc, watch};

use super::gossip::take_without_gossip;
use super::{ProxyTarget, Settings};
use crate::network::login::{Client, LoginProblem, ProxyLogin};
use crate::network::tap::{Direction, Passage, Tap};
use crate::network::traffic_rule::TrafficRule;
use crate::wait::pause_for;

/// The size of a new read buffer.
const BUFFER_SIZE: usize = 64 << 10;
/// A read buffer with less free space than this is extended.
const MIN_READ_SIZE: usize = 4 << 10;
/// Maximum number of bytes that are queued in one direction of a connection. More bytes wait in the sender's
/// socket.
const MAX_QUEUED: usize = 2 << 20;
/// Maximum number of bytes that are read from a new connection before its target is connected. Servers send a line
/// or two.
const MAX_EARLY: usize = 64 << 10;
/// Longer delays are reduced to this one.
const MAX_DELAY: Duration = Duration::from_secs(3600);

type SharedTap = Mutex<Box<dyn Tap>>;

impl Direction {
    fn rule(self, settings: &Settings) -> &TrafficRule {
        match self {
            Self::Forward => &settings.forward,
            Self::Backward => &settings.backward,
        }
    }
}

/// Relays one connection until either side closes it or the target changes.
pub(super) async fn relay(
    client: &mut TcpStream,
    mut settings: watch::Receiver<Settings>,
    tap: Option<&SharedTap>,
    login: Option<&ProxyLogin>,
) {
    let mut early = BytesMut::new();
    let losses = settings.borrow().losses;
    let Some(target) = wait_for_target(client, &mut early, &mut settings).await else {
        return;
    };
    let Ok(mut server) = TcpStream::connect(target).await else {
        return;
    };
    // Servers batch their messages already. Nagle's algorithm would only add latency.
    let _nodelay = (client.set_nodelay(true), server.set_nodelay(true));
    let rules = settings.clone();
    let relayed = async {
        let socket = client.peer_addr().ok().zip(client.local_addr().ok());
        let (reader, writer) = client.split();
        let mut client = Client {
            reader: Box::new(reader),
            writer: Box::new(writer),
            sent: early,
        };
        let (mut server_read, server_write) = server.split();
        let mut received = BytesMut::new();
        if let Some(login) = login {
            let info = wait_for_info(login, &mut client, &mut server_read, &mut received).await?;
            let delay = rules.borrow().backward.delay.min(MAX_DELAY);
            if !delay.is_zero() {
                pause_for(delay).await;
            }
            let mut rules = rules.clone();
            (wait_until_open(&mut rules, Direction::Backward, losses).await).ok()?;
            client = log_in(login, client, &info, socket, tap).await?;
        }
        let forward = copy(
            client.reader,
            server_write,
            client.sent,
            rules.clone(),
            Direction::Forward,
            tap,
            losses,
        );
        let backward = copy(
            server_read,
            client.writer,
            received,
            rules,
            Direction::Backward,
            tap,
            losses,
        );
        tokio::try_join!(forward, backward).ok()
    };
    tokio::select! {
        _closed = relayed => {}
        _changed = settings.wait_for(|settings| !settings.keeps(target, losses)) => {}
    }
    // In a partition, neither side sees that the other closed the connection. An error means that the proxy was
    // dropped.
    let _open = settings.wait_for(Settings::is_open).await;
}

/// Returns the `INFO` for a client. A paused server sends none, so this also ends if the client gives up without a word.
async fn wait_for_info(
    login: &ProxyLogin,
    client: &mut Client<'_>,
    server: &mut ReadHalf<'_>,
    received: &mut BytesMut,
) -> Option<Vec<u8>> {
    let client_closed = async {
        let Client { reader, sent, .. } = client;
        if !sent.is_empty() || reader.read_buf(sent).await.unwrap_or_default() > 0 {
            std::future::pending::<()>().await;
        }
    };
    tokio::select! {
        biased;
        info = login.read_info(server, received) => info,
        () = client_closed => None,
    }
}

/// Greets a client, and replaces its login. The server decides about a login that may not be replaced.
async fn log_in<'a>(
    login: &ProxyLogin,
    client: Client<'a>,
    info: &[u8],
    socket: Option<(SocketAddr, SocketAddr)>,
    tap: Option<&SharedTap>,
) -> Option<Client<'a>> {
    let report = |problem: LoginProblem| {
        if let Some(tap) = tap {
            tap.lock().login_failed(&problem);
        }
    };
    if let Some(tap) = tap {
        tap.lock().client_receives(info);
    }
    let (mut client, mut fields) = login.greet(client, info).await.map_err(report).ok()?;
    let replaced = login.replace(&mut fields, socket).await;
    replaced.unwrap_or_else(report);
    client.connect_with(fields);
    Some(client)
}

/// Waits until a new connection can be forwarded, and returns the address of the target.
///
/// This needs both directions to be open, like a TCP handshake. Meanwhile, reads what the client sends into
/// `early`. Returns `None` if the proxy refuses connections, or if the client gives up.
async fn wait_for_target(
    client: &mut TcpStream,
    early: &mut BytesMut,
    settings: &mut watch::Receiver<Settings>,
) -> Option<SocketAddr> {
    let target_known = async {
        let decided = |settings: &Settings| {
            settings.is_open() && settings.current_target() != ProxyTarget::Hold
        };
        match settings.wait_for(decided).await.ok()?.current_target() {
            ProxyTarget::Forward(target) => Some(target),
            ProxyTarget::Refuse | ProxyTarget::Hold => None,
        }
    };
    // During a partition, servers reconnect again and again. Abandoned connections must not pile up.
    let client_closed = async {
        while early.len() < MAX_EARLY {
            if client.read_buf(early).await.unwrap_or_default() == 0 {
                return;
            }
        }
        std::future::pending().await
    };
    tokio::select! {
        biased;
        target = target_known => target,
        () = client_closed => None,
    }
}

/// Copies bytes in one direction until the sender closes the connection. Starts with the bytes in `early`.
///
/// # Errors
/// If the receiver closed the connection, or if the bytes under way were lost. `losses` is the value at the start.
async fn copy(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    early: BytesMut,
    mut settings: watch::Receiver<Settings>,
    direction: Direction,
    tap: Option<&SharedTap>,
    losses: u64,
) -> io::Result<()> {
    let (queue, mut queued) = mpsc::unbounded_channel::<(Instant, Bytes)>();
    let free_space = Semaphore::new(MAX_QUEUED);
    let rules = settings.clone();
    let has_gossip = matches!(direction, Direction::Backward) && rules.borrow().is_gateway;
    let arrival = || Instant::now() + direction.rule(&rules.borrow()).delay.min(MAX_DELAY);
    let read = async {
        let queue = queue;
        let mut buffer = early;
        loop {
            let arrives = arrival();
            let bytes = if has_gossip {
                take_without_gossip(&mut buffer)
            } else {
                buffer.split().freeze()
            };
            if let (Direction::Forward, Some(tap)) = (direction, tap) {
                tap.lock().client_sent(&bytes);
            }
            // The writer returns these permits.
            let permits = free_space.acquire_many(u32::try_from(bytes.len()).unwrap_or(u32::MAX));
            if let Ok(permits) = permits.await {
                permits.forget();
            }
            if queue.send((arrives, bytes)).is_err() {
                return Ok(());
            }
            if buffer.capacity() < MIN_READ_SIZE {
                buffer.reserve(BUFFER_SIZE);
            }
            // A read error means that the sender is gone, too.
            if from.read_buf(&mut buffer).await.unwrap_or_default() == 0 {
                // The end of the stream is delayed like its content.
                let _sent = queue.send((arrival(), Bytes::new()));
                return Ok(());
            }
        }
    };
    let write = async {
        while let Some((arrives, mut bytes)) = queued.recv().await {
            let remaining = arrives.saturating_duration_since(Instant::now());
            if !remaining.is_zero() {
                pause_for(remaining).await;
            }
            while !bytes.is_empty() {
                let bandwidth = direction.rule(&settings.borrow()).bandwidth.clone();
                let part = match bandwidth {
                    Some(bandwidth) => bytes.split_to(bandwidth.send(bytes.len()).await),
                    None => std::mem::take(&mut bytes),
                };
                wait_until_open(&mut settings, direction, losses).await?;
                pass_on(&part, &mut to, direction, tap).await?;
                free_space.add_permits(part.len());
            }
        }
        wait_until_open(&mut settings, direction, losses).await?;
        to.shutdown().await
    };
    tokio::try_join!(read, write).map(drop)
}

/// Writes bytes, or what a tap puts in their place.
async fn pass_on(
    bytes: &[u8],
    to: &mut (impl AsyncWrite + Unpin),
    direction: Direction,
    tap: Option<&SharedTap>,
) -> io::Result<()> {
    let observer = tap.filter(|_| direction == Direction::Backward);
    let Some(passages) = tap.and_then(|tap| tap.lock().intercept(direction, bytes)) else {
        return write_observed(bytes, to, observer).await;
    };
    for passage in passages {
        match passage {
            Passage::Bytes(bytes) => write_observed(&bytes, to, observer).await?,
            Passage::Pause(end) => end.await,
        }
    }
    Ok(())
}

async fn write_observed(
    bytes: &[u8],
    to: &mut (impl AsyncWrite + Unpin),
    observer: Option<&SharedTap>,
) -> io::Result<()> {
    if let Some(tap) = observer {
        tap.lock().client_receives(bytes);
    }
    to.write_all(bytes).await?;
    // TLS keeps what the socket did not take at once.
    to.flush().await
}

/// Waits until a direction is open.
///
/// # Errors
/// If the bytes were lost in the meantime. The direction can open right after that, so both are checked together.
async fn wait_until_open(
    settings: &mut watch::Receiver<Settings>,
    direction: Direction,
    losses: u64,
) -> io::Result<()> {
    let open = settings.wait_for(|settings| direction.rule(settings).forwards());
    let settings = open.await.map_err(io::Error::other)?;
    if settings.losses == losses {
        Ok(())
    } else {
        Err(io::ErrorKind::ConnectionReset.into())
    }
}
