//! A TCP proxy with a fixed address, whose target and traffic can be changed.
//!
//! Servers choose new ports at every start. Clients and other servers therefore connect through proxies, whose
//! addresses stay valid, and reserved, for the lifetime of the cluster.
//!
//! Proxies also inject network faults. Each of the two directions can be blocked, delayed or limited. A blocked
//! direction behaves like a network that drops packets: bytes wait, neither side sees that the other closed its connection,
//! and new connections get no response until the direction is open again. A rejected direction behaves like a firewall
//! that resets connections.

mod gossip;
mod relay;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::login::ProxyLogin;
use super::tap::Tap;
use super::traffic_rule::{TrafficPolicy, TrafficRule};
use crate::runtime_thread::RuntimeThread;
use crate::wait::pause_for;
use relay::relay;

/// The delay after a failed `accept`.
pub(crate) const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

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
    /// Whether the target is the gateway port of a server.
    is_gateway: bool,
}

impl Settings {
    fn healthy(target: ProxyTarget) -> Self {
        Self {
            target,
            forward: TrafficRule::HEALTHY,
            backward: TrafficRule::HEALTHY,
            losses: 0,
            is_gateway: false,
        }
    }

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

    pub(crate) async fn relay(
        self,
        mut client: TcpStream,
        mut tap: Box<dyn Tap>,
        login: Option<&ProxyLogin>,
    ) {
        tap.admission().await;
        let disconnection = tap.disconnection();
        let tap = Mutex::new(tap);
        tokio::select! {
            biased;
            () = disconnection => {}
            () = relay(&mut client, self.0, Some(&tap), login) => return,
        }
        let mut tap = tap.into_inner();
        if let farewell @ [_, ..] = tap.farewell() {
            let _sent = client.try_write(farewell);
        }
    }
}

/// A target that is no node. Dropping it closes the connections of its route.
#[derive(Debug)]
pub(crate) struct FixedTarget(watch::Sender<Settings>);

impl FixedTarget {
    pub(crate) fn new(address: SocketAddr) -> Self {
        Self(watch::Sender::new(Settings::healthy(ProxyTarget::Forward(
            address,
        ))))
    }

    pub(crate) fn route(&self) -> Route {
        Route(self.0.subscribe())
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
        let (settings, receiver) = watch::channel(Settings::healthy(ProxyTarget::Refuse));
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

    /// Like [`Self::set_target`], for the gateway port of a server.
    pub(crate) fn set_gateway_target(&self, target: ProxyTarget) {
        self.update(|settings| (settings.target, settings.is_gateway) = (target, true));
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
                    Ok((mut stream, _)) => {
                        let settings = settings.clone();
                        tokio::spawn(async move { relay(&mut stream, settings, None, None).await });
                    }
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
