//! Counts streams against the limits of their account.
//!
//! Servers compare what is stored, and what streams reserve with `max_bytes`, each with the limit. Without tiers, both count
//! for each replica: a stream with three replicas and `max_bytes` of 10 GiB reserves 30 GiB. With tiers, the stream reserves
//! 10 GiB of the tier R3.

use std::collections::BTreeMap;

use semver::Version;

use super::demand::{Demand, Footprint, Occupant, sum};
use lifeboat_client::internal::{AccountTotals, Usage};
use lifeboat_model::internal::config::Storage;

pub(super) struct Account {
    totals: AccountTotals,
    /// The `max_bytes` of its streams, by their storage and their number of replicas.
    reservations: BTreeMap<(Storage, u64), u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Resource {
    Streams,
    Stored(Storage),
    Reserved(Storage),
}

/// A limit of the account that the streams exceed together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Excess {
    /// The number of replicas, if the account has tiers.
    pub(crate) tier: Option<u64>,
    pub(crate) resource: Resource,
    pub(crate) limit: u64,
    pub(crate) used: u64,
    pub(crate) added: u64,
}

/// How servers count reservations in an account without tiers.
///
/// Servers before 2.12.9 count a stream once while they create it, but for each replica in every later edit. A restore edits
/// its stream, so that stream would stay without its subjects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Counting {
    OwnReplicas,
    /// All streams count with the replicas of the stream that is checked.
    CheckedReplicas,
}

impl Counting {
    pub(super) fn of(version: Option<&Version>) -> Self {
        let is_older = |version: &Version| match version.minor {
            11 => *version < Version::new(2, 11, 15),
            _ => *version < Version::new(2, 12, 5),
        };
        match version.is_some_and(is_older) {
            true => Self::CheckedReplicas,
            false => Self::OwnReplicas,
        }
    }
}

/// Returns the name of the tier for streams with this number of replicas.
pub(crate) fn tier_name(replicas: u64) -> String {
    format!("R{replicas}")
}

/// Returns the usage and the limits that apply to streams with this number of replicas.
pub(crate) fn tier_of(totals: &AccountTotals, replicas: u64) -> &Usage {
    let tier = totals.tiers.get(&tier_name(replicas));
    tier.unwrap_or(&totals.usage)
}

impl Account {
    pub(super) fn new(totals: &AccountTotals, occupants: &[Occupant]) -> Self {
        let mut reservations = BTreeMap::<_, u64>::new();
        for Occupant { footprint, .. } in occupants {
            let total = reservations
                .entry((footprint.storage, footprint.replicas))
                .or_default();
            *total = total.saturating_add(footprint.reserved);
        }
        Self {
            totals: totals.clone(),
            reservations,
        }
    }

    /// Returns the limits that apply to streams with this number of replicas.
    pub(super) fn tier(&self, replicas: u64) -> Tier<'_> {
        Tier {
            account: self,
            replicas: (!self.totals.tiers.is_empty()).then_some(replicas),
            most_copies: u64::MAX,
        }
    }

    /// Returns the sum of the `max_bytes` of its streams.
    pub(super) fn reserved_per_replica(&self, storage: Storage) -> u64 {
        sum(self.reservations_in(storage).map(|(_, bytes)| bytes))
    }

    fn reservations_in(&self, storage: Storage) -> impl Iterator<Item = (u64, u64)> {
        let entries = self.reservations.range((storage, 0)..=(storage, u64::MAX));
        entries.map(|((_, replicas), bytes)| (*replicas, *bytes))
    }

    pub(super) fn find_excesses(&self, demands: &[&Demand], counting: Counting) -> Vec<Excess> {
        let mut groups = BTreeMap::<_, Vec<&Demand>>::new();
        for demand in demands {
            let tier = self.tier(demand.footprint.replicas).replicas;
            // A stream without a tier has an obstacle of its own.
            if tier.is_none_or(|replicas| self.totals.tiers.contains_key(&tier_name(replicas))) {
                groups.entry(tier).or_default().push(demand);
            }
        }

        let mut excesses = Vec::new();
        for (replicas, demands) in groups {
            let tier = self.tier(replicas.unwrap_or(1));
            excesses.extend(tier.check_streams(&demands));
            for storage in Storage::ALL {
                let mut demands = demands.clone();
                demands.retain(|demand| demand.footprint.storage == storage);
                excesses.extend(tier.check_messages(storage, &demands));
                excesses.extend(tier.check_reservations(storage, &demands, counting));
            }
        }
        excesses
    }
}

/// One set of limits: those of a tier, or of an account without tiers.
#[derive(Clone, Copy)]
pub(super) struct Tier<'a> {
    account: &'a Account,
    replicas: Option<u64>,
    /// The most replicas of a stream that count.
    most_copies: u64,
}

