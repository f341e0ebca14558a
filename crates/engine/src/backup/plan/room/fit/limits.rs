//! Checks the streams of a restore against the limits of their account, and of the servers (`max_file_store`,
//! `max_memory_store`): what they reserve with `max_bytes`, and their messages. Servers up to 2.14 restore more messages than
//! their limit allows, and then reject all new ones.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::account::{Counting, Excess};
use super::capacity::{Answer, Capacity, NEGLIGIBLE_BYTES, Probe, Probed};
use super::demand::{Demand, Footprint, sum};
use super::servers::Store;
use lifeboat_model::internal::config::Storage;

/// What servers compare with their limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Measure {
    Reservation,
    Messages,
}

/// Room on one server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Amount {
    pub(crate) measure: Measure,
    pub(crate) storage: Storage,
    pub(crate) bytes: u64,
}

/// Fewer than this number of servers have the amount left.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Shortage {
    pub(crate) servers: u64,
    pub(crate) amount: Amount,
}

/// A limit that is or can be exceeded. `demand` is the index of a stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Limit {
    Account(Excess),
    /// One stream is too large for the servers.
    Stream {
        demand: usize,
        shortage: Shortage,
    },
    /// The streams that fit one by one are too large together.
    Together(Shortage),
    /// A replacement gets its `max_bytes` only if the servers of the existing stream have this amount, which some lack.
    Replacement {
        demand: usize,
        amount: Amount,
    },
    Unknown {
        amount: Amount,
        reason: String,
    },
}

/// What a stream needs on each of its servers, in one measure.
#[derive(Debug, Clone, Copy)]
struct Need {
    demand: usize,
    replicas: u64,
    /// The number of servers that have the replaced stream.
    holders: u64,
    /// What a server needs that does not have the replaced stream.
    whole: u64,
    /// What the replaced stream takes.
    replaced: u64,
}

/// Why a check has ended early.
enum Stop {
    Needs(Probe),
    /// The reason why a probe has failed.
    Unknown(String),
}

impl From<Probe> for Stop {
    fn from(probe: Probe) -> Self {
        Self::Needs(probe)
    }
}

/// The check of one measure, for the streams that have the same servers.
struct StoreCheck<'a> {
    store: Store<'a>,
    measure: Measure,
    found: &'a mut Vec<Limit>,
}

/// Returns the limits of the account that the streams exceed together.
pub(crate) fn find_account_excesses(
    capacity: &Capacity,
    demands: &[&Demand],
) -> Probed<Vec<Excess>> {
    let exact = capacity
        .account
        .find_excesses(demands, Counting::OwnReplicas);
    let lenient = capacity
        .account
        .find_excesses(demands, Counting::CheckedReplicas);

    // The servers are asked for their version only if that matters.
    let is_exact = exact == lenient
        || Counting::of(capacity.servers(None)?.oldest.as_ref()) == Counting::OwnReplicas;
    Ok(if is_exact { exact } else { lenient })
}

/// Checks the account, and then the servers. `is_possible` says whether the stream with an index has no other obstacle.
pub(crate) fn fit_limits(
    capacity: &Capacity,
    demands: &[Demand],
    is_possible: &[bool],
) -> Probed<Vec<Limit>> {
    // A single stream gets all its obstacles at once. Of several, the others are restored without an impossible one.
    let counted = demands.iter().zip(is_possible);
    let counted = counted.filter(|(_, is_possible)| **is_possible || demands.len() == 1);
    let excesses =
        find_account_excesses(capacity, &Vec::from_iter(counted.map(|(demand, _)| demand)))?;
    // Servers reject a probe with the same error whether the account's limit or their own is exceeded.
    if !excesses.is_empty() {
        return Ok(excesses.into_iter().map(Limit::Account).collect());
    }

    let mut groups = BTreeMap::<_, Vec<usize>>::new();
    for (index, demand) in demands
        .iter()
        .enumerate()
        .filter(|(index, _)| is_possible[*index])
    {
        groups.entry(&demand.placement).or_default().push(index);
    }
    let mut found = Vec::new();
    for (placement, group) in groups {
        for measure in [Measure::Reservation, Measure::Messages] {
            let mut check = StoreCheck {
                store: Store {
                    capacity,
                    placement,
                },
                measure,
                found: &mut found,
            };
            let needs = group
                .iter()
                .map(|index| Need::of(*index, &demands[*index], measure));
            let needs = check.without_refused(needs.collect());
            let amount = check.amount(total(&needs));

            match check.run(needs) {
                Err(Stop::Needs(probe)) => return Err(probe),
                Err(Stop::Unknown(reason)) if amount.bytes >= NEGLIGIBLE_BYTES => {
                    found.push(Limit::Unknown { amount, reason });
                    break;
                }
                Ok(()) | Err(Stop::Unknown(_)) => {}
            }
        }
    }
    Ok(found)
}

