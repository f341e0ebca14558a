//! The responses that all clones of a connection share, because requesting them again would be slow or noisy.

use std::collections::BTreeMap;
use std::time::Instant;

use semver::Version;
use tokio::sync::Mutex;

use super::error::RequestError;
use super::memory::Memory;
use super::raw::RawClient;
use super::seats::SubscriptionRoom;
use super::transfers::Transfers;

/// An API prefix, and the name of a server.
type ServerKey = (String, Option<String>);

#[derive(Debug, Default)]
pub(super) struct Cache {
    /// The versions of servers before 2.11, which streams do not report.
    pub(super) old_versions: Mutex<BTreeMap<ServerKey, Option<Version>>>,
    pub(super) account: Mutex<Option<KnownAccount>>,
    /// What a server has shown, after its name.
    pub(super) topology: parking_lot::Mutex<Option<(String, Topology)>>,
    pub(super) subscriptions: SubscriptionRoom,
    /// By API prefix.
    pub(super) memories: parking_lot::Mutex<BTreeMap<String, Memory>>,
    /// Locked by the request whose response the checks of a leaf connection wait for.
    pub(super) link_reports: Mutex<()>,
    /// Those of all connections for backups in the background, which share one link.
    pub(super) background_transfers: Transfers,
    /// The second connection, for exact headers, or when and why it could not be opened.
    pub(super) raw_client: Mutex<Option<Result<RawClient, (Instant, RequestError)>>>,
}

/// How a server runs JetStream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Topology {
    Standalone,
    Clustered,
}

/// What a server says about a connection.
#[derive(Debug, Clone)]
pub(super) struct UserInfo {
    pub(super) account: String,
    pub(super) server_tags: Vec<String>,
}

/// The user's account.
#[derive(Debug)]
pub(super) struct KnownAccount {
    pub(super) user: Option<UserInfo>,
    /// The next server can belong to another system.
    pub(super) connect_count: u64,
    /// Set if the request has to be repeated.
    pub(super) until: Option<Instant>,
}
