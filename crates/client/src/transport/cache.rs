//! The responses that all clones of a connection share, because requesting them again would be slow or noisy.

use std::collections::BTreeMap;
use std::time::Instant;

use semver::Version;
use tokio::sync::Mutex;

use super::memory::Memory;
use super::raw::RawClient;
use super::seats::SubscriptionRoom;
use super::transfers::Transfers;
use crate::error::RequestError;

/// An API prefix, and the name of a server.
type ServerKey = (String, Option<String>);

#[derive(Debug, Default)]
pub(crate) struct Cache {
    /// The versions of servers before 2.11, which streams do not report.
    pub(crate) old_versions: Mutex<BTreeMap<ServerKey, Option<Version>>>,
    pub(crate) account: Mutex<Option<KnownAccount>>,
    /// What a server has shown, after its name.
    pub(crate) topology: parking_lot::Mutex<Option<(String, Topology)>>,
    pub(crate) subscriptions: SubscriptionRoom,
    /// By API prefix.
    pub(crate) memories: parking_lot::Mutex<BTreeMap<String, Memory>>,
    /// Locked by the request whose response the checks of a leaf connection wait for.
    pub(crate) link_reports: Mutex<()>,
    /// Those of all connections for backups in the background, which share one link.
    pub(crate) background_transfers: Transfers,
    /// The second connection, for exact headers, or when and why it could not be opened.
    pub(crate) raw_client: Mutex<Option<Result<RawClient, (Instant, RequestError)>>>,
}

/// How a server runs JetStream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Topology {
    Standalone,
    Clustered,
}

/// What a server says about a connection.
#[derive(Debug, Clone)]
pub(crate) struct UserInfo {
    pub(crate) account: String,
    pub(crate) server_tags: Vec<String>,
}

/// The user's account.
#[derive(Debug)]
pub(crate) struct KnownAccount {
    pub(crate) user: Option<UserInfo>,
    /// The next server can belong to another system.
    pub(crate) connect_count: u64,
    /// Set if the request has to be repeated.
    pub(crate) until: Option<Instant>,
}
