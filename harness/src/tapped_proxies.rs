//! Addresses for the clients of one application, whose traffic can be observed.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::builder::ClusterBuilder;
use crate::cluster::Cluster;
use crate::error::{Result, io_error};
use crate::node::Node;
use crate::proxy::{ACCEPT_RETRY_DELAY, Route};
use crate::runtime_thread::RuntimeThread;
use crate::tap::Tap;
use crate::wait::pause_for;

type NewTap = Arc<dyn Fn() -> Box<dyn Tap> + Send + Sync>;

/// Fixed addresses that lead to nodes, and pass the bytes of each connection to a [`Tap`].
///
/// Connections are subject to the same faults as those to [`Node::client_url`]. The addresses can be moved to other nodes,
/// also of another cluster. Dropping the value closes the addresses and their connections, and drops all taps.
#[derive(Debug)]
pub struct TappedProxies {
    routes: Vec<(SocketAddr, watch::Sender<Option<Route>>)>,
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
        let thread = RuntimeThread::start().map_err(io_error("starting a thread"))?;
        let new_tap: NewTap = Arc::new(new_tap);
        let mut routes = Vec::new();
        for _ in 0..count {
            let (route, receiver) = watch::channel(None);
            let new_tap = Arc::clone(&new_tap);
            let bound = thread.run(async move {
                let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
                let address = listener.local_addr()?;
                tokio::spawn(serve(listener, receiver, new_tap));
                Ok::<_, io::Error>(address)
            });
            routes.push((bound.await.map_err(io_error("binding a port"))?, route));
        }
        Ok(Self {
            routes,
            _thread: thread,
        })
    }

    /// Returns the URLs for clients.
    pub fn urls(&self) -> Vec<String> {
        let addresses = self.routes.iter().map(|(address, _)| address);
        addresses
            .map(|address| format!("nats://{address}"))
            .collect()
    }

    /// Makes the first address lead to the first node, and so on; with fewer nodes, they repeat. Closes the connections of
    /// each address that led to another node before.
    ///
    /// # Errors
    /// [`Error::UnknownNode`](crate::Error::UnknownNode).
    pub fn lead_to(&self, nodes: &[Node<'_>]) -> Result<()> {
        let route = |node: &Node<'_>| {
            let topology = node.topology;
            topology.node(node.name(), |node| node.client_proxy.route())
        };
        let new: Vec<_> = nodes.iter().map(route).collect::<Result<_>>()?;
        for ((_, route), new) in self.routes.iter().zip(new.iter().cycle()) {
            route.send_if_modified(|route| route.replace(new.clone()).as_ref() != Some(new));
        }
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

async fn serve(listener: TcpListener, routes: watch::Receiver<Option<Route>>, new_tap: NewTap) {
    loop {
        let Ok((client, _)) = listener.accept().await else {
            pause_for(ACCEPT_RETRY_DELAY).await;
            continue;
        };
        let mut routes = routes.clone();
        let Some(route) = routes.borrow_and_update().clone() else {
            continue;
        };
        let tap = new_tap();
        tokio::spawn(async move {
            tokio::select! {
                biased;
                _moved = routes.changed() => {}
                () = route.relay(client, tap) => {}
            }
        });
    }
}
