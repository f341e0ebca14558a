//! Chooses the message whose work always fails, and recognizes the calls of that work.
//!
//! Such a call contains a word that no other delivered message has, which is usually the ID.

use std::collections::{BTreeSet, HashSet};

use crate::history::{AppConsumer, AppDelivery};
use crate::traffic::{IdSearch, words_of};
use lifeboat_archive::internal::protocol::Message;

/// The messages before the chosen one. They show which words all messages have.
const LEAD_MESSAGES: usize = 2;
/// Only this first part of a payload is searched for words.
const MAX_BYTES: usize = 64 << 10;

#[derive(Default)]
pub(super) struct Poison {
    lead: BTreeSet<(AppConsumer, u64)>,
    common_words: HashSet<String>,
    pub(super) victim: Option<AppDelivery>,
    own_words: BTreeSet<String>,
    search: Option<IdSearch>,
}

impl Poison {
    pub(super) fn add(&mut self, delivery: &AppDelivery, message: &Message<'_>) {
        let payload = &message.payload[..message.payload.len().min(MAX_BYTES)];
        let words = [message.subject, message.headers, payload]
            .into_iter()
            .flat_map(words_of);
        let key = (delivery.consumer.clone(), delivery.sequence);
        let known_words = self.own_words.len();
        match &self.victim {
            None if self.lead.len() < LEAD_MESSAGES || self.lead.contains(&key) => {
                self.lead.insert(key);
                self.common_words.extend(words);
            }
            None => {
                self.own_words
                    .extend(words.filter(|word| !self.common_words.contains(word)));
                self.victim = (!self.own_words.is_empty()).then(|| delivery.clone());
            }
            // Another consumer gets the same message, or one that follows from it.
            Some(victim)
                if victim.consumer != delivery.consumer || victim.sequence == delivery.sequence => {
            }
            Some(_) => {
                for word in words {
                    self.own_words.remove(&word);
                }
            }
        }
        if self.own_words.len() != known_words {
            self.search = Some(IdSearch::new(&self.own_words));
        }
    }

    pub(super) fn is_in(&self, request: &[u8]) -> bool {
        self.search
            .as_ref()
            .is_some_and(|search| !search.find(request).is_empty())
    }
}
