//! Accounts for the jobs of a queue: a job that was never delivered was not finished.

use super::history::is_recreated;
use super::sighting::Worker;
use super::span::Span;
use super::verdict::{Doubt, Evidence, Ledger};
use crate::Sequences;
use crate::config::RetentionPolicy;

/// Counts the removed jobs after a position that a number of deliveries does not cover. A crash loses the count of the last
/// deliveries, so a small difference proves nothing.
fn count_undelivered(removed: &Sequences, position: u64, deliveries: u64) -> u64 {
    let excess = (removed.len() - removed.rank(position)).saturating_sub(deliveries);
    if excess > deliveries / 4 { excess } else { 0 }
}

/// The removed jobs that the deliveries of one consumer do not cover.
#[derive(Clone, Copy, Default)]
struct Shortfall {
    jobs: u64,
    earlier_deliveries: u64,
    new_deliveries: u64,
}

impl Span<'_> {
    pub(super) fn account_for_jobs(&self, removed: &Sequences, ledger: &mut Ledger) {
        let shortfall = self.find_largest_shortfall(removed);
        let may_be_reset = self.may_be_reset(shortfall);
        // An ordinary purge leaves no earlier job.
        let is_undecided = may_be_reset && self.survivors() > 0;
        ledger.lost = if is_undecided { 0 } else { shortfall.jobs };
        if may_be_reset && shortfall.new_deliveries > 0 {
            ledger.evidence = Evidence::Deliveries;
        }
        if let Some(position) = self
            .later
            .answers
            .slowest_copy
            .as_ref()
            .filter(|_| ledger.lost == 0)
        {
            ledger.lost = count_undelivered(removed, position.sequence, 0);
            ledger.evidence = Evidence::Copy(position.copy.clone());
        }
        let mut rest = removed.len() - ledger.lost;
        if is_undecided && ledger.lost == 0 {
            ledger.add_doubt(Doubt::ResetConsumer, shortfall.jobs);
            rest -= shortfall.jobs;
        } else if let Some(doubt) = self.find_replacement().filter(|_| ledger.lost == 0) {
            let mut missed = self.count_missed_by_all(removed, doubt);
            if doubt == Doubt::ReplacedInterest {
                missed = missed.max(self.count_dropped_backlog(removed));
            }
            ledger.add_doubt(doubt, missed);
            rest -= missed;
        }
        ledger.add_doubt(Doubt::Jobs, rest);
    }

    /// A job stays until a consumer without a filter has received it.
    fn find_largest_shortfall(&self, removed: &Sequences) -> Shortfall {
        let shortfalls = self.earlier.workers.iter().flatten().filter_map(|before| {
            let now = self.follow(before).filter(|now| now.receives_all())?;
            let earlier_deliveries = before.deliveries?;
            let new_deliveries = now.deliveries?.checked_sub(earlier_deliveries)?;
            Some(Shortfall {
                jobs: count_undelivered(removed, before.sequence, new_deliveries),
                earlier_deliveries,
                new_deliveries,
            })
        });
        shortfalls
            .max_by_key(|shortfall| shortfall.jobs)
            .unwrap_or_default()
    }

    /// A reset sets the count to zero and leaves no other trace. Only a count that is unchanged above zero speaks against it.
    fn may_be_reset(&self, shortfall: Shortfall) -> bool {
        let has_kept_count = shortfall.earlier_deliveries > 0 && shortfall.new_deliveries == 0;
        shortfall.jobs > 0 && self.later.allows_resets && !has_kept_count
    }

    fn find_replacement(&self) -> Option<Doubt> {
        if is_recreated(self.earlier, self.later) {
            // An earlier job shows that it was restored, perhaps with other counts of deliveries.
            return (self.survivors() == 0).then_some(Doubt::RecreatedQueue);
        }
        let is_interest = self.later.rules.limits.policy == RetentionPolicy::Interest;
        let doubt = if is_interest {
            Doubt::ReplacedInterest
        } else {
            Doubt::ReplacedConsumers
        };
        // Consumers with filters leave room for others, which can have come and gone in between.
        let mut workers = self.later.workers.iter().flatten();
        if !is_interest
            && workers.clone().next().is_some()
            && workers.all(|worker| !worker.receives_all())
        {
            return Some(doubt);
        }
        let mut named = self
            .earlier
            .workers
            .iter()
            .flatten()
            .filter(|worker| worker.id.is_some());
        named
            .any(|before| self.follow(before).is_none())
            .then_some(doubt)
    }

    /// An interest stream drops what only a deleted consumer still needs, whatever the others have received.
    fn count_dropped_backlog(&self, removed: &Sequences) -> u64 {
        let replaced = self
            .earlier
            .workers
            .iter()
            .flatten()
            .filter(|before| self.follow(before).is_none());
        let backlogs = replaced.filter_map(|before| {
            let successor = self
                .later
                .workers
                .as_ref()?
                .iter()
                .find(|now| now.id == before.id);
            let deliveries =
                successor.map_or(Some(0), |now| self.count_deliveries_of_earlier_jobs(now))?;
            let is_unfiltered =
                before.covers_stream || successor.is_some_and(|now| now.covers_stream);
            (is_unfiltered && before.sequence > 0)
                .then(|| count_undelivered(removed, before.sequence, deliveries))
        });
        backlogs.max().unwrap_or(0)
    }

    /// A consumer without a filter reaches an earlier job only by receiving all later ones too.
    fn count_deliveries_of_earlier_jobs(&self, successor: &Worker) -> Option<u64> {
        let later_jobs = successor
            .sequence
            .saturating_sub(self.earlier.counts.last_sequence);
        Some(
            successor
                .deliveries?
                .saturating_sub(if successor.covers_stream {
                    later_jobs
                } else {
                    0
                }),
        )
    }

    fn count_missed_by_all(&self, removed: &Sequences, replacement: Doubt) -> u64 {
        let (Some(earlier), Some(later)) = (&self.earlier.workers, &self.later.workers) else {
            return 0;
        };
        let (copies, workers): (Vec<_>, Vec<_>) =
            later.iter().partition(|worker| worker.serves_copy);
        if !copies.is_empty() && !workers.iter().any(|worker| worker.receives_all()) {
            return 0;
        }
        let deliveries = workers.iter().map(|now| {
            let total = now.deliveries.unwrap_or(u64::MAX);
            let namesake = earlier.iter().find(|before| before.id == now.id);
            // A restore keeps the count of a consumer.
            let continued = namesake.filter(|before| {
                replacement == Doubt::RecreatedQueue || self.follow(before).is_some()
            });
            continued
                .and_then(|before| total.checked_sub(before.acknowledged))
                .unwrap_or(total)
        });
        let furthest = earlier.iter().map(|worker| worker.sequence).max();
        count_undelivered(
            removed,
            furthest.unwrap_or(0),
            deliveries.fold(0, u64::saturating_add),
        )
    }
}
