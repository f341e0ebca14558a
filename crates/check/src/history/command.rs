//! What the command of an `exec` step did, apart from its changes to streams.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

/// A command that has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct CommandRecord {
    /// The command on one line.
    pub command: String,
    /// The backup that it makes.
    pub backup: Option<String>,
    /// The backup that it restores.
    pub restores: Option<String>,
    /// How it failed, such as `exited with 1`.
    pub failure: Option<String>,
    pub last_lines: Vec<String>,
    /// The file with its output, relative to the artifacts.
    pub log: String,
    pub clues: BTreeSet<Clue>,
}

/// What the drill noticed while a command ran. The likeliest reasons for a failure come first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[doc(hidden)]
pub enum Clue {
    /// It logged in as a user that production does not have.
    UnknownUser {
        name: String,
    },
    UserOfOtherAccount {
        name: String,
        account: String,
    },
    NoLogin,
    NoTls,
    TlsFailed {
        reason: String,
    },
    Denied {
        user: String,
        denial: Denial,
    },
    /// It asked for a snapshot without consumers.
    WithoutConsumers,
    /// A chunk of a restore reached no server.
    ChunkWithoutResponders,
    /// It used the drill's user, although production restricts its users.
    DrillUser,
    /// Its login was replaced by the drill's user, because the users of production are unknown.
    ReplacedLogin,
    /// Likewise, although the JWT of the login has permissions.
    UnknownCredentials {
        name: String,
    },
    /// The permissions of its user are in the JWT of the account, which the drill does not have.
    ScopedUser {
        name: String,
    },
    /// A wrapper refused a call that named servers outside of the drill.
    OtherServer,
    NeverConnected,
    HiddenTool {
        name: String,
    },
    /// It named a certificate or credentials file that this machine lacks.
    AbsentFile {
        path: String,
    },
}

/// A permission that a server has refused, with its subject.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[doc(hidden)]
pub enum Denial {
    Subscribe(String),
    Publish(String),
}

impl fmt::Display for Denial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Subscribe(subject) => write!(f, "subscribe to {subject}"),
            Self::Publish(subject) => write!(f, "publish to {subject}"),
        }
    }
}