impl Tier<'_> {
    /// Returns what it counts for `bytes` on each replica of a stream.
    pub(super) fn counted(self, replicas: u64, bytes: u64) -> u64 {
        match self.replicas {
            None => bytes.saturating_mul(replicas.min(self.most_copies)),
            Some(tier) if tier == replicas => bytes,
            Some(_) => 0,
        }
    }

    /// Returns what it can still reserve after the deletion of a stream.
    pub(super) fn unreserved(self, storage: Storage, replaced: Option<&Occupant>) -> u64 {
        let freed = replaced.map_or(0, |replaced| self.reservation_of(replaced.footprint));
        let kept = self.reserved(storage).saturating_sub(freed);
        self.limit(storage)
            .map_or(u64::MAX, |limit| limit.saturating_sub(kept))
    }

    fn usage(&self) -> &Usage {
        let totals = &self.account.totals;
        self.replicas
            .map_or(&totals.usage, |replicas| tier_of(totals, replicas))
    }

    /// A limit of 0 forbids that type of storage.
    fn limit(self, storage: Storage) -> Option<u64> {
        let limits = self.usage().limits;
        let limit = match storage {
            Storage::File => limits.max_storage,
            Storage::Memory => limits.max_memory,
        };
        limit.try_into().ok()
    }

    fn reservation_of(self, stream: Footprint) -> u64 {
        self.counted(stream.replicas, stream.reserved)
    }

    fn reserved(self, storage: Storage) -> u64 {
        let listed = self.account.reservations_in(storage);
        let listed = sum(listed.map(|(replicas, bytes)| self.counted(replicas, bytes)));

        // The report counts each stream once, but also those that do not respond. 2.10 adds -1 for each stream without
        // `max_bytes`, and reports the sum unsigned.
        let reported = match storage {
            Storage::File => self.usage().reserved_storage,
            Storage::Memory => self.usage().reserved_memory,
        };
        listed.max(i64::try_from(reported).map_or(0, |_| reported))
    }

    fn check_streams(self, demands: &[&Demand]) -> Option<Excess> {
        let changes_tier = |demand: &Demand| {
            let replaced = demand
                .replaced
                .as_ref()
                .map(|replaced| replaced.footprint.replicas);
            self.replicas
                .zip(replaced)
                .is_some_and(|(tier, replaced)| tier != replaced)
        };
        let added = demands
            .iter()
            .filter(|demand| demand.has_new_name || changes_tier(demand));

        // Here, 0 means no limit.
        let usage = self.usage();
        let limit = u64::try_from(usage.limits.max_streams)
            .ok()
            .filter(|limit| *limit > 0)?;
        self.excess(
            Resource::Streams,
            limit,
            usage.streams,
            added.count() as u64,
        )
    }

    fn check_messages(self, storage: Storage, demands: &[&Demand]) -> Option<Excess> {
        let size = |stream: Footprint| self.counted(stream.replicas, stream.stored);
        let growths = demands.iter().map(|demand| {
            let freed = demand
                .predecessor()
                .map_or(0, |replaced| size(replaced.footprint));
            size(demand.footprint).saturating_sub(freed)
        });

        let used = match storage {
            Storage::File => self.usage().storage,
            Storage::Memory => self.usage().memory,
        };
        self.excess(
            Resource::Stored(storage),
            self.limit(storage)?,
            used,
            sum(growths),
        )
    }

    fn check_reservations(
        mut self,
        storage: Storage,
        demands: &[&Demand],
        counting: Counting,
    ) -> Option<Excess> {
        let streams = demands.iter().map(|demand| demand.footprint);
        if counting == Counting::CheckedReplicas {
            // The result depends on the order. No order needs less than this.
            self.most_copies = streams.clone().map(|stream| stream.replicas).min()?;
        }

        let replaced = demands.iter().filter_map(|demand| demand.predecessor());
        let freed = sum(replaced.map(|replaced| self.reservation_of(replaced.footprint)));
        let needed = sum(streams.map(|stream| self.reservation_of(stream)));
        let added = needed.saturating_sub(freed);
        self.excess(
            Resource::Reserved(storage),
            self.limit(storage)?,
            self.reserved(storage),
            added,
        )
    }

    /// An account that is above its limit already can still get a stream that adds nothing.
    fn excess(self, resource: Resource, limit: u64, used: u64, added: u64) -> Option<Excess> {
        (added > 0 && used.saturating_add(added) > limit).then_some(Excess {
            tier: self.replicas,
            resource,
            limit,
            used,
            added,
        })
    }
}
