//! Matches the payloads or IDs that a test has reported with the recorded messages.

use std::collections::{BTreeMap, BTreeSet};

use crate::checker::state::Journey;
use lifeboat_model::internal::Digest;

/// How often each item was reported, and no message has taken it yet. Equal messages take one occurrence each.
#[derive(Debug, Clone)]
pub(super) struct Items(BTreeMap<Digest, usize>);

impl Items {
    pub(super) fn new<'r>(reported: impl IntoIterator<Item = &'r Digest>) -> Self {
        let mut counts = BTreeMap::new();
        for item in reported {
            *counts.entry(*item).or_default() += 1;
        }
        Self(counts)
    }

    pub(super) fn retain(&mut self, keep: impl Fn(&Digest) -> bool) {
        self.0.retain(|item, _| keep(item));
    }

    pub(super) fn count(&self, item: &Digest) -> usize {
        self.0.get(item).copied().unwrap_or(0)
    }

    pub(super) fn distinct(&self) -> impl Iterator<Item = &Digest> {
        self.0.keys()
    }

    pub(super) fn contains(&self, journey: &Journey<'_>) -> bool {
        journey.names().iter().any(|name| self.0.contains_key(name))
    }

    /// Whether the report is about these messages. An empty report is about all.
    pub(super) fn concerns<'j, 'a: 'j>(
        &self,
        journeys: impl IntoIterator<Item = &'j Journey<'a>>,
    ) -> bool {
        self.0.is_empty() || journeys.into_iter().any(|journey| self.contains(journey))
    }

    /// Returns whether an occurrence was left for the message.
    pub(super) fn take(&mut self, journey: &Journey<'_>) -> bool {
        for name in journey.names() {
            if let Some(count @ 1..) = self.0.get_mut(&name) {
                *count -= 1;
                return true;
            }
        }
        false
    }

    /// Returns the items that name none of these messages.
    pub(super) fn unmatched<'j, 'a: 'j>(
        &self,
        journeys: impl IntoIterator<Item = &'j Journey<'a>>,
    ) -> Vec<Digest> {
        let names = BTreeSet::from_iter(journeys.into_iter().flat_map(Journey::names));
        let unmatched = self.0.keys().filter(|item| !names.contains(item));
        unmatched.copied().collect()
    }
}
