//! What a new point records of the messages that its stream has removed.

use crate::continuity::Inquiry;
use lifeboat_client::internal::{Connection, StreamInfo};
use lifeboat_model::internal::accident::Damage;
use lifeboat_model::internal::continuity::{Certainty, Doubt, Ledger, Probe, Sighting};

/// What a stream has lost, although its configuration does not remove it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Loss {
    /// The least number of messages.
    pub messages: u64,
    /// Whether it has lost no more than these, or than the doubtful ones.
    pub is_exact: bool,
    /// The jobs that are gone, unless a consumer has received them that was reset or created again since.
    pub doubtful_messages: u64,
    /// The messages that have gone before a consumer received them. Limits can explain their removal.
    pub unread_messages: u64,
    /// The messages that ordinary work or a loss has removed, such as before a limit was raised. They are no incident.
    pub undecided_messages: u64,
    /// What has happened to the messages, and to each durable consumer. A name that begins with `*` was
    /// [concealed](super::baseline::Baseline::conceal_consumers).
    pub damages: Vec<Damage>,
    /// Whether the stream is a mirror or has sources, so that a wipe does not change its sequences.
    pub is_copy: bool,
}

impl Loss {
    /// Whether it calls for an incident.
    pub fn is_incident(&self) -> bool {
        !self.damages.is_empty()
    }

    /// Returns the consumers that are gone, or have lost their position.
    pub fn consumers(&self) -> impl Iterator<Item = &str> {
        self.damages.iter().filter_map(Damage::lost_consumer)
    }

    /// Adds the messages that announced purges have removed. Counts miss a purge if ordinary work can remove as many.
    pub fn add_purges(&mut self, messages: u64) {
        if messages <= self.messages {
            return;
        }
        if self.messages == 0 {
            self.damages
                .retain(|damage| damage.lost_consumer().is_some());
            self.damages.push(Damage::MessagesGone);
        }
        self.messages = messages;
        self.is_exact = false;
        self.doubtful_messages = 0;
        self.unread_messages = 0;
    }

    pub(crate) fn add_removals(&mut self, earlier: &Sighting, later: &Sighting, ledger: &Ledger) {
        self.messages = ledger.lost + ledger.count(Doubt::EditOrPurge);
        self.doubtful_messages = ledger.count(Doubt::ReplacedInterest)
            + ledger.count(Doubt::RecreatedQueue)
            + ledger.count(Doubt::ResetConsumer);
        if self.messages > 0 || self.doubtful_messages > 0 {
            self.damages
                .push(Damage::of_removal(earlier, later, ledger));
            self.is_exact = ledger.is_exact(match self.messages {
                0 => self.doubtful_messages,
                messages => messages,
            });
        } else if let Some(unread) = ledger.unread() {
            match unread.certainty {
                Certainty::Certain => self.unread_messages = unread.messages,
                Certainty::UnlessReset | Certainty::Slight => {
                    self.doubtful_messages = unread.messages
                }
            }
            self.damages.push(Damage::Unread {
                consumer: unread.consumer.clone(),
            });
        }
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
