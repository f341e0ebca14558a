//! Random drills: how they are written as scenario files, and simplified.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::faults::SUPPORTING_STEPS;
use super::settings::{Setting, Table, busy_workload, needs_of_steps, with_settings};
use lifeboat_drill::internal::drill::SkipRule;
use lifeboat_drill::internal::scenario::{Document, Source, TypedStep};
use lifeboat_drill::internal::steps::Step;
use lifeboat_spec::internal::{ClusterPlan, Diagnostic, PlannedState, PlannedStep, merge};

/// Messages per second. With 20, a drill takes a quarter more CPU time, because each message wakes all servers.
const RATE: u32 = 5;
/// Published first, so that faults meet a stream with messages.
const FIRST_MESSAGES: usize = 500;
/// Published first if a defect does not need more. With fewer, the drill would be inconclusive on a fixed server.
const FEW_MESSAGES: usize = 100;

/// The steps of a restore, after which messages can be missing.
const RESTORES: [&str; 3] = ["restore", "begin_restore", "end_restore"];

/// Indexes of what a reduction can leave out of a schedule: steps, additional nodes, additional messages, and settings.
pub(crate) type Parts = BTreeSet<usize>;

/// A random drill.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    nodes: usize,
    /// The number of replicas of each stream.
    replicas: usize,
    /// Settings that differ from the defaults.
    settings: Vec<Setting>,
    steps: Vec<PlannedStep>,
    /// Whether it begins with [`FEW_MESSAGES`].
    #[serde(default)]
    has_few_messages: bool,
    #[serde(default)]
    focus: Focus,
}

/// What a random drill varies.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Focus {
    /// Nodes, disks and replicas, under a steady workload.
    #[default]
    Cluster,
    /// Subjects, filters and consumers. Only steps publish, so a drill takes seconds.
    Subjects,
}

impl Schedule {
    pub fn new(nodes: usize, replicas: usize, settings: Vec<Setting>, plan: &ClusterPlan) -> Self {
        let focus = match plan.subjects {
            Some(_) => Focus::Subjects,
            None => Focus::Cluster,
        };
        Self {
            nodes,
            replicas,
            settings,
            steps: plan.steps().to_vec(),
            has_few_messages: focus == Focus::Subjects,
            focus,
        }
    }

    /// Returns the schedule with more messages per second, if that is possible.
    pub(crate) fn with_busy_workload(&self) -> Option<Self> {
        let mut busy = self.clone();
        busy.settings.push(busy_workload(&self.settings)?);
        Some(busy)
    }

    /// Whether it is valid, and has steps that can cause a defect.
    pub(crate) fn can_show_defect(&self) -> bool {
        let mut steps = self.steps.iter();
        // Filters and headers need no other step than a publish.
        (self.focus == Focus::Subjects
            || steps.any(|step| !SUPPORTING_STEPS.contains(&&*step.name)))
            && self.source("simpler", "x").is_ok()
    }

    /// Whether it corrupts the Raft files of the stream or of its consumers.
    pub(super) fn damages_raft_files(&self) -> bool {
        let mut parts = self
            .steps
            .iter()
            .filter_map(|step| step.value["what"].as_str());
        parts.any(|part| part.contains("raft "))
    }

    /// The names of the steps, in order.
    #[cfg(test)]
    pub(crate) fn step_names(&self) -> Vec<&str> {
        self.steps.iter().map(|step| step.name.as_str()).collect()
    }

    /// The steps as they will run, without those of the recovery.
    pub fn steps(&self) -> Vec<Step> {
        let source = self.source("drawn", "x").ok();
        let mut steps = source.map_or_else(Vec::new, |source| source.scenario.steps);
        steps.truncate(1 + self.steps.len());
        steps
    }

    /// Whether this schedule has all settings of another one, and as many nodes. A busy workload only makes failures more
    /// frequent. A single server has defects that replicas prevent.
    pub(crate) fn has_settings_of(&self, other: &Self) -> bool {
        let mut settings = other
            .settings
            .iter()
            .filter(|setting| !setting.is_busy_workload());
        self.nodes >= other.nodes
            && (self.replicas > 1) == (other.replicas > 1)
            && settings.all(|setting| {
                self.settings
                    .iter()
                    .any(|candidate| candidate.resembles(setting))
            })
    }

