//! The parts of a store that can be copied, replaced and wiped.

use std::fmt;
use std::path::{Path, PathBuf};

use crate::config::{ClusterSettings, SYSTEM_ACCOUNT};
use crate::users::operator::RESOLVER_DIRECTORY;

/// A part of a node's `JetStream` store.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum StoreArea {
    /// The entire store, as after the loss of a disk.
    All,
    /// The node's replica of one stream, with its consumers. The Raft logs are not part of it.
    Stream {
        /// The account of the stream.
        account: String,
        /// The name of the stream.
        stream: String,
    },
    /// The Raft state of the meta group: which streams exist, and on which nodes.
    MetaGroup,
    /// The JWTs of the accounts, in [operator mode](crate::ClusterBuilder::operator).
    Resolver,
    /// The meta group below the system account with this id.
    MetaGroupOf(String),
    /// The directories of all Raft groups, below the system account with this id.
    RaftGroupsOf(String),
}

impl StoreArea {
    /// Replaces the name of an account with that of its directory.
    pub(crate) fn in_cluster(&self, cluster: &ClusterSettings) -> Self {
        match self {
            Self::Stream { account, stream } => {
                let user = cluster.accounts.iter().find(|one| one.account == *account);
                Self::Stream {
                    account: user.map_or(account, |user| &user.account_id).clone(),
                    stream: stream.clone(),
                }
            }
            Self::MetaGroup => Self::MetaGroupOf(cluster.system.account_id.clone()),
            Self::All | Self::Resolver | Self::MetaGroupOf(_) | Self::RaftGroupsOf(_) => {
                self.clone()
            }
        }
    }

    /// Returns the path relative to the store directory.
    pub(crate) fn path(&self) -> PathBuf {
        let accounts = Path::new("jetstream");
        match self {
            Self::All => PathBuf::new(),
            Self::Stream { account, stream } => accounts.join(account).join("streams").join(stream),
            Self::MetaGroup => Self::MetaGroupOf(SYSTEM_ACCOUNT.to_owned()).path(),
            Self::MetaGroupOf(system) => Self::RaftGroupsOf(system.clone()).path().join("_meta_"),
            Self::RaftGroupsOf(system) => accounts.join(system).join("_js_"),
            Self::Resolver => PathBuf::from(RESOLVER_DIRECTORY),
        }
    }
}

impl fmt::Display for StoreArea {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("the entire store"),
            Self::Stream { account, stream } => write!(f, "stream {stream} of account {account}"),
            Self::Resolver => f.write_str("the resolver"),
            Self::MetaGroup | Self::MetaGroupOf(_) => f.write_str("the meta group"),
            Self::RaftGroupsOf(_) => f.write_str("the Raft groups"),
        }
    }
}
