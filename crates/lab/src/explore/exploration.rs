//! What an exploration has found. It is saved after every run, so that an interrupted exploration continues.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};

use super::Mode;
use super::finding::{ExploredDefect, Failure, Rate};
use super::inconclusive::InconclusiveRuns;
use super::known_drills::known_drill;
use super::reduce::Reduction;
use lifeboat_check::format::{check_format, with_format};
use lifeboat_drill::internal::artifacts::write_json;
use lifeboat_drill::internal::scenario::Catalog;

/// The name of the file.
pub const FILE: &str = "exploration.json";

/// How many random drills ran on a server version.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Tally {
    pub runs: usize,
    /// Runs that showed a defect.
    pub failed: usize,
    /// Runs that show nothing, for example because the cluster did not start.
    pub inconclusive: usize,
}

#[derive(Debug, thiserror::Error)]
pub enum ExplorationError {
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
    #[error("{} belongs to an exploration with --mode {mode}", path.display())]
    OtherMode { path: PathBuf, mode: &'static str },
    #[error("{} is already part of this exploration", path.display())]
    Merged { path: PathBuf },
}

/// The random drills that ran, and their failures.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Exploration {
    pub seed: u64,
    pub mode: Mode,
    /// The number of the next random drill.
    pub next: u64,
    /// Random drills that ran, without those of merged explorations.
    pub(super) own_runs: usize,
    /// The random drills by server version.
    pub tallies: BTreeMap<String, Tally>,
    pub defects: Vec<ExploredDefect>,
    /// The built-in drills that explain other failures, with the numbers of these.
    #[serde(default)]
    pub known: BTreeMap<String, usize>,
    /// Failures that are not reduced yet.
    pub waiting: VecDeque<Reduction>,
    /// Failures that are too rare to reduce them.
    pub rare: Vec<Failure>,
    #[serde(default)]
    pub inconclusive: InconclusiveRuns,
    /// The random identifiers of all explorations whose results it contains: its own, and those that were merged.
    parts: BTreeSet<u64>,
}

impl Exploration {
    pub fn new(seed: u64, mode: Mode) -> Self {
        Self {
            seed,
            mode,
            next: 0,
            own_runs: 0,
            tallies: BTreeMap::new(),
            defects: Vec::new(),
            known: BTreeMap::new(),
            waiting: VecDeque::new(),
            rare: Vec::new(),
            inconclusive: InconclusiveRuns::default(),
            parts: BTreeSet::from([fastrand::u64(..)]),
        }
    }

    /// Reads the exploration in a directory.
    ///
    /// # Errors
    /// If its file is missing or invalid.
    pub fn read(directory: &Path) -> Result<Self, ExplorationError> {
        let path = directory.join(FILE);
        let text = fs::read(&path);
        let parse = |text: Vec<u8>| {
            check_format(&text)?;
            Ok(serde_json::from_slice(&text)?)
        };
        text.and_then(parse)
            .map_err(|source| ExplorationError::Io { path, source })
    }

    /// Saves the exploration. Interrupted reductions continue after their last completed runs.
    pub fn save(&self, directory: &Path, reducing: &[Reduction]) -> Result<(), ExplorationError> {
        let mut saved = self.clone();
        saved.waiting.extend(reducing.iter().cloned());
        let path = directory.join(FILE);
        let temporary = path.with_extension("new");
        write_json(&temporary, &with_format(&saved))
            .and_then(|()| fs::rename(&temporary, &path))
            .map_err(|source| ExplorationError::Io { path, source })
    }

    /// Adds the results of the exploration in another directory.
    ///
    /// # Errors
    /// If it can't be read, has another mode, or was added before.
    pub fn merge(&mut self, directory: &Path) -> Result<(), ExplorationError> {
        let other = Self::read(directory)?;
        let path = directory.join(FILE);
        if other.mode != self.mode {
            let mode = other.mode.name();
            return Err(ExplorationError::OtherMode { path, mode });
        }
        if !self.parts.is_disjoint(&other.parts) {
            return Err(ExplorationError::Merged { path });
        }
        self.parts.extend(other.parts);
        for (server, tally) in other.tallies {
            let own = self.tallies.entry(server).or_default();
            own.runs += tally.runs;
            own.failed += tally.failed;
            own.inconclusive += tally.inconclusive;
        }
        for (drill, failures) in other.known {
            *self.known.entry(drill).or_default() += failures;
        }
        for mut defect in other.defects {
            let mut known = self.defects.iter_mut();
            if let Some(known) = known.find(|known| known.equals(&defect.failure)) {
                known.seen += defect.seen;
                known.variants.push(defect.failure);
                known.variants.extend(defect.variants);
            } else {
                defect.name = self.name(&defect.failure);
                self.defects.push(defect);
            }
        }
        self.waiting.extend(other.waiting);
        self.explain_waiting();
        self.rare.extend(other.rare);
        self.inconclusive.merge(other.inconclusive);
        Ok(())
    }

