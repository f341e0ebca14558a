//! Start real NATS JetStream clusters in your tests, and inject faults into them.
//!
//! ```
//! use lifeboat_harness::Cluster;
//!
//! #[tokio::main]
//! async fn main() -> lifeboat_harness::Result<()> {
//!     // Start three servers, and wait until they have formed a cluster.
//!     let cluster = Cluster::builder().nodes(3).start().await?;
//!
//!     // Lose a node together with its disk, and replace it, as an operator would.
//!     cluster.node("n2").kill().await?;
//!     cluster.node("n2").wipe().await?;
//!     cluster.peer_remove("n2").await?;
//!     let replacement = cluster.add_node().await?;
//!     assert_eq!(replacement.name(), "n4");
//!     Ok(())
//! } // The servers are stopped and their files deleted when `cluster` is dropped.
//! ```
//!
//! To connect, pass [`Cluster::client_urls`] and [`Cluster::credentials`] to any NATS client.
//!
//! # Features
//! - **Real servers.** The harness runs `nats-server` binaries. It finds or downloads the requested version, see
//!   [`ServerRequest`].
//! - **No waiting in tests.** When [`ClusterBuilder::start`] returns, all nodes are healthy, agree on a meta
//!   leader, and accept requests.
//! - **Stable addresses.** Client URLs stay the same when nodes restart.
//! - **Many faults.** Kill, pause, upgrade or wipe a [`Node`]; cut its power, fail, slow down or fill up its disk,
//!   corrupt its store or limit its memory. Partition the network, or limit it, with [`Cluster::between`].
//! - **Regions.** [`ClusterBuilder::region`] starts a supercluster, and a [`Region`] is lost in one step.
//! - **Accounts.** Several [accounts](ClusterBuilder::accounts) can [copy](ClusterBuilder::import_streams) each other's
//!   streams, also in [operator mode](ClusterBuilder::operator).
//! - **Your configuration.** [`ClusterBuilder::server_config`] takes limits and timing from a production file.
//! - **Processes or containers.** Both [runtimes](Runtime) have the same API. Containers need the Cargo feature
//!   `containers`. Some faults need permissions or a certain runtime; declare them with [`ClusterBuilder::require`].
//! - **Reliable cleanup.** Servers, files and containers are removed even if the test process is killed. On
//!   systems other than Linux, local server processes survive a SIGKILL of the test process.
//! - **Logs of failed tests.** After a panic, the harness keeps configurations, logs and stores, and prints their
//!   directory.
//!
//! The harness itself makes no assertions about your data. Use [`wait::until`] to wait for a condition with a
//! deadline: its error contains the last observed state.
//!
//! # Limits of health checks
//! [`Health`] and the `current` flags of peers are what the *servers* report, and they can be wrong. A removed
//! server reports that it is healthy, and a leader can consider a replica current that has no messages yet. To
//! check replication, compare the state of the replicas, which every node reports for its own one: see
//! [`JetStreamView::stream`].
//!
//! # Watchdog for containers
//! With `Runtime::Container`, the harness starts your test program a second time, as a watchdog that removes the
//! containers if the first process dies. This second process exits before it reaches `main`.

#![warn(missing_docs)]

mod accounts;
mod api_client;
mod binary;
mod bootstrap;
mod builder;
mod capability;
mod cluster;
mod config;
mod config_check;
mod config_usage;
mod error;
mod faults;
mod groups;
#[doc(hidden)]
pub mod internal;
mod leaf_nodes;
mod monitor;
mod network;
mod node;
mod node_state;
mod observed;
mod processes;
mod readiness;
mod region;
mod reload;
mod runtime;
mod runtime_thread;
mod server_config;
mod server_log;
mod tags;
mod tapped_proxies;
mod temp_dir;
mod topology;
mod users;

/// Compiles the code in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

/// Bounded waits: poll a condition until it holds or a deadline passes, and report what was seen last.
pub mod wait {
    pub use lifeboat_wait::{Probe, TimedOut, pause_for, until};
}

pub use binary::{
    Cache, CachedServer, DEFAULT_VERSION, KNOWN_VERSIONS, ServerBinary, ServerRequest,
    ServerSource, choose_version, newer_release, parse_version,
};
pub use builder::{ClusterBuilder, MAX_NODES};
pub use capability::Capability;
pub use cluster::Cluster;
pub use config_usage::ConfigUsage;
pub use error::{BinaryError, Error, Result};
pub use faults::partition::NetworkPath;
pub use groups::stream_group::StreamMembers;
pub use monitor::{
    AccountView, ConsumerView, GroupView, Health, JetStreamView, MetaView, Monitor, PeerView,
    StreamState, StreamView,
};
pub use network::login::{LoginProblem, ProxyLogin, ProxyTls};
pub use network::tap::{Cue, Direction, Passage, Tap};
pub use node::Node;
pub use node_state::NodeState;
pub use region::Region;
pub use runtime::Runtime;
#[cfg(feature = "containers")]
pub use runtime::container::{ContainerEngine, copy_server_of_image, identify_image};
pub use runtime::store_area::StoreArea;
pub use server_config::{ConfigError, ServerConfig};
pub use tapped_proxies::TappedProxies;
pub use temp_dir::temp_dir;
pub use users::credentials::Credentials;
