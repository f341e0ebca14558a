//! What a replacement takes from the running stream.

use std::collections::BTreeMap;

use lifeboat_model::internal::{count, list_names};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Removal {
    /// The messages that the replacement neither has nor gets.
    pub messages: u64,
    /// For each consumer that moves forward or leaves, the unfinished messages that it no longer receives.
    pub skipped: BTreeMap<String, u64>,
}

impl Removal {
    /// Whether it takes no more than a plan has `shown`.
    pub(crate) fn is_within(&self, shown: &Self) -> bool {
        let mut consumers = self.skipped.iter();
        self.messages <= shown.messages
            && consumers.all(|(name, messages)| Some(messages) <= shown.skipped.get(name))
    }

    /// Returns `None` if it takes nothing.
    pub fn describe(&self) -> Option<String> {
        let mut parts = Vec::new();
        if self.messages > 0 {
            let messages = count(self.messages, "message");
            parts.push(format!("remove {messages} from the running stream"));
        }
        if !self.skipped.is_empty() {
            let consumers = self.skipped.iter();
            let consumers = consumers.map(|(name, messages)| format!("{name} {messages}"));
            let consumers = list_names(consumers.collect::<Vec<_>>());
            parts.push(format!(
                "let consumers skip unfinished messages: {consumers}"
            ));
        }
        (!parts.is_empty()).then(|| format!("the repair would {}", parts.join(", and ")))
    }
}