    /// The number of random drills that ran.
    pub fn runs(&self) -> usize {
        self.tallies.values().map(|tally| tally.runs).sum()
    }

    /// Counts a failure if a built-in drill explains it. Returns whether one does.
    pub(super) fn count_known(&mut self, failure: &Failure, catalog: &Catalog) -> bool {
        let drill = known_drill(failure, catalog);
        let is_known = drill.is_some();
        if let Some(drill) = drill {
            *self.known.entry(drill).or_default() += 1;
        }
        is_known
    }

    /// Counts the waiting failures that built-in drills explain, for example those of another exploration.
    pub(super) fn count_known_waiting(&mut self, catalog: &Catalog) {
        for reduction in std::mem::take(&mut self.waiting) {
            if !self.count_known(&reduction.original, catalog) {
                self.waiting.push_back(reduction);
            }
        }
    }

    /// Counts a failure if a known defect explains it, and else keeps it for a reduction. Returns whether it is new.
    pub(super) fn add_failure(&mut self, failure: Failure) -> bool {
        self.enqueue(Reduction::new(failure))
    }

    /// Like [`Exploration::add_failure`], for a reduction that may have begun.
    pub(super) fn enqueue(&mut self, reduction: Reduction) -> bool {
        let mut defects = self.defects.iter_mut();
        if let Some(defect) = defects.find(|defect| defect.explains(reduction.simplest())) {
            defect.seen += 1;
            return false;
        }
        self.waiting.push_back(reduction);
        true
    }

    /// Takes a reduction back after some runs. Returns its defect if it is complete, and the defect is new.
    pub(super) fn add_reduction(
        &mut self,
        reduction: Reduction,
        catalog: &Catalog,
    ) -> Option<&ExploredDefect> {
        if !reduction.plan().is_empty() {
            self.enqueue(reduction);
        } else if let Some((failure, rate)) = reduction.result() {
            return self.add_defect(failure, rate, catalog);
        } else if let Some(failure) = reduction.original.with_skipped_steps() {
            self.add_failure(failure);
        } else {
            self.rare.push(reduction.original);
        }
        None
    }

    /// Whether a failure may be a variant of a defect: it has its faults, and no other findings.
    pub(super) fn resembles_known(&self, failure: &Failure) -> bool {
        let mut defects = self.defects.iter();
        defects.any(|defect| {
            defect.affects(&failure.server) != Some(false)
                && failure.findings.is_subset(&defect.failure.findings)
                && failure.has_faults_of(&defect.failure)
        })
    }

    /// Returns a defect that may explain a failure, but was not measured on its server.
    pub(super) fn unmeasured(&self, failure: &Failure) -> Option<&ExploredDefect> {
        let mut defects = self.defects.iter();
        defects.find(|defect| {
            defect.affects(&failure.server).is_none() && failure.contains(&defect.failure)
        })
    }

    /// Records how often a defect shows on a server, which may explain failures.
    pub(super) fn add_rate(&mut self, name: &str, server: String, rate: Rate) {
        let mut defects = self.defects.iter_mut();
        if let Some(defect) = defects.find(|defect| defect.name == name) {
            defect.rates.insert(server, rate);
        }
        self.explain_waiting();
    }

    fn explain_waiting(&mut self) {
        for reduction in std::mem::take(&mut self.waiting) {
            self.enqueue(reduction);
        }
    }

    /// Adds the defect that a failure was reduced to, and returns it. Returns `None` if it is known, because another
    /// failure was reduced to the same one in the meantime.
    fn add_defect(
        &mut self,
        failure: Failure,
        rate: Rate,
        catalog: &Catalog,
    ) -> Option<&ExploredDefect> {
        let mut defects = self.defects.iter_mut();
        if let Some(known) = defects.find(|defect| defect.equals(&failure)) {
            known.seen += 1;
            known.variants.push(failure);
            self.explain_waiting();
            return None;
        }
        let mut defect = ExploredDefect {
            name: self.name(&failure),
            rates: BTreeMap::from([(failure.server.clone(), rate)]),
            failure,
            variants: Vec::new(),
            first_version: None,
            seen: 1,
            similar_drill: None,
        };
        // Built-in drills can have steps and settings that the reduced schedule does not need.
        let similar = || defect.find_similar_drill(catalog);
        defect.similar_drill = known_drill(&defect.failure, catalog).or_else(similar);
        self.defects.push(defect);
        self.explain_waiting();
        self.defects.last()
    }