/// Returns the bytes that the new streams of all accounts need, if those exceed the `free` bytes of all servers.
pub(crate) fn find_system_shortage(
    streams: &[Footprint],
    storage: Storage,
    free: u64,
) -> Option<u64> {
    let streams = streams.iter().filter(|stream| stream.storage == storage);
    let needed = sum(streams.map(|stream| stream.stored.saturating_mul(stream.replicas)));
    (needed > free).then_some(needed)
}

impl Need {
    fn of(index: usize, demand: &Demand, measure: Measure) -> Self {
        let (new, old) = (
            demand.footprint,
            demand.predecessor().map(|replaced| replaced.footprint),
        );
        let (was_reserved, was_stored) = old.map_or((0, 0), |old| (old.reserved, old.stored));
        let (whole, replaced) = match measure {
            // While servers restore a memory stream, they reserve the size of its messages.
            Measure::Reservation if new.storage == Storage::Memory && new.reserved == 0 => {
                (new.stored, was_reserved.max(was_stored))
            }
            Measure::Reservation => (new.reserved, was_reserved),
            Measure::Messages => (new.stored, was_stored),
        };
        Self {
            demand: index,
            replicas: new.replicas,
            holders: old.map_or(0, |old| old.replicas),
            whole,
            replaced,
        }
    }

    fn added(self) -> u64 {
        self.whole.saturating_sub(self.replaced)
    }

    fn freed(self) -> u64 {
        self.replaced.saturating_sub(self.whole)
    }
}

/// Returns what a server needs if it gets all streams.
fn total(needs: &[Need]) -> u64 {
    let freed = sum(needs.iter().map(|need| need.freed()));
    sum(needs.iter().map(|need| need.added())).saturating_sub(freed)
}

/// Returns what the fullest of these servers needs at least, however the streams are distributed.
fn fullest_server(needs: &[Need], servers: usize) -> u64 {
    let (everywhere, others): (Vec<Need>, Vec<Need>) =
        (needs.iter()).partition(|need| need.replicas >= servers as u64);
    let replicas = others
        .iter()
        .flat_map(|need| (0..need.replicas).map(|_| need.added()));
    let mut replicas: Vec<u64> = replicas.collect();
    replicas.sort_unstable_by_key(|bytes| Reverse(*bytes));

    let average = sum(replicas.iter().copied()) / servers as u64;
    // One server gets at least n + 1 of the n * servers + 1 largest replicas.
    let shares = (0..).map_while(|n| replicas.get(n * (servers - 1)..=n * servers));
    let shares = shares.map(|share| sum(share.iter().copied()));

    let added = sum(everywhere.iter().map(|need| need.added()));
    let added = added.saturating_add(shares.fold(average, u64::max));
    added.saturating_sub(sum(needs.iter().map(|need| need.freed())))
}

fn has_room(answer: &Answer) -> Result<bool, Stop> {
    match answer {
        Answer::Unknown(reason) => Err(Stop::Unknown(reason.clone())),
        Answer::Room | Answer::NoRoom | Answer::Servers(_) => Ok(*answer == Answer::Room),
    }
}