    /// When each step is skipped.
    pub(crate) fn skip_rules(&self) -> Vec<SkipRule> {
        let steps = self.steps.iter().map(|step| SkipRule {
            // The first step publishes the first messages.
            needs: step.needs.iter().map(|index| index + 1).collect(),
            // A restore that ended halfway may have deleted the stream. A node may still have its other name, and a
            // stream its other number of replicas.
            must_succeed: RESTORES.contains(&&*step.name)
                || matches!(&*step.name, "delete_stream" | "rename_node" | "update")
                || step.name.ends_with("_consumer"),
        });
        // After `recover`, the recovery only undoes the last update.
        let update = self.steps.iter().rposition(|step| step.name == "update");
        let recovery = self.recovery().into_iter().map(|step| {
            let need = update.filter(|_| step.name() != "recover");
            SkipRule {
                needs: need.map(|index| index + 1).into_iter().collect(),
                must_succeed: true,
            }
        });
        std::iter::once(SkipRule::default())
            .chain(steps)
            .chain(recovery)
            .collect()
    }

    /// Whether a step before the recovery ran without success, and may have left the cluster in an unplanned state.
    pub(super) fn has_unknown_effect(&self, skipped: &BTreeSet<usize>) -> bool {
        let rules = self.skip_rules();
        let drawn = skipped.range(..=self.steps.len());
        let mut unsuccessful = drawn.filter_map(|index| rules.get(*index));
        unsuccessful.any(|rule| rule.must_succeed && rule.runs_without(skipped))
    }

    /// Returns the schedule without some steps, numbered as in [`Schedule::skip_rules`], and those that need them.
    pub(crate) fn without_skipped(&self, skipped: &BTreeSet<usize>) -> Self {
        let indexes = skipped.iter().filter_map(|index| index.checked_sub(1));
        self.without(indexes.collect())
    }

    /// Adds the steps that make no sense without these parts.
    pub(super) fn with_dependent_parts(&self, mut parts: Parts) -> Parts {
        while let Some(index) = self.first_impossible(&parts) {
            parts.insert(index);
        }
        parts
    }

    fn without(&self, removed: Parts) -> Self {
        let removed = self.with_dependent_parts(removed);
        let steps = self.steps.iter().enumerate();
        let kept = steps.filter(|(index, _)| !removed.contains(index));
        let renumber = |need: &usize| need - removed.range(..need).count();
        let kept = kept.map(|(_, step)| PlannedStep {
            needs: step.needs.iter().map(renumber).collect(),
            ..step.clone()
        });
        Self {
            steps: kept.collect(),
            ..self.clone()
        }
    }

    /// Returns the first remaining step that makes no sense without the removed ones.
    fn first_impossible(&self, removed: &BTreeSet<usize>) -> Option<usize> {
        let mut states: BTreeMap<&str, PlannedState> = BTreeMap::new();
        let steps = self.steps.iter().enumerate();
        for (index, step) in steps.filter(|(index, _)| !removed.contains(index)) {
            let is_possible = step.nodes.iter().all(|(node, change)| {
                let state = states.get(&**node).copied().unwrap_or_default();
                change.from.is_empty() || change.from.contains(&state)
            });
            if !is_possible || !step.needs.is_disjoint(removed) {
                return Some(index);
            }
            let changes = step.nodes.iter();
            states.extend(changes.filter_map(|(node, change)| Some((&**node, change.to?))));
        }
        None
    }

    /// The number of [`Parts`].
    pub fn parts(&self) -> usize {
        let sizes = [self.nodes > ClusterPlan::REPLICAS, !self.has_few_messages];
        self.steps.len() + sizes.map(usize::from).iter().sum::<usize>() + self.settings.len()
    }

    /// Returns the schedule without some parts, and without the steps that need them. The rest may not fit together.
    pub(super) fn without_parts(&self, parts: &Parts) -> Self {
        let mut simpler = self.without(parts.clone());
        let mut indexes = self.steps.len()..;
        let mut is_next_removed = || indexes.next().is_some_and(|part| parts.contains(&part));
        if self.nodes > ClusterPlan::REPLICAS && is_next_removed() {
            simpler.remove_additional_nodes();
        }
        simpler.has_few_messages = self.has_few_messages || is_next_removed();
        simpler.settings.retain(|_| !is_next_removed());
        simpler
    }