    /// The name for the next defect.
    fn name(&self, failure: &Failure) -> String {
        let kind = failure.findings.first().map_or("defect", |kind| kind.id());
        format!("explored-{}-{kind}", self.defects.len() + 1)
    }
}

#[cfg(test)]
mod tests {
    use fastrand::Rng;

    use super::*;
    use crate::explore::schedule::Schedule;
    use lifeboat_check::checker::FindingKind;

    /// A failure in which a stream with this configuration lost messages after a kill.
    fn lost_after_kill(replicas: usize, config: &str) -> Failure {
        let schedule = serde_json::json!({
            "nodes": replicas,
            "replicas": replicas,
            "settings": [{ "table": "config", "line": config }],
            "steps": [{ "name": "kill_all", "value": "{}", "needs": [] }],
        });
        let schedule = serde_json::from_value(schedule).unwrap();
        Failure::example(schedule, "2.15.1", &[FindingKind::LostSuffix])
    }

    #[test]
    fn a_failure_is_repeated_with_its_skipped_steps_before_it_counts_as_rare() {
        let mut found = Exploration::new(1, Mode::Strict);
        let catalog = Catalog::built_in().unwrap();
        let drawn = Schedule::draw_cluster(Rng::with_seed(1), Mode::Strict, None);
        let mut failure = lost_after_kill(3, "max_msgs = 1000");
        failure.with_skipped = Some(drawn.clone());
        found.add_failure(failure);
        let mut schedules = Vec::new();
        while let Some(mut reduction) = found.waiting.pop_front() {
            for removed in reduction.plan() {
                schedules.push(reduction.schedule_without(&removed));
                reduction.add_run(&removed, None);
            }
            assert!(found.add_reduction(reduction, &catalog).is_none());
        }
        assert!(schedules.contains(&drawn));
        assert_eq!(found.rare.len(), 1);
    }

    #[test]
    fn defects_of_single_servers_do_not_explain_failures_of_clusters() {
        let mut found = Exploration::new(1, Mode::Strict);
        let catalog = Catalog::built_in().unwrap();
        let failure = |replicas| lost_after_kill(replicas, "max_msgs = 1000");
        let rate = Rate { failed: 4, runs: 4 };
        assert!(found.add_defect(failure(1), rate, &catalog).is_some());
        assert!(found.add_failure(failure(3)));
        assert!(found.add_defect(failure(3), rate, &catalog).is_some());
    }

    #[test]
    fn defects_differ_if_they_need_other_settings() {
        let mut found = Exploration::new(1, Mode::Strict);
        let catalog = Catalog::built_in().unwrap();
        let mut add = |config| {
            let rate = Rate { failed: 4, runs: 4 };
            let defect = found.add_defect(lost_after_kill(3, config), rate, &catalog);
            defect.map(|defect| defect.similar_drill.clone())
        };
        let known = String::from("r3-compressed-synced-killed");
        assert_eq!(add("compression = \"s2\""), Some(Some(known)));
        assert_eq!(add("max_msgs = 1000"), Some(None), "no drill has it");
        assert_eq!(add("max_bytes = 1_000_000"), None, "limits are alike");
        let is_new = found.add_failure(lost_after_kill(3, "max_bytes = 1_000_000"));
        assert!(!is_new, "a variant is not reduced twice");
    }

    #[test]
    fn defects_explain_failures_only_on_servers_that_have_them() {
        let schedule = Schedule::draw_cluster(Rng::with_seed(1), Mode::Strict, None);
        let failure =
            |server| Failure::example(schedule.clone(), server, &[FindingKind::LostMiddle]);
        let rate = |failed| Rate { failed, runs: 4 };
        let mut found = Exploration::new(1, Mode::Strict);
        let catalog = Catalog::built_in().unwrap();
        let mut add = || {
            let defect = found.add_defect(failure("2.12.1"), rate(4), &catalog)?;
            Some(defect.name.clone())
        };
        let name = add().unwrap();
        assert!(add().is_none(), "it is known");
        assert!(!found.add_failure(failure("2.12.1")));
        assert!(found.add_failure(failure("2.14.6")));
        assert!(found.unmeasured(&failure("2.14.6")).is_some());
        found.add_rate(&name, String::from("2.14.6"), rate(0));
        assert!(found.unmeasured(&failure("2.14.6")).is_none());
        assert_eq!((found.waiting.len(), found.defects[0].seen), (1, 3));
        found.add_rate(&name, String::from("2.14.6"), rate(2));
        assert_eq!((found.waiting.len(), found.defects[0].seen), (0, 4));
    }
}
