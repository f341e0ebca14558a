//! Addresses for the clients of one application, whose traffic can be observed.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::builder::ClusterBuilder;
use crate::cluster::Cluster;
use crate::error::{Result, io_error};
use crate::network::login::ProxyLogin;
use crate::network::proxy::{ACCEPT_RETRY_DELAY, FixedTarget, Route};
use crate::network::tap::Tap;
use crate::node::Node;
use crate::runtime_thread::RuntimeThread;
use crate::wait::pause_for;

type NewTap = Arc<dyn Fn() -> Box<dyn Tap> + Send + Sync>;

/// Fixed addresses that lead to nodes, and pass the bytes of each connection to a [`Tap`].
///
/// Like a load balancer, each address passes a new connection to the next node that does not refuse it. So a client with one
/// URL survives the loss of a node. Connections are subject to the same faults as those to [`Node::client_url`]. Dropping
/// the value closes the addresses and their connections, and drops all taps.
#[derive(Debug)]
pub struct TappedProxies {
    addresses: Vec<SocketAddr>,
    login: Option<Arc<ProxyLogin>>,
    routes: watch::Sender<Vec<Route>>,
    target: Option<FixedTarget>,
    /// Not the thread of a cluster, so that taps do not delay the traffic between servers.
    _thread: RuntimeThread,
}

impl TappedProxies {
    /// Opens `count` addresses on the loopback interface. They refuse connections until [`Self::lead_to`] is called.
    /// `new_tap` is called for each connection.
    ///
    /// # Errors
    /// [`Error::Io`](crate::Error::Io) if no port is free.
    pub async fn bind(
        count: usize,
        new_tap: impl Fn() -> Box<dyn Tap> + Send + Sync + 'static,
    ) -> Result<Self> {
        Self::open(count, None, None, Arc::new(new_tap)).await
    }

    /// Like [`Self::bind`], for clients with logins of their own. Taps see the replaced login, and no TLS.
    ///
    /// # Errors
    /// [`Error::Io`](crate::Error::Io) if no port is free.
    pub async fn bind_with_login(
        count: usize,
        login: ProxyLogin,
        new_tap: impl Fn() -> Box<dyn Tap> + Send + Sync + 'static,
    ) -> Result<Self> {
        Self::bind_at(None, count, login, new_tap).await
    }

    /// Like [`Self::bind_with_login`], with a fixed port for the first address.
    pub async fn bind_at(
        port: Option<u16>,
        count: usize,
        login: ProxyLogin,
        new_tap: impl Fn() -> Box<dyn Tap> + Send + Sync + 'static,
    ) -> Result<Self> {
        Self::open(count, port, Some(Arc::new(login)), Arc::new(new_tap)).await
    }

    /// Opens one address that leads to a server of any protocol, such as a database.
    pub async fn bind_before(
        target: SocketAddr,
        new_tap: impl Fn() -> Box<dyn Tap> + Send + Sync + 'static,
    ) -> Result<Self> {
        let mut proxies = Self::bind(1, new_tap).await?;
        let target = proxies.target.insert(FixedTarget::new(target));
        proxies.routes.send_replace(vec![target.route()]);
        Ok(proxies)
    }

    /// The addresses on which the proxies listen.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    async fn open(
        count: usize,
        mut first_port: Option<u16>,
        login: Option<Arc<ProxyLogin>>,
        new_tap: NewTap,
    ) -> Result<Self> {
        let thread = RuntimeThread::start().map_err(io_error("starting a thread"))?;
        let (routes, mut addresses) = (watch::Sender::new(Vec::new()), Vec::new());
        for first in 0..count {
            let (receiver, new_tap) = (routes.subscribe(), Arc::clone(&new_tap));
            let login = login.clone();
            let port = first_port.take().unwrap_or(0);
            let bound = thread.run(async move {
                let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
                let address = listener.local_addr()?;
                tokio::spawn(serve(listener, first, receiver, login, new_tap));
                Ok::<_, io::Error>(address)
            });
            addresses.push(bound.await.map_err(io_error("binding a port"))?);
        }
        Ok(Self {
            addresses,
            login,
            routes,
            target: None,
            _thread: thread,
        })
    }

    /// Returns the URLs for clients.
    pub fn urls(&self) -> Vec<String> {
        let url = |address: &SocketAddr| match &self.login {
            Some(login) => login.url(*address),
            None => format!("nats://{address}"),
        };
        self.addresses.iter().map(url).collect()
    }

    /// Makes the addresses lead to these nodes, which may be of another cluster, and closes the connections to all others.
    /// The first connection to the first address goes to the first node, and so on.
    ///
    /// # Errors
    /// [`Error::UnknownNode`](crate::Error::UnknownNode).
    pub fn lead_to(&self, nodes: &[Node<'_>]) -> Result<()> {
        let route = |node: &Node<'_>| {
            let topology = node.topology;
            topology.node(node.name(), |node| node.client_proxy.route())
        };
        let routes = nodes.iter().map(route).collect::<Result<_>>()?;
        self.routes.send_replace(routes);
        Ok(())
    }
}

impl ClusterBuilder {
    /// Gives the users of the first account and of the system account the names and passwords that they have in another
    /// cluster, so that a client can move from there to this one.
    #[must_use]
    pub fn logins_of(mut self, other: &Cluster) -> Self {
        let logins = [other.credentials(), other.system_credentials()];
        self.logins = Some(logins.map(Clone::clone));
        self
    }
}

/// Accepts connections. `turn` selects the route that is tried first.
async fn serve(
    listener: TcpListener,
    mut turn: usize,
    routes: watch::Receiver<Vec<Route>>,
    login: Option<Arc<ProxyLogin>>,
    new_tap: NewTap,
) {
    loop {
        let Ok((client, _)) = listener.accept().await else {
            pause_for(ACCEPT_RETRY_DELAY).await;
            continue;
        };
        let all = routes.borrow().clone();
        let mut candidates = all.iter().enumerate().cycle().skip(turn).take(all.len());
        let Some((index, route)) = candidates.find(|(_, route)| !route.refuses()) else {
            continue;
        };
        turn = index + 1;
        let (route, mut routes, tap) = (route.clone(), routes.clone(), new_tap());
        let login = login.clone();
        tokio::spawn(async move {
            let relay = route.clone().relay(client, tap, login.as_deref());
            tokio::select! {
                biased;
                _moved = routes.wait_for(|routes| !routes.contains(&route)) => {}
                () = relay => {}
            }
        });
    }
}