impl StoreCheck<'_> {
    fn run(&mut self, mut needs: Vec<Need>) -> Result<(), Stop> {
        let is_standalone = self.store.capacity.is_standalone;
        if !is_standalone && self.measure == Measure::Reservation {
            for need in needs.iter().filter(|need| need.added() < need.whole) {
                self.check_replacement(*need)?;
            }
            needs = self.without_refused(needs);
        }

        let all = self.as_reservation(total(&needs));
        if (all < NEGLIGIBLE_BYTES && !is_standalone) || self.fits_everywhere(all)? {
            return Ok(());
        }

        needs.sort_by_key(|need| (need.replicas, need.added()));
        for alike in needs.chunk_by(|left, right| left.replicas == right.replicas) {
            for need in &alike[self.count_fitting(alike)?..] {
                self.refuse(need.demand, need.replicas, need.added());
            }
        }
        self.check_together(&self.without_refused(needs))
    }

    fn check_together(&mut self, needs: &[Need]) -> Result<(), Stop> {
        if needs.len() < 2 {
            return Ok(());
        }
        // If the servers are unknown, no more of them than replicas can be needed.
        let replicas = sum(needs.iter().map(|need| need.replicas));
        let servers = self
            .store
            .capacity
            .servers(self.store.placement.cluster())?
            .count;
        let servers = servers.unwrap_or(usize::try_from(replicas).unwrap_or(usize::MAX));

        let mut everywhere = needs.to_vec();
        everywhere.retain(|need| need.replicas >= servers as u64 || need.added() == 0);
        for (servers, bytes) in [
            (1, fullest_server(needs, servers)),
            (servers as u64, total(&everywhere)),
        ] {
            if !self.fits(servers, bytes)? {
                let amount = self.amount(bytes);
                self.found
                    .push(Limit::Together(Shortage { servers, amount }));
                break;
            }
        }
        Ok(())
    }

    /// Checks a stream that outgrows the one that it replaces. That one only makes room on its own servers.
    fn check_replacement(&mut self, need: Need) -> Result<(), Stop> {
        let (others, added) = (need.replicas.saturating_sub(need.holders), need.added());
        if (others == 0 && added == 0) || self.fits_everywhere(need.whole)? {
            return Ok(());
        }

        if others > 0 && !self.fits(others, need.whole)? {
            self.refuse(need.demand, others, need.whole);
        } else if !self.fits_everywhere(added)?
            && self.fits(need.replicas, added)?
            && !self.fits(need.replicas, need.whole)?
        {
            let (demand, amount) = (need.demand, self.amount(added));
            self.found.push(Limit::Replacement { demand, amount });
        }
        Ok(())
    }

    /// Returns how many of these streams fit, each on its own. They are sorted by size.
    fn count_fitting(&self, needs: &[Need]) -> Result<usize, Stop> {
        let (mut low, mut high) = (0, needs.len());
        // Usually the largest one fits.
        let mut next = high.saturating_sub(1);
        while low < high {
            if self.fits(needs[next].replicas, needs[next].added())? {
                low = next + 1;
            } else {
                high = next;
            }
            next = low.midpoint(high);
        }
        Ok(low)
    }

    /// Converts a size to the reservation that needs the same room. Messages may use what other streams of the account
    /// have reserved, and a standalone server does not count stored messages against a reservation.
    fn as_reservation(&self, bytes: u64) -> u64 {
        if self.measure == Measure::Reservation || bytes == 0 {
            return bytes;
        }
        let Store {
            capacity,
            placement,
        } = self.store;
        let stored = match capacity.is_standalone {
            true => sum(self.store.occupants().map(|stream| stream.footprint.stored)),
            false => 0,
        };
        let reserved = capacity.account.reserved_per_replica(placement.storage());
        bytes.saturating_add(stored).saturating_sub(reserved)
    }

    fn fits(&self, servers: u64, bytes: u64) -> Result<bool, Stop> {
        let Store {
            capacity,
            placement,
        } = self.store;
        match self.as_reservation(bytes) {
            0 => Ok(true),
            bytes => has_room(capacity.on_servers(placement, servers, bytes)?),
        }
    }

    fn fits_everywhere(&self, reservation: u64) -> Result<bool, Stop> {
        has_room(
            self.store
                .capacity
                .everywhere(self.store.placement, reservation)?,
        )
    }

    fn refuse(&mut self, demand: usize, servers: u64, bytes: u64) {
        let amount = self.amount(bytes);
        let shortage = Shortage { servers, amount };
        self.found.push(Limit::Stream { demand, shortage });
    }

    fn without_refused(&self, mut needs: Vec<Need>) -> Vec<Need> {
        for limit in self.found.iter() {
            if let Limit::Stream { demand, .. } = limit {
                needs.retain(|need| need.demand != *demand);
            }
        }
        needs
    }

    fn amount(&self, bytes: u64) -> Amount {
        Amount {
            measure: self.measure,
            storage: self.store.placement.storage(),
            bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fullest_server_gets_whole_replicas() {
        let fullest = |streams: &[(u64, u64)], servers| {
            let needs = streams.iter().map(|&(replicas, whole)| Need {
                demand: 0,
                replicas,
                holders: 0,
                whole,
                replaced: 0,
            });
            fullest_server(&needs.collect::<Vec<_>>(), servers)
        };
        assert_eq!(fullest(&[(1, 600); 3], 1), 1800);
        assert_eq!(fullest(&[(1, 600); 3], 3), 600);
        assert_eq!(fullest(&[(1, 600); 4], 3), 1200);
        assert_eq!(fullest(&[(3, 500), (3, 100), (1, 300), (1, 50)], 3), 900);
        assert_eq!(fullest(&[(3, 600); 2], 5), 1200);
        assert_eq!(fullest(&[(3, 600); 2], 6), 600);
    }
}
