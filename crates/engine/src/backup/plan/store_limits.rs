//! Checks whether the servers have room for the restored streams (`max_file_store`, `max_memory_store`): for what they
//! reserve with `max_bytes`, and for their messages. Servers up to 2.14 restore more messages than their limit allows,
//! and then reject all new ones.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bytesize::ByteSize;

use super::free_room::{Store, sum};
use super::placement::Placement;
use super::restore_plan::RestorePlan;
use super::store_probe::{NEGLIGIBLE_BYTES, all_have_room, have_room};
use super::target_account::TargetAccount;
use super::upload_form::{FILE_OVERHEAD, reservation_of};
use crate::jetstream::RequestError;
use lifeboat_archive::model::config::Storage;

/// What servers compare with their limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Measure {
    Reservation,
    Messages,
}

/// What a stream needs on each of its servers.
#[derive(Debug, Clone, Copy)]
struct Demand {
    /// The index of its plan.
    plan: usize,
    replicas: u64,
    /// What it needs more than the stream that it replaces.
    added: u64,
    /// What it needs less.
    freed: u64,
    /// What a server needs that does not have the replaced stream.
    whole: u64,
}

/// The check of one measure, for the streams that have the same servers.
struct StoreCheck<'a> {
    store: Store<'a>,
    measure: Measure,
}

/// Adds an obstacle to each stream that is too large. Returns the limits that the others exceed together, and notes
/// about checks without a result.
pub(super) async fn check_store_limits(
    target: &TargetAccount,
    plans: &mut [&mut RestorePlan],
) -> (Vec<String>, Vec<String>) {
    let mut groups = BTreeMap::<Placement, Vec<usize>>::new();
    for (index, plan) in plans.iter().enumerate() {
        let placement = Placement::servers_of(&plan.config, target.connection.is_standalone());
        groups.entry(placement).or_default().push(index);
    }
    let (mut exceeded, mut notes) = (Vec::new(), Vec::new());
    for (placement, group) in &groups {
        for measure in [Measure::Reservation, Measure::Messages] {
            let check = StoreCheck {
                store: Store { target, placement },
                measure,
            };
            let possible = group
                .iter()
                .filter(|index| plans[**index].obstacles.is_empty());
            let demands = possible.map(|index| check.demand(*index, plans[*index]));
            let demands: Vec<Demand> = demands.collect();
            let total = total(&demands);
            match check.run(demands, plans).await {
                Ok(limit) => exceeded.extend(limit),
                Err(_) if total < NEGLIGIBLE_BYTES => {}
                Err(error) => {
                    notes.push(format!(
                        "it is unknown whether the servers have room for {}: {error}",
                        check.amount(total)
                    ));
                    break;
                }
            }
        }
    }
    (exceeded, notes)
}

/// Returns what a server needs if it gets all streams.
fn total(demands: &[Demand]) -> u64 {
    let freed = sum(demands.iter().map(|demand| demand.freed));
    sum(demands.iter().map(|demand| demand.added)).saturating_sub(freed)
}

/// Returns what the fullest of these servers needs at least, however the streams are distributed.
fn fullest_server(demands: &[Demand], servers: usize) -> u64 {
    let (everywhere, others): (Vec<Demand>, Vec<Demand>) =
        (demands.iter()).partition(|demand| demand.replicas >= servers as u64);
    let replicas = others
        .iter()
        .flat_map(|demand| (0..demand.replicas).map(|_| demand.added));
    let mut replicas: Vec<u64> = replicas.collect();
    replicas.sort_unstable_by_key(|bytes| Reverse(*bytes));
    let average = sum(replicas.iter().copied()) / servers as u64;
    // One server gets at least n + 1 of the n * servers + 1 largest replicas.
    let shares = (0..).map_while(|n| replicas.get(n * (servers - 1)..=n * servers));
    let shares = shares.map(|share| sum(share.iter().copied()));
    let added = sum(everywhere.iter().map(|demand| demand.added));
    let added = added.saturating_add(shares.fold(average, u64::max));
    added.saturating_sub(sum(demands.iter().map(|demand| demand.freed)))
}

