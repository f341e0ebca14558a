//! Chooses the message that can never be done, and recognizes the calls of its work.
//!
//! Such a call contains the ID of the order. If no step has placed the order, its ID is a word that no other message has.

use std::collections::{BTreeSet, HashSet};

use super::order_calls::OrderCalls;
use crate::history::{AppConsumer, AppDelivery};
use crate::traffic::{IdSearch, binary_form, words_of};
use lifeboat_archive::internal::protocol::Message;

/// The messages before the chosen one. They show which words all messages have.
const LEAD_MESSAGES: usize = 2;
/// Only this first part of a payload is searched for words.
const MAX_BYTES: usize = 64 << 10;
/// A malformed message has at most this many bytes of a real one, so that it ends before the ID does.
const MALFORMED_BYTES: usize = 8;
const MAX_VICTIMS: usize = 100;

#[derive(Default)]
pub(super) struct Poison {
    lead: BTreeSet<(AppConsumer, u64)>,
    common_words: HashSet<String>,
    /// The chosen message, and the later ones with its ID, such as its retries in new envelopes.
    pub(super) victims: Vec<AppDelivery>,
    own_words: BTreeSet<String>,
    /// Whether the messages have the IDs of orders that steps have placed.
    has_placed_id: bool,
    search: Option<IdSearch>,
    malformed_payload: Option<Vec<u8>>,
}

impl Poison {
    pub(super) fn add(
        &mut self,
        delivery: &AppDelivery,
        message: &Message<'_>,
        calls: &OrderCalls,
    ) {
        let payload = &message.payload[..message.payload.len().min(MAX_BYTES)];
        let parts = [message.subject, message.headers, payload];
        let words: BTreeSet<_> = parts.into_iter().flat_map(words_of).collect();
        let key = (delivery.consumer.clone(), delivery.sequence);
        match self.victims.first() {
            None if self.lead.len() < LEAD_MESSAGES || self.lead.contains(&key) => {
                self.lead.insert(key);
                self.has_placed_id |= words
                    .iter()
                    .any(|word| calls.has_recent_id(word.as_bytes()));
                self.common_words.extend(words);
            }
            None => self.choose(delivery, words, calls),
            Some(_) if self.has_placed_id => {
                if !self.own_words.is_disjoint(&words) {
                    self.add_victim(delivery);
                }
            }
            // Another consumer gets the same message, or one that follows from it.
            Some(victim)
                if victim.consumer != delivery.consumer || victim.sequence == delivery.sequence => {
            }
            Some(_) => self.set_words(&self.own_words - &words),
        }
    }

    /// Returns the payload of the malformed message, which is the beginning of the first delivery.
    pub(super) fn add_or_cut(&mut self, delivery: &AppDelivery, message: &Message<'_>) -> Vec<u8> {
        if self.malformed_payload.as_deref() == Some(message.payload) {
            self.add_victim(delivery);
        }
        let beginning = &message.payload[..MALFORMED_BYTES.min(message.payload.len() / 2)];
        let cut = || {
            if beginning.is_empty() {
                b"{"
            } else {
                beginning
            }
            .to_vec()
        };
        self.malformed_payload.get_or_insert_with(cut).clone()
    }

    pub(super) fn is_in(&self, request: &[u8]) -> bool {
        let mut binary_ids = self.own_words.iter().filter_map(|word| binary_form(word));
        self.search
            .as_ref()
            .is_some_and(|search| !search.find(request).is_empty())
            || binary_ids.any(|id| memchr::memmem::find(request, &id).is_some())
    }

    fn choose(&mut self, delivery: &AppDelivery, mut words: BTreeSet<String>, calls: &OrderCalls) {
        words.retain(|word| !self.common_words.contains(word));
        words.retain(|word| !self.has_placed_id || calls.has_recent_id(word.as_bytes()));
        if !words.is_empty() {
            self.add_victim(delivery);
            self.set_words(words);
        }
    }

    fn set_words(&mut self, words: BTreeSet<String>) {
        if words != self.own_words {
            self.search = Some(IdSearch::new(&words));
            self.own_words = words;
        }
    }

    fn add_victim(&mut self, delivery: &AppDelivery) {
        let is_same = |victim: &AppDelivery| {
            victim.consumer == delivery.consumer && victim.sequence == delivery.sequence
        };
        if self.victims.len() < MAX_VICTIMS && !self.victims.iter().any(is_same) {
            self.victims.push(delivery.clone());
        }
    }
}
