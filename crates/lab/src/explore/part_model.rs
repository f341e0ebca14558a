//! Estimates which parts of a schedule a defect needs, and chooses those that the next run leaves out.
//!
//! The idea is that of probabilistic delta debugging (Wang et al., ESEC/FSE 2021). Here, a run can also pass by chance.
//!
//! The next run leaves out the parts that remove the most on average. A pass is only evidence, because many failures are
//! races.

use std::collections::BTreeMap;

use super::schedule::{Parts, Schedule};

/// The probability that a defect needs a part, before any run. A typical defect needs three of 15.
const NEEDED: f64 = 0.2;
/// The same for a part without which another run failed.
const NEEDED_AFTER_FAILURE: f64 = 0.03;
/// A simpler schedule does not run if it has the defect with a lower probability.
const MIN_CHANCE: f64 = 0.15;

/// The probability that a defect needs each remaining part of a schedule.
#[derive(Debug)]
pub(super) struct PartModel<'a> {
    schedule: &'a Schedule,
    removed: &'a Parts,
    needed: BTreeMap<usize, f64>,
    /// The probability that a schedule with the defect fails.
    rate: f64,
}

impl<'a> PartModel<'a> {
    /// The schedule fails at this rate without the `removed` parts. Other runs failed without the `unlikely` ones.
    pub(super) fn new(
        schedule: &'a Schedule,
        removed: &'a Parts,
        unlikely: &Parts,
        rate: f64,
    ) -> Self {
        let remaining = (0..schedule.parts()).filter(|part| !removed.contains(part));
        let needed = remaining.map(|part| {
            if unlikely.contains(&part) {
                (part, NEEDED_AFTER_FAILURE)
            } else {
                (part, NEEDED)
            }
        });
        Self {
            schedule,
            removed,
            needed: needed.collect(),
            rate,
        }
    }

    /// The probability that the defect needs none of these parts.
    fn chance_without(&self, parts: &Parts) -> f64 {
        let needed = parts.iter().filter_map(|part| self.needed.get(part));
        needed.map(|needed| 1.0 - needed).product()
    }

    /// Applies Bayes' rule to a run that passed without these parts. Returns how likely that result was.
    pub(super) fn add_pass(&mut self, parts: &Parts) -> f64 {
        let passes = 1.0 - self.rate * self.chance_without(parts);
        for part in parts {
            if let Some(needed) = self.needed.get_mut(part) {
                *needed /= passes;
            }
        }
        passes
    }

    /// Returns the parts that the next run leaves out, chosen to remove the most on average. Returns `None` if all
    /// remaining parts are probably needed.
    pub(super) fn choose(&self) -> Option<Parts> {
        let gain = |parts: &Parts| -> f64 {
            let chance = self.chance_without(parts);
            parts.difference(self.removed).map(|_| chance).sum()
        };
        let mut chosen = self.removed.clone();
        loop {
            let larger = self.needed.keys().map(|part| {
                let parts = &chosen | &Parts::from([*part]);
                self.schedule.with_dependent_parts(parts)
            });
            let mut better: Vec<_> = larger
                .filter(|parts| gain(parts) > gain(&chosen))
                .filter(|parts| self.chance_without(parts) >= MIN_CHANCE)
                .collect();
            better.sort_by(|one, other| gain(one).total_cmp(&gain(other)));
            let is_useful = |parts: &Parts| self.schedule.without_parts(parts).can_show_defect();
            match better.into_iter().rfind(is_useful) {
                Some(parts) => chosen = parts,
                None => return (chosen != *self.removed).then_some(chosen),
            }
        }
    }
}