impl StoreCheck<'_> {
    fn demand(&self, index: usize, plan: &RestorePlan) -> Demand {
        let reserved = reservation_of(plan.settings());
        let in_memory = (plan.bytes).saturating_sub(plan.messages.saturating_mul(FILE_OVERHEAD));
        let is_in_memory = self.store.placement.storage() == Storage::Memory;
        let existing = self.store.target.stream(&plan.stream);
        let existing = existing.filter(|info| self.store.holds(info));
        let was_reserved = self.store.freed_by(existing);
        let was_stored = existing.map_or(0, |info| info.state.bytes);
        let (new, old) = match (self.measure, is_in_memory) {
            (Measure::Reservation, false) => (reserved, was_reserved),
            // While servers restore a memory stream, they reserve the size of its messages.
            (Measure::Reservation, true) if reserved == 0 => {
                (in_memory, was_reserved.max(was_stored))
            }
            (Measure::Reservation, true) => (reserved, was_reserved),
            (Measure::Messages, false) => (plan.bytes, was_stored),
            (Measure::Messages, true) => (in_memory, was_stored),
        };
        Demand {
            plan: index,
            replicas: plan.replicas(),
            added: new.saturating_sub(old),
            freed: old.saturating_sub(new),
            whole: new,
        }
    }

    /// Converts a size to the reservation that needs the same room. Messages may use what other streams of the account
    /// have reserved, and a standalone server does not count stored messages against a reservation.
    fn as_reservation(&self, bytes: u64) -> u64 {
        if self.measure == Measure::Reservation || bytes == 0 {
            return bytes;
        }
        let store = self.store;
        let reserved = store.streams().map(|info| store.freed_by(Some(info)));
        let stored = match self.store.target.connection.is_standalone() {
            true => sum(store.streams().map(|info| info.state.bytes)),
            false => 0,
        };
        bytes.saturating_add(stored).saturating_sub(sum(reserved))
    }

    async fn fits(&self, servers: u64, bytes: u64) -> Result<bool, RequestError> {
        match self.as_reservation(bytes) {
            0 => Ok(true),
            bytes => have_room(self.store.target, self.store.placement, servers, bytes).await,
        }
    }

    /// Adds obstacles to single streams. Returns the limit that the others exceed together.
    async fn run(
        &self,
        mut demands: Vec<Demand>,
        plans: &mut [&mut RestorePlan],
    ) -> Result<Option<String>, RequestError> {
        let is_standalone = self.store.target.connection.is_standalone();
        if !is_standalone && self.measure == Measure::Reservation {
            for demand in demands.iter().filter(|demand| demand.added < demand.whole) {
                self.check_replacement(demand, plans[demand.plan]).await?;
            }
            demands.retain(|demand| plans[demand.plan].obstacles.is_empty());
        }
        let all = self.as_reservation(total(&demands));
        let is_negligible = all == 0 || (all < NEGLIGIBLE_BYTES && !is_standalone);
        if is_negligible || all_have_room(self.store.target, self.store.placement, all).await? {
            return Ok(None);
        }
        demands.sort_by_key(|demand| (demand.replicas, demand.added));
        let mut possible = Vec::<Demand>::new();
        for alike in demands.chunk_by(|a, b| a.replicas == b.replicas) {
            let (fitting, too_large) = alike.split_at(self.count_fitting(alike).await?);
            possible.extend(fitting);
            for demand in too_large {
                let shortage = self.shortage(demand.replicas, demand.added);
                let obstacle = format!("it needs {shortage}");
                plans[demand.plan].obstacles.push(obstacle);
            }
        }
        if possible.len() < 2 {
            return Ok(None);
        }
        // If the servers are unknown, no more of them than replicas can be needed.
        let replicas = sum(possible.iter().map(|demand| demand.replicas));
        let servers = self
            .store
            .target
            .server_count(self.store.placement.cluster())
            .await;
        let servers = servers.unwrap_or(usize::try_from(replicas).unwrap_or(usize::MAX));
        let mut everywhere = possible.clone();
        everywhere.retain(|demand| demand.replicas >= servers as u64 || demand.added == 0);
        let mut needs = vec![(1, fullest_server(&possible, servers))];
        needs.extend((servers > 1).then(|| (servers as u64, total(&everywhere))));
        for (servers, bytes) in needs {
            if !self.fits(servers, bytes).await? {
                let shortage = self.shortage(servers, bytes);
                return Ok(Some(format!("together, the streams need {shortage}")));
            }
        }
        Ok(None)
    }

    /// Checks a stream that outgrows the one that it replaces. That one only makes room on its own servers.
    async fn check_replacement(
        &self,
        demand: &Demand,
        plan: &mut RestorePlan,
    ) -> Result<(), RequestError> {
        let Store { target, placement } = self.store;
        let holders = plan.existing.as_ref().map_or(0, |old| old.replicas);
        let others = demand.replicas.saturating_sub(holders);
        if (others == 0 && demand.added == 0)
            || all_have_room(target, placement, demand.whole).await?
        {
            return Ok(());
        }
        if others > 0 && !self.fits(others, demand.whole).await? {
            let shortage = self.shortage(others, demand.whole);
            plan.obstacles.push(format!("it needs {shortage}"));
        } else if demand.added > 0
            && !all_have_room(target, placement, demand.added).await?
            && self.fits(demand.replicas, demand.added).await?
            && !self.fits(demand.replicas, demand.whole).await?
        {
            plan.notes.push(format!(
                "it only fits if the servers of the existing stream have {}, which some servers lack; otherwise it \
                 is restored without max_bytes",
                self.amount(demand.added)
            ));
        }
        Ok(())
    }

    /// Returns how many of these streams fit, each on its own. They are sorted by size.
    async fn count_fitting(&self, demands: &[Demand]) -> Result<usize, RequestError> {
        let (mut low, mut high) = (0, demands.len());
        // Usually the largest one fits.
        let mut next = high.saturating_sub(1);
        while low < high {
            let demand = demands[next];
            if self.fits(demand.replicas, demand.added).await? {
                low = next + 1;
            } else {
                high = next;
            }
            next = low.midpoint(high);
        }
        Ok(low)
    }

    fn amount(&self, bytes: u64) -> String {
        let purpose = match (self.measure, self.store.placement.storage()) {
            (Measure::Reservation, Storage::Memory) => "max_bytes or messages",
            (Measure::Reservation, Storage::File) => "max_bytes",
            (Measure::Messages, _) => "messages",
        };
        let (size, storage) = (ByteSize(bytes), self.store.placement.storage());
        format!("{size} more {storage} storage for {purpose}")
    }

    /// Describes what is missing, and the remedy.
    fn shortage(&self, servers: u64, bytes: u64) -> String {
        let lack = match servers {
            _ if self.store.target.connection.is_standalone() => {
                String::from(", and the server has less left")
            }
            1 => String::from(" on one server, and every server has less left"),
            servers => format!(" on each of {servers} servers, and fewer have that much left"),
        };
        let other = match self.measure {
            Measure::Reservation => "use a smaller --set max_bytes=SIZE",
            Measure::Messages => "delete other streams",
        };
        let (amount, storage) = (self.amount(bytes), self.store.placement.storage());
        format!("{amount}{lack}; raise max_{storage}_store in the server configuration, or {other}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fullest_server_gets_whole_replicas() {
        let fullest = |streams: &[(u64, u64)], servers| {
            let demands = streams.iter().map(|&(replicas, added)| Demand {
                plan: 0,
                replicas,
                added,
                freed: 0,
                whole: added,
            });
            fullest_server(&demands.collect::<Vec<_>>(), servers)
        };
        assert_eq!(fullest(&[(1, 600); 3], 1), 1800);
        assert_eq!(fullest(&[(1, 600); 3], 3), 600);
        assert_eq!(fullest(&[(1, 600); 4], 3), 1200);
        assert_eq!(fullest(&[(3, 500), (3, 100), (1, 300), (1, 50)], 3), 900);
        assert_eq!(fullest(&[(3, 600); 2], 5), 1200);
        assert_eq!(fullest(&[(3, 600); 2], 6), 600);
    }
}
