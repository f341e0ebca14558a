//! What a new point records of the messages that its stream has removed.

use crate::continuity::Inquiry;
use crate::jetstream::{Connection, StreamInfo};
use lifeboat_archive::internal::model::continuity::{Doubt, Ledger, Probe, Sighting};

/// What a stream has lost, although its configuration does not remove it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Loss {
    /// The least number of messages.
    pub messages: u64,
    /// Whether it has lost no more than these, or than the doubtful ones.
    pub is_exact: bool,
    /// Whether a new or lower limit can have removed some of them.
    pub follows_edit: bool,
    /// The jobs that are gone, unless a consumer has received them that was reset or created again since.
    pub doubtful_messages: u64,
    /// The messages that ordinary work or a loss has removed, such as before a limit was raised. They are no incident.
    pub undecided_messages: u64,
    /// The durable consumers. A name that begins with `*` was [concealed](super::baseline::Baseline::conceal_consumers).
    pub consumers: Vec<String>,
    /// Whether the stream is a mirror or has sources, so that a wipe does not change its sequences.
    pub is_copy: bool,
}

impl Loss {
    /// Whether it calls for an incident.
    pub fn is_incident(&self) -> bool {
        self.messages > 0 || self.doubtful_messages > 0 || !self.consumers.is_empty()
    }

    pub(crate) fn add_removals(&mut self, ledger: &Ledger) {
        let slashed = ledger.count(Doubt::EditOrPurge);
        self.messages = ledger.lost + slashed;
        self.follows_edit = slashed > 0;
        // A consumer that is gone is a loss already.
        if self.consumers.is_empty() {
            self.doubtful_messages = ledger.count(Doubt::ReplacedInterest)
                + ledger.count(Doubt::RecreatedQueue)
                + ledger.count(Doubt::ResetConsumer)
                + ledger.count(Doubt::EvictedJobs);
        }
        self.is_exact = ledger.is_exact(match self.messages {
            0 => self.doubtful_messages,
            messages => messages,
        });
        let unusual = ledger
            .undecided
            .iter()
            .filter(|(doubt, _)| !doubt.is_routine());
        self.undecided_messages = unusual.map(|(_, messages)| messages).sum();
    }
}

/// Asks the server only to confirm a loss, because the backup itself reads the messages. Without a response, the backup
/// decides: an incident keeps the earlier point from being pruned.
pub(crate) async fn explain_removals(
    connection: &Connection,
    info: &StreamInfo,
    earlier: &Sighting,
    later: Sighting,
) -> Ledger {
    let skipped = [
        Probe::Witness,
        Probe::State,
        Probe::Sequences,
        Probe::Keys,
        Probe::Copies,
    ];
    let mut inquiry = Inquiry::new(Some(connection), info, later);
    inquiry.compare(earlier, None, &skipped).await.ledger
}
