//! What the command of an `exec` step did, apart from its changes to streams.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

/// A command that has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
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
pub enum Clue {
    /// It logged in as a user that production does not have.
    UnknownUser {
        name: String,
    },
    UserOfOtherAccount {
        name: String,
        account: String,
    },
    BarredUser {
        name: String,
        bar: Bar,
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
    /// Likewise, although the drill has other users of production.
    UnlistedLogin,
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
    /// The kernel denied an access. `setting` is the line of the scenario that would allow it.
    Confined {
        barrier: Barrier,
        setting: Option<String>,
    },
    NeverConnected,
    HiddenTool {
        name: String,
    },
    /// It named a certificate or credentials file that this machine lacks.
    AbsentFile {
        path: String,
    },
}

/// Why servers refuse a user that they know.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Bar {
    Expired,
    ConnectionType,
}

/// What a confined command could not reach, as far as its output shows.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Barrier {
    Path(String),
    Address(String),
    /// The file to which it could not create a hard link.
    Link(String),
    /// A process that the command has not started.
    Process,
    Unknown,
}

impl Clue {
    /// Whether the servers turned the command, or one of its requests, away.
    pub fn is_refusal(&self) -> bool {
        matches!(
            self,
            Self::UnknownUser { .. }
                | Self::UserOfOtherAccount { .. }
                | Self::BarredUser { .. }
                | Self::NoLogin
                | Self::NoTls
                | Self::TlsFailed { .. }
                | Self::Denied { .. }
                | Self::ChunkWithoutResponders
        )
    }
}

impl Barrier {
    pub fn describe(&self, setting: Option<&str>) -> String {
        let setting = setting.unwrap_or("confine = { write = [\"DIRECTORY\"] }");
        match self {
            Self::Path(path) => format!(
                "the drill kept it from writing to {path}; let it write below $LIFEBOAT_WORK, or only if a drill may overwrite and delete all that is there, set `{setting}`"
            ),
            Self::Address(address) => format!(
                "the drill kept it from connecting to {address}; let it use $NATS_URL, or if a drill may reach that port on any host, set `{setting}`"
            ),
            Self::Link(path) => format!(
                "the confinement of the drill kept it from creating a hard link to {path}; let it copy the file, or only if a drill may overwrite and delete all that is there, set `{setting}`"
            ),
            Self::Process => String::from(
                "the drill kept it from signalling other processes; use steps such as `stop` and `stop_app` instead",
            ),
            Self::Unknown => String::from(
                "an access was denied, and the output does not say which; scripts may write only below $LIFEBOAT_WORK and connect only to the drill, unless you set `confine = { write = [\"PATH\"], ports = [PORT] }`",
            ),
        }
    }
}

/// A permission that a server has refused, with its subject.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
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
