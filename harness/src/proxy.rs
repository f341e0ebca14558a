//! A TCP proxy with a fixed address, whose target and traffic can be changed.
//!
//! Servers choose new ports at every start. Clients and other servers therefore connect through proxies, whose
//! addresses stay valid, and reserved, for the lifetime of the cluster.
//!
//! Proxies also inject network faults. Each of the two directions can be blocked, delayed or limited. A blocked
//! direction behaves like a network that drops packets: bytes wait, neither side sees that the other closed its connection,
//! and new connections get no response until the direction is open again. A rejected direction behaves like a firewall
//! that resets connections.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc, watch};

use crate::runtime_thread::RuntimeThread;
use crate::tap::Tap;
use crate::traffic_rule::{TrafficPolicy, TrafficRule};
use crate::wait::pause_for;

/// The delay after a failed `accept`.
pub(crate) const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);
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

/// Where a proxy forwards connections to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProxyTarget {
    /// Nowhere. Connections are closed immediately, like those to a dead server.
    Refuse,
    /// To a server that is starting. Connections wait until its address is known.
    Hold,
    /// To this address.
    Forward(SocketAddr),
}

/// The settings of a proxy.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Settings {
    target: ProxyTarget,
    /// The rule for bytes to the target.
    forward: TrafficRule,
    /// The rule for bytes from the target.
    backward: TrafficRule,
    /// How many times the bytes that were under way were lost.
    losses: u64,
}

impl Settings {
    /// Whether neither direction is blocked.
    fn is_open(&self) -> bool {
        let mut rules = [&self.forward, &self.backward].into_iter();
        !rules.any(|rule| rule.policy == TrafficPolicy::Block)
    }

    /// The target for new connections.
    fn current_target(&self) -> ProxyTarget {
        let mut rules = [&self.forward, &self.backward].into_iter();
        match rules.any(|rule| rule.policy == TrafficPolicy::Reject) {
            true => ProxyTarget::Refuse,
            false => self.target,
        }
    }

    /// Whether a connection to this address continues. `losses` is the value at its start.
    fn keeps(&self, target: SocketAddr, losses: u64) -> bool {
        self.current_target() == ProxyTarget::Forward(target) && self.losses == losses
    }
}

type SharedTap = Mutex<Box<dyn Tap>>;

/// A direction of a connection through a proxy.
#[derive(Debug, Clone, Copy)]
enum Direction {
    /// To the target.
    Forward,
    /// From the target.
    Backward,
}

impl Direction {
    fn rule(self, settings: &Settings) -> &TrafficRule {
        match self {
            Self::Forward => &settings.forward,
            Self::Backward => &settings.backward,
        }
    }
}

/// The target and the rules of a proxy, for connections that another listener has accepted.
#[derive(Debug, Clone)]
pub(crate) struct Route(watch::Receiver<Settings>);

impl PartialEq for Route {
    fn eq(&self, other: &Self) -> bool {
        self.0.same_channel(&other.0)
    }
}

impl Route {
    pub(crate) fn refuses(&self) -> bool {
        self.0.borrow().current_target() == ProxyTarget::Refuse
    }

    pub(crate) async fn relay(self, client: TcpStream, tap: Box<dyn Tap>) {
        relay(client, self.0, Some(Mutex::new(tap))).await;
    }
}

/// A running proxy. Dropping it closes its address.
#[derive(Debug)]
pub(crate) struct Proxy {
    address: SocketAddr,
    settings: watch::Sender<Settings>,
}

impl Proxy {
    /// Starts a proxy on a free port of an address. It refuses connections until it has a target.
    pub(crate) async fn bind(thread: &RuntimeThread, host: IpAddr) -> io::Result<Self> {
        let (settings, receiver) = watch::channel(Settings {
            target: ProxyTarget::Refuse,
            forward: TrafficRule::HEALTHY,
            backward: TrafficRule::HEALTHY,
            losses: 0,
        });
        let address = thread
            .run(async move {
                let listener = TcpListener::bind((host, 0)).await?;
                let address = listener.local_addr()?;
                tokio::spawn(serve(listener, receiver));
                Ok::<_, io::Error>(address)
            })
            .await?;
        Ok(Self { address, settings })
    }

