//! What other programs than the drill did to a stream.

use serde::{Deserialize, Serialize};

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
}

#[doc(hidden)]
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
