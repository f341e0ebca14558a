//! What other programs than the drill did to a stream.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::account::ConsumerState;

/// The name of the first backup of a stream that the servers announced. Scenarios can't use it.
pub const OBSERVED: &str = "(observed)";

/// An operation of another program, such as a script. Its content is unknown, and it is recorded afterwards. Times are
/// microseconds since the drill started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum OutsideOperation {
    /// The stream was backed up.
    #[non_exhaustive]
    Backup {
        /// Name of the backup in the scenario.
        backup: String,
        /// The backup must have what was acknowledged before this time.
        began_us: u64,
        /// The backup must have the messages up to this sequence, if the servers announced one.
        last_sequence: Option<u64>,
    },
    /// The stream was deleted. That excuses no loss.
    Deletion,
    /// The stream was restored, from this backup or a later one.
    #[non_exhaustive]
    Restore {
        /// Name of the backup in the scenario.
        backup: String,
        /// The earliest time at which the old stream ended.
        began_us: u64,
        /// The latest time at which the restored stream began.
        ended_us: u64,
    },
    /// A later command began another backup of the stream, which only the servers announced.
    OtherBackup,
    /// What the stream had after the program had run or changed it.
    Left(Inventory),
    /// A command has ended, and the stream did not respond to the request for an inventory.
    Unlisted,
    /// The servers announced nothing of the last restore, so its command can only have replaced files.
    Unannounced,
    /// The command of the last restore had no store, and the servers announced no change of any stream.
    Untouched,
    /// Likewise, but servers were stopped or started, so it can have replaced their files.
    Restarted,
    /// The command of the last restore has changed other streams, and not this one.
    Omitted,
    /// What a declared stream was like after a restore, before a step that another restore follows.
    Recovered {
        /// How it and its consumers differed from the intended ones.
        differences: Vec<String>,
        consumers: BTreeMap<String, ConsumerState>,
    },
    /// The servers did not find the stream before a command with a restore, or a release has lost the files of all of them.
    Gone,
    /// The servers announced that they have loaded a backup of the stream, or the drill could not hear them.
    Uploaded,
    /// While a command ran, a client purged or deleted messages.
    Removal,
    /// What the stream had between two steps of a lab. Not set if the servers did not find it.
    Held(Option<Inventory>),
}

/// The messages of a stream at one instant, as its leader reported them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inventory {
    /// The instant is between this time and that of the event.
    pub requested_us: u64,
    pub last_sequence: u64,
    /// When the message with that sequence was stored, in nanoseconds since 1970.
    pub last_time_ns: Option<i64>,
    pub messages: u64,
    pub bytes: u64,
    /// The first and last sequence of each range of messages, in order. They can include gaps if those are too many.
    pub ranges: Vec<(u64, u64)>,
    /// The number of messages of each subject, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subjects: Option<BTreeMap<String, u64>>,
}

impl Inventory {
    /// Whether its ranges include no gaps.
    pub(crate) fn is_exact(&self) -> bool {
        let sizes = (self.ranges.iter()).map(|(first, last)| last.saturating_sub(*first));
        sizes.fold(self.ranges.len() as u64, u64::saturating_add) <= self.messages
    }

    /// Whether the stream had assigned a sequence, and no longer had its message.
    pub(crate) fn lacks(&self, sequence: u64) -> bool {
        let next = self.ranges.partition_point(|(_, last)| *last < sequence);
        sequence <= self.last_sequence
            && (self.ranges.get(next)).is_none_or(|(first, _)| sequence < *first)
    }
}

impl OutsideOperation {
    pub fn backup(backup: &str, began_us: u64, last_sequence: Option<u64>) -> Self {
        Self::Backup {
            backup: backup.to_owned(),
            began_us,
            last_sequence,
        }
    }

    pub fn restore(backup: &str, began_us: u64, ended_us: u64) -> Self {
        Self::Restore {
            backup: backup.to_owned(),
            began_us,
            ended_us,
        }
    }
}
