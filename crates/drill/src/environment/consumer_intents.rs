//! The intended consumers of a stream. A restore undoes the updates and deletions since its backup.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use crate::history::AccountFact;

type Config = Map<String, Value>;

/// A consumer as the last step has left it.
#[derive(Clone)]
pub(crate) struct ConsumerIntent {
    pub(crate) requested: Config,
    /// The configuration with the defaults of the server.
    pub(crate) config: Config,
    /// The last sequence of the stream at its last update. It can have passed those messages with other filters.
    pub(crate) updated_at: Option<u64>,
    pub(crate) is_deleted: bool,
}

#[derive(Default)]
pub(super) struct ConsumerIntents {
    pub(super) current: BTreeMap<String, ConsumerIntent>,
    /// The consumers in each backup, by its name.
    saved: BTreeMap<String, BTreeMap<String, ConsumerIntent>>,
}

impl ConsumerIntents {
    pub(super) fn save(&mut self, backup: &str) {
        self.saved.insert(backup.to_owned(), self.current.clone());
    }

    /// Returns the changes for the history. A consumer that the backup lacks stays due, because its clients still need it.
    pub(super) fn restore(&mut self, stream: &str, backup: &str) -> Vec<AccountFact> {
        let saved = self.saved.get(backup).into_iter().flatten();
        let mut changes = Vec::new();
        for (name, consumer) in saved.filter(|(_, consumer)| !consumer.is_deleted) {
            let replaced = self.current.insert(name.clone(), consumer.clone());
            if replaced.is_some_and(|replaced| replaced.requested != consumer.requested) {
                changes.push(AccountFact::ConsumerUpdated {
                    stream: stream.to_owned(),
                    consumer: name.clone(),
                    config: consumer.requested.clone(),
                    last_sequence: None,
                });
            }
        }
        changes
    }
}