    /// Returns the address on which the proxy listens.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    pub(crate) fn route(&self) -> Route {
        Route(self.settings.subscribe())
    }

    /// Changes the target. This closes open connections, unless the target stays the same.
    pub(crate) fn set_target(&self, target: ProxyTarget) {
        self.update(|settings| settings.target = target);
    }

    /// Changes the traffic rules, also for open connections.
    pub(crate) fn set_rules(&self, forward: TrafficRule, backward: TrafficRule) {
        self.update(|settings| (settings.forward, settings.backward) = (forward, backward));
    }

    /// Ends all connections, and loses the bytes that have not arrived, as if one side had lost its power.
    pub(crate) fn lose_traffic(&self) {
        self.update(|settings| settings.losses += 1);
    }

    fn update(&self, change: impl FnOnce(&mut Settings)) {
        self.settings.send_if_modified(|settings| {
            let before = settings.clone();
            change(settings);
            *settings != before
        });
    }
}

/// Accepts connections until the proxy is dropped.
async fn serve(listener: TcpListener, mut settings: watch::Receiver<Settings>) {
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                match accepted {
                    Ok((stream, _)) => drop(tokio::spawn(relay(stream, settings.clone(), None))),
                    // Most likely, there are no free file descriptors. An immediate retry would be a busy loop.
                    Err(_) => pause_for(ACCEPT_RETRY_DELAY).await,
                }
            }
            changed = settings.changed() => {
                if changed.is_err() {
                    return;
                }
            }
        }
    }
}

/// Relays one connection until either side closes it or the target changes.
async fn relay(
    mut client: TcpStream,
    mut settings: watch::Receiver<Settings>,
    tap: Option<SharedTap>,
) {
    let mut early = BytesMut::new();
    let losses = settings.borrow().losses;
    let Some(target) = wait_for_target(&mut client, &mut early, &mut settings).await else {
        return;
    };
    let Ok(mut server) = TcpStream::connect(target).await else {
        return;
    };
    // Servers batch their messages already. Nagle's algorithm would only add latency.
    let _nodelay = (client.set_nodelay(true), server.set_nodelay(true));
    {
        let (client_read, client_write) = client.split();
        let (server_read, server_write) = server.split();
        let forward = copy(
            client_read,
            server_write,
            early,
            settings.clone(),
            (Direction::Forward, tap.as_ref()),
            losses,
        );
        let backward = copy(
            server_read,
            client_write,
            BytesMut::new(),
            settings.clone(),
            (Direction::Backward, tap.as_ref()),
            losses,
        );
        tokio::select! {
            _closed = async { tokio::try_join!(forward, backward) } => {}
            _changed = settings.wait_for(|settings| !settings.keeps(target, losses)) => {}
        }
    }
    // In a partition, neither side sees that the other closed the connection. An error means that the proxy was
    // dropped.
    let _open = settings.wait_for(Settings::is_open).await;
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
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    early: BytesMut,
    mut settings: watch::Receiver<Settings>,
    (direction, tap): (Direction, Option<&SharedTap>),
    losses: u64,
) -> io::Result<()> {
    let tap = || tap.map(|tap| tap.lock().unwrap_or_else(PoisonError::into_inner));
    let (queue, mut queued) = mpsc::unbounded_channel::<(Instant, Bytes)>();
    let free_space = Semaphore::new(MAX_QUEUED);
    let rules = settings.clone();
    let arrival = || Instant::now() + direction.rule(&rules.borrow()).delay.min(MAX_DELAY);
    let read = async {
        let queue = queue;
        let mut buffer = early;
        loop {
            let arrives = arrival();
            let bytes = buffer.split().freeze();
            if let (Direction::Forward, Some(mut tap)) = (direction, tap()) {
                tap.client_sent(&bytes);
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
                if let (Direction::Backward, Some(mut tap)) = (direction, tap()) {
                    tap.client_receives(&part);
                }
                to.write_all(&part).await?;
                free_space.add_permits(part.len());
            }
        }
        wait_until_open(&mut settings, direction, losses).await?;
        to.shutdown().await
    };
    tokio::try_join!(read, write).map(drop)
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
