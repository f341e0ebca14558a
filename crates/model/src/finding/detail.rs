//! What distinguishes the findings of one topic and place, for the code that acts on them.

use serde::{Deserialize, Serialize};

/// What distinguishes the findings of one topic and place. Backups store the names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Detail {
    /// A consumer receives messages again. That follows from the saved consumers, so a new manifest or a plan derives it anew.
    Redelivery,
    /// The list of an account's streams is in doubt. A resumed backup requests it again.
    Listing,
    /// A system's backup lacks streams of an account. That is no lack for a restore that leaves those streams out.
    AccountStreams,
    /// A restored source can skip messages.
    SourceDoubt,
    /// A restored source can copy messages again.
    SourceRepeat,
    /// A restored consumer is not at the position that the plan has given it.
    MisplacedConsumer,
    /// A restore point has opened an incident.
    NewIncident {
        /// The number of that point.
        point: u64,
    },
}