    /// Shrinks the cluster to the usual size. Faults of the removed nodes move to nodes that no step names.
    fn remove_additional_nodes(&mut self) {
        let kept = self.nodes.min(ClusterPlan::REPLICAS);
        let is_named = |node: &usize| {
            let mut values = self
                .steps
                .iter()
                .flat_map(|step| [&step.value["node"], &step.value["to"]]);
            values.any(|value| suffix_of(value, *node).is_some())
        };
        let unnamed = (1..=kept).rev().filter(|node| !is_named(node));
        let moves: Vec<_> = (kept + 1..=self.nodes)
            .filter(is_named)
            .zip(unnamed)
            .collect();
        for (from, to) in moves {
            for step in &mut self.steps {
                for field in ["node", "to"] {
                    if let Some(suffix) = suffix_of(&step.value[field], from) {
                        step.value[field] = json!(format!("n{to}{suffix}"));
                    }
                }
                if let Some(change) = step.nodes.remove(&format!("n{from}")) {
                    step.nodes.insert(format!("n{to}"), change);
                }
            }
        }
        (self.nodes, self.replicas) = (kept, kept);
    }

    /// Returns the scenario with this name and description.
    ///
    /// # Errors
    /// If the steps don't fit together, for example because one of them needs a node that no longer exists.
    pub fn source(&self, name: &str, about: &str) -> Result<Source, Diagnostic> {
        let path = PathBuf::from(format!("{name}.toml"));
        Source::parse(&path, self.text(name, about))
    }

    fn text(&self, name: &str, about: &str) -> String {
        let mut cluster = with_settings(
            json!({ "nodes": self.nodes }),
            Table::Cluster,
            &self.settings,
        );
        merge(&mut cluster, needs_of_steps(&self.steps));
        let rate = if self.focus == Focus::Cluster {
            RATE
        } else {
            0
        };
        let drawn = self
            .steps
            .iter()
            .map(|step| TypedStep::new(&step.name, &step.value));
        let steps = [vec![self.first_publish()], drawn.collect(), self.recovery()].concat();
        let is_restored = has_restore(&self.steps);
        let file = Document::default().tables(&json!({
            "name": name,
            "guarantee": "replica-repair",
            "about": about,
            "cluster": cluster,
            "stream": self.streams(),
            "workload": with_settings(json!({ "rate": rate }), Table::Workload, &self.settings),
            "step": steps,
            "expect": {
                // The stream is restored right after its backup. Messages in between can be lost.
                "lost": if is_restored { "after-backup" } else { "nothing" },
                "max_destroyed": is_restored.then_some("any"),
                // Purges and filters can rightly leave a copy with little to compare.
                "min_acknowledged": (self.focus == Focus::Subjects).then_some(1),
            },
        }));
        file.into_text()
    }

    fn streams(&self) -> Vec<Value> {
        let replicas = self.replicas;
        let nodes: Vec<_> = (1..=replicas).map(|node| format!("n{node}")).collect();
        let stream = json!({ "name": ClusterPlan::STREAM, "subjects": ["orders.>"], "replicas": replicas, "nodes": nodes });
        let mut stream = with_settings(stream, Table::Stream, &self.settings);
        stream["config"] = with_settings(Value::Null, Table::Config, &self.settings);
        if self
            .settings
            .iter()
            .all(|setting| setting.table != Table::Copy)
        {
            return vec![stream];
        }
        let mut copy = with_settings(json!({ "name": "COPY" }), Table::Copy, &self.settings);
        copy["replicas"] = json!(replicas);
        vec![stream, copy]
    }

    fn first_publish(&self) -> TypedStep {
        let (subject, messages) = match self.focus {
            Focus::Subjects => (Some("orders.*.*"), 27),
            Focus::Cluster if self.has_few_messages => (None, FEW_MESSAGES),
            Focus::Cluster => (None, FIRST_MESSAGES),
        };
        let fields =
            json!({ "stream": ClusterPlan::STREAM, "subject": subject, "messages": messages });
        TypedStep::new("publish", fields)
    }

