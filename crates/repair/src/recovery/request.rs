//! What the plan of a recovery is made from.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::RestoreOptions;
use lifeboat_model::internal::finding::Allowances;

#[derive(Clone, Copy)]
pub struct RecoveryRequest<'a> {
    /// All streams, because a healthy one can be a copy of a damaged one.
    pub streams: &'a [SystemStream],
    /// By the ids of their accounts.
    pub connections: &'a BTreeMap<String, Connection>,
    /// The connection to the system account. It shortens the pauses of replicated streams.
    pub system: Option<&'a Connection>,
    pub allowances: &'a Allowances,
    /// The options of a restore that the user has asked for. The damaged stream is then replaced even if it gains nothing, and a
    /// copy only if it would not follow otherwise.
    pub requested: Option<&'a RestoreOptions>,
    /// It needs room for a snapshot of each damaged stream and of its copies.
    pub work_directory: &'a Path,
}

#[derive(Debug, Clone)]
pub struct SystemStream {
    /// `ACCOUNT/STREAM`.
    pub label: String,
    /// The id of its account.
    pub account: String,
    pub name: String,
    /// The labels of its upstreams, by their names in the headers of its messages.
    pub upstreams: BTreeMap<String, String>,
    pub loss: Option<StreamLoss>,
}

impl SystemStream {
    /// Whether it mirrors or sources the stream with this label.
    pub fn copies(&self, label: &str) -> bool {
        self.upstreams.values().any(|upstream| upstream == label)
    }
}

#[derive(Debug, Clone)]
pub struct StreamLoss {
    pub source: LossSource,
    /// Where interrupted replacements have saved the stream, the oldest first.
    pub saved_streams: Vec<PathBuf>,
    /// How many messages its accidents are known to have removed.
    pub messages: u64,
    /// Whether the accident was a lower limit.
    pub has_lowered_limit: bool,
    /// Whether it was deleted, wiped or rolled back.
    pub has_lost_history: bool,
    /// Whether it is in memory, and its servers can restore it only with file storage.
    pub leaves_memory: bool,
}

/// What has the messages that a stream has lost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LossSource {
    /// The last backup before each accident, the oldest first.
    Backups(Vec<PathBuf>),
    /// It has no backup, and a mirror has its earlier history.
    Mirror,
    /// It has lost nothing, but does not follow its upstream, or its replacement was interrupted.
    Itself,
}
