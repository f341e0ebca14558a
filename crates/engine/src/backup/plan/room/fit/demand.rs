//! What a stream needs of its account and its servers.

use crate::backup::plan::placement::Placement;
use lifeboat_model::internal::config::Storage;

/// What each replica of a stream takes, in bytes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Footprint {
    pub(crate) storage: Storage,
    pub(crate) replicas: u64,
    /// Its `max_bytes`, or 0.
    pub(crate) reserved: u64,
    /// Its messages, as its storage counts them.
    pub(crate) stored: u64,
}

/// A stream that the account has.
#[derive(Debug, Clone)]
pub(crate) struct Occupant {
    pub(crate) name: String,
    pub(crate) footprint: Footprint,
    pub(crate) leader: Option<String>,
    pub(crate) followers: Vec<String>,
}

/// A stream that is restored.
#[derive(Debug, Clone)]
pub(crate) struct Demand {
    pub(crate) footprint: Footprint,
    pub(crate) placement: Placement,
    /// The stream that is deleted first.
    pub(crate) replaced: Option<Occupant>,
    /// Whether the account does not count a stream of this name yet.
    pub(crate) has_new_name: bool,
}

impl Demand {
    /// Returns the replaced stream, if its deletion frees the same type of storage.
    pub(super) fn predecessor(&self) -> Option<&Occupant> {
        let replaced = self.replaced.as_ref();
        replaced.filter(|replaced| replaced.footprint.storage == self.footprint.storage)
    }

    /// Returns the reservation that each server of the replaced stream gets back.
    pub(super) fn freed_reservation(&self) -> u64 {
        self.predecessor()
            .map_or(0, |replaced| replaced.footprint.reserved)
    }
}

pub(super) fn sum(sizes: impl IntoIterator<Item = u64>) -> u64 {
    sizes.into_iter().fold(0, u64::saturating_add)
}