    /// The steps after which the cluster has to become complete. The drill then waits for that.
    fn recovery(&self) -> Vec<TypedStep> {
        let stream = ClusterPlan::STREAM;
        let mut steps = vec![TypedStep::new("recover", json!({}))];
        let update = self.steps.iter().rfind(|step| step.name == "update");
        if update.is_some_and(|step| step.value["config"]["num_replicas"] == 1) {
            // The stream has no leader right after the servers started.
            let wait = json!({ "stream": stream, "replicas": 1 });
            let scale = json!({ "stream": stream, "config": { "num_replicas": self.replicas } });
            steps.push(TypedStep::new("wait_replicas", wait));
            steps.push(TypedStep::new("update", scale));
        }
        steps
    }
}

/// Returns what follows the name of a node in a value. A renamed n4 is called n4b7, for example.
fn suffix_of(value: &Value, node: usize) -> Option<&str> {
    value.as_str()?.strip_prefix(&format!("n{node}"))
}

pub(super) fn has_restore(steps: &[PlannedStep]) -> bool {
    let mut steps = steps.iter();
    steps.any(|step| RESTORES.contains(&&*step.name))
}

#[cfg(test)]
mod tests {
    use fastrand::Rng;
    use semver::Version;

    use super::super::Mode;

    use super::*;
    use lifeboat_spec::internal::StateChange;

    fn schedules(mode: Mode) -> impl Iterator<Item = Schedule> {
        (0..500).flat_map(move |seed| {
            [Schedule::draw, Schedule::draw_cluster]
                .map(|draw| draw(Rng::with_seed(seed), mode, Some(Version::new(9, 0, 0))))
        })
    }

    fn with_steps(steps: Vec<PlannedStep>) -> Schedule {
        Schedule {
            nodes: 3,
            replicas: 3,
            settings: Vec::new(),
            steps,
            has_few_messages: false,
            focus: Focus::Cluster,
        }
    }

    #[test]
    fn random_schedules_and_their_simplifications_are_valid() {
        let modes = [
            Mode::Strict,
            Mode::BeyondQuorum,
            Mode::NoFaults,
            Mode::RaftFiles,
        ];
        for schedule in modes.into_iter().flat_map(schedules) {
            if let Err(error) = schedule.source("drawn", "x") {
                panic!("{error}\n{}", schedule.text("drawn", "x"));
            }
            let parts = (0..schedule.parts()).collect();
            let simplest = schedule.without_parts(&parts);
            simplest.source("simplest", "x").unwrap();
            assert_eq!(simplest.parts(), 0);
        }
    }

    #[test]
    fn a_stored_schedule_is_the_drawn_one() {
        for drawn in schedules(Mode::Strict) {
            let stored: Schedule = serde_json::from_value(json!(drawn)).unwrap();
            let scenario = |schedule: &Schedule| -> toml::Table {
                schedule.source("x", "x").unwrap().text.parse().unwrap()
            };
            assert_eq!(scenario(&stored), scenario(&drawn));
            assert_eq!(stored.parts(), drawn.parts());
            assert!(stored.has_settings_of(&drawn));
        }
    }

    #[test]
    fn a_description_stays_text() {
        let about = "lost \"a\\b\"\n\u{1b}";
        let source = with_steps(Vec::new()).source("x", about).unwrap();
        assert_eq!(source.scenario.about, about);
    }

    #[test]
    fn every_step_that_can_be_drawn_is_drawn() {
        let drawn: BTreeSet<String> = schedules(Mode::Strict)
            .flat_map(|schedule| schedule.steps.into_iter().map(|step| step.name))
            .collect();
        for name in [
            "kill",
            "wipe",
            "roll_back",
            "fill_disk",
            "corrupt",
            "peer_remove",
            "update",
            "restore",
            "end_backup",
            "end_restore",
            "rename_node",
            "upgrade",
            "heal",
            "lame_duck",
            "bandwidth",
            "create_consumer",
            "update_consumer",
            "delete_consumer",
            "meta_snapshot",
        ] {
            assert!(drawn.contains(name), "{name} is missing: {drawn:?}");
        }
    }

