//! Draws the settings and the steps of a random drill.

use fastrand::Rng;
use lifeboat_harness::Runtime;
use semver::Version;
use serde_json::json;

use super::Mode;
use super::schedule::{Schedule, has_restore};
use super::settings::{Setting, Table, draw_settings};
use super::subject_settings::draw_subject_settings;
use lifeboat_drill::internal::steps::{STEPS, StepKind};
use lifeboat_spec::internal::{ClusterPlan, SubjectPlan};

/// The number of steps before the recovery. Most known defects need fewer, but starting and reading a cluster takes more
/// CPU time than the steps.
const STEP_COUNTS: std::ops::RangeInclusive<usize> = 6..=14;
/// The same for a drill of subjects, whose steps take milliseconds.
const SUBJECT_STEP_COUNTS: std::ops::RangeInclusive<usize> = 10..=20;
/// The steps of a drill of subjects, and their weights.
const SUBJECT_STEPS: [(&str, usize); 14] = [
    ("publish", 12),
    ("create_consumer", 7),
    ("update_consumer", 2),
    ("delete_consumer", 2),
    ("purge", 4),
    ("delete_messages", 2),
    ("update", 2),
    ("run", 3),
    ("stop_workload", 2),
    ("start_workload", 1),
    ("step_down", 4),
    ("stop", 1),
    ("kill", 1),
    ("start", 12),
];

impl Schedule {
    /// Draws a drill of either kind. Drills of subjects are more frequent, because they take a fraction of the time.
    pub fn draw(mut random: Rng, mode: Mode, next_server: Option<Version>) -> Self {
        let percent_of_subjects = match mode {
            Mode::NoFaults => 95,
            Mode::Strict => 75,
            Mode::BeyondQuorum => 0,
            Mode::RaftFiles => return Self::draw_raft_damage(random, next_server.as_ref()),
        };
        match random.u8(..100) < percent_of_subjects {
            true => Self::draw_subjects(random, mode),
            false => Self::draw_cluster(random, mode, next_server),
        }
    }

    /// Draws strict drills until one damages a file of a Raft group. About one in twenty does.
    fn draw_raft_damage(mut random: Rng, next_server: Option<&Version>) -> Self {
        loop {
            let schedule = Self::draw_cluster(random.fork(), Mode::Strict, next_server.cloned());
            if schedule.damages_raft_files() {
                return schedule;
            }
        }
    }

    fn draw_subjects(mut random: Rng, mode: Mode) -> Self {
        let nodes = if random.u8(..12) == 0 {
            ClusterPlan::REPLICAS
        } else {
            1
        };
        let mut plan = ClusterPlan::new(random.fork(), nodes, 0, None);
        let mut subjects = SubjectPlan::new(random.fork());
        let mut settings = draw_subject_settings(&mut random, &mut subjects);
        plan.subjects = Some(subjects);
        if random.u8(..4) == 0 {
            plan.store_in_memory();
            settings.push(memory_storage());
        }
        let kinds = weighted_kinds(mode, |kind| {
            let listed = SUBJECT_STEPS.iter().find(|(name, _)| *name == kind.name);
            listed.map_or(0, |(_, weight)| *weight)
        });
        let count = random.usize(SUBJECT_STEP_COUNTS);
        add_steps(&mut plan, &mut random, &kinds, count);
        Self::new(nodes, nodes, settings, &plan)
    }

    /// The nodes can change to the next server version, if there is one.
    pub(super) fn draw_cluster(mut random: Rng, mode: Mode, next_server: Option<Version>) -> Self {
        // A single server starts quickly, and shows other defects.
        let nodes = *random.choice(&[1, 1, 3, 3, 3, 3, 4, 5]).unwrap_or(&3);
        let has_r1_consumer = nodes > 1 && random.u8(..8) == 0;
        let max_damaged = match mode {
            Mode::NoFaults => 0,
            Mode::Strict | Mode::RaftFiles | Mode::BeyondQuorum if nodes == 1 => 0,
            Mode::Strict | Mode::RaftFiles => usize::from(!has_r1_consumer),
            Mode::BeyondQuorum => ClusterPlan::MAX_NODES,
        };
        let mut plan = ClusterPlan::new(random.fork(), nodes, max_damaged, next_server);
        let mut replicas = nodes.min(ClusterPlan::REPLICAS);
        if nodes > 4 && random.bool() {
            replicas = nodes;
            plan.set_replicas(nodes);
        }
        if has_r1_consumer {
            plan.add_r1_consumer();
        }
        let is_in_memory = random.u8(..10) == 0;
        if is_in_memory {
            plan.store_in_memory();
        }
        let count = random.usize(STEP_COUNTS);
        let kinds = weighted_kinds(mode, |kind| kind.weight);
        add_steps(&mut plan, &mut random, &kinds, count);
        let end = plan.missing_end();
        if let Some(kind) = kinds.iter().find(|kind| Some(kind.name) == end) {
            add_step(&mut plan, kind);
        }
        let is_restored = has_restore(plan.steps());
        let mut settings = draw_settings(&mut random, is_restored, has_r1_consumer);
        settings.extend(is_in_memory.then(memory_storage));
        Self::new(nodes, replicas, settings, &plan)
    }
}

fn memory_storage() -> Setting {
    Setting {
        table: Table::Config,
        fields: json!({ "storage": "memory" }),
    }
}

/// Returns the kinds of steps that can run, each as often as its weight says.
fn weighted_kinds(mode: Mode, weight: impl Fn(&StepKind) -> usize) -> Vec<&'static StepKind> {
    let possible = STEPS.iter().filter(|kind| {
        (mode != Mode::NoFaults || !kind.is_fault)
            && kind
                .requires
                .is_none_or(|capability| Runtime::Process.check_capability(capability).is_ok())
    });
    possible
        .flat_map(|kind| std::iter::repeat_n(kind, weight(kind)))
        .collect()
}

fn add_steps(plan: &mut ClusterPlan, random: &mut Rng, kinds: &[&StepKind], count: usize) {
    while plan.steps().len() < count
        && let Some(kind) = random.choice(kinds)
    {
        add_step(plan, kind);
    }
}

/// Adds a random step of this kind, if one makes sense.
fn add_step(plan: &mut ClusterPlan, kind: &StepKind) {
    match (kind.draw)(plan) {
        Some(value) => {
            plan.add(kind.name, value);
        }
        None => plan.discard(),
    }
}