    /// A backup fails if the server has lost the stream. The run has to continue to show that.
    #[test]
    fn restores_are_skipped_with_their_backups() {
        for schedule in schedules(Mode::Strict) {
            let names = std::iter::once("publish").chain(schedule.step_names());
            let mut skipped = BTreeSet::new();
            for (index, (name, rule)) in names.zip(schedule.skip_rules()).enumerate() {
                if name == "backup" || !rule.runs_without(&skipped) {
                    skipped.insert(index);
                } else {
                    assert!(!RESTORES.contains(&name) && name != "delete_stream");
                }
            }
        }
    }

    #[test]
    fn the_recovery_does_not_undo_a_skipped_update() {
        let schedule = with_steps(vec![PlannedStep {
            name: String::from("update"),
            value: json!({ "config": { "num_replicas": 1 } }),
            ..PlannedStep::default()
        }]);
        let (rules, update) = (schedule.skip_rules(), BTreeSet::from([1]));
        let runs = rules[2..].iter().map(|rule| rule.runs_without(&update));
        assert_eq!(runs.collect::<Vec<_>>(), [true, false, false]);
        assert!(schedule.has_unknown_effect(&update));
        assert!(!schedule.has_unknown_effect(&BTreeSet::from([2])));
    }

    #[test]
    fn few_messages_are_enough_for_a_result() {
        let source = with_steps(Vec::new()).source("x", "x").unwrap();
        assert!(FEW_MESSAGES as u64 >= source.scenario.expect.min_acknowledged);
    }

    #[test]
    fn faults_of_additional_nodes_move_to_the_remaining_ones() {
        let kill = |node: &str| PlannedStep {
            name: String::from("kill"),
            value: json!({ "node": node }),
            ..PlannedStep::default()
        };
        let large = Schedule {
            nodes: 5,
            ..with_steps(vec![kill("n5"), kill("n3")])
        };
        let small = large.without_parts(&Parts::from([2]));
        assert!(small.can_show_defect());
        assert_eq!(small, with_steps(vec![kill("n2"), kill("n3")]));
    }

    #[test]
    fn steps_are_removed_with_those_that_need_them() {
        let step = |name: &str, needs: &[usize]| PlannedStep {
            name: name.to_owned(),
            needs: needs.iter().copied().collect(),
            ..PlannedStep::default()
        };
        let schedule = with_steps(vec![
            step("run", &[]),
            step("kill", &[]),
            step("purge", &[]),
            step("start", &[1]),
            step("begin_backup", &[5]),
            step("end_backup", &[4]),
        ]);
        assert_eq!(
            schedule.without(BTreeSet::from([1])).step_names(),
            ["run", "purge", "begin_backup", "end_backup"]
        );
        let without_run = schedule.without_skipped(&BTreeSet::from([1]));
        let names = ["kill", "purge", "start", "begin_backup", "end_backup"];
        assert_eq!(without_run.step_names(), names);
        assert_eq!(without_run.steps[2].needs, BTreeSet::from([0]));
        assert_eq!(without_run.steps[3].needs, BTreeSet::from([4]));
        assert_eq!(schedule.without(BTreeSet::from([5])).steps.len(), 4);
    }

    #[test]
    fn steps_remain_possible_without_those_that_cancel_each_other() {
        use lifeboat_spec::internal::PlannedState::{Running, Stopped};
        let step = |name: &str, from: &[PlannedState], to: Option<PlannedState>| {
            let from = from.to_vec();
            PlannedStep {
                name: name.to_owned(),
                nodes: BTreeMap::from([(String::from("n1"), StateChange { from, to })]),
                ..PlannedStep::default()
            }
        };
        let schedule = with_steps(vec![
            step("kill", &[Running], Some(Stopped)),
            step("upgrade", &[Running, Stopped], Some(Running)),
            step("stop", &[Running], Some(Stopped)),
            step("corrupt", &[Stopped], None),
        ]);
        let without = |index| schedule.without(BTreeSet::from([index]));
        assert_eq!(without(0).step_names(), ["upgrade", "stop", "corrupt"]);
        assert_eq!(without(1).step_names(), ["kill", "corrupt"]);
        assert_eq!(without(2).step_names(), ["kill", "upgrade"]);
    }
}
