//! Defects that random drills found.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use semver::Version;
use serde::{Deserialize, Serialize};

use super::faults::{essential_faults, faults, has_in_order};
use super::features::features;
use super::schedule::Schedule;
use super::short_timers::original_version;
use super::trial::Trial;
use lifeboat_check::checker::FindingKind;
use lifeboat_check::model::TestResult;
use lifeboat_drill::internal::scenario::{Catalog, Scenario};
use lifeboat_model::internal::RetentionPolicy;
use lifeboat_spec::internal::Diagnostic;

/// What servers log at every start or shutdown, or during every election.
const USUAL_WARNINGS: [&str; 5] = [
    "Metalayer blocking snapshot",
    "Plaintext passwords detected",
    "Waiting for routing to be established",
    "JetStream has not established contact with a meta leader",
    "Healthcheck failed",
];
/// The number of log lines that are kept as an example.
const MAX_LOG_LINES: usize = 20;

/// What distinguishes the defect that a scenario shows from others.
#[derive(PartialEq)]
struct Signature {
    faults: BTreeSet<String>,
    /// The retention of each stream, and whether its messages come from publishers.
    streams: Vec<(RetentionPolicy, bool)>,
    features: BTreeSet<String>,
    is_replicated: bool,
}

impl Signature {
    fn new(scenario: &Scenario, faults: &[String]) -> Self {
        let streams = scenario.setup.streams.iter();
        let streams = streams.map(|one| (one.retention.policy, one.source.is_published()));
        Self {
            faults: essential_faults(faults),
            streams: streams.collect(),
            features: features(&scenario.setup),
            is_replicated: scenario.setup.streams.iter().any(|one| one.replicas > 1),
        }
    }

    /// Whether a drill has this signature, and maybe features or replicas that its defect does not need.
    fn matches(&self, drill: &Scenario) -> bool {
        let other = Self::new(drill, &faults(&drill.steps));
        self.faults == other.faults
            && self.streams == other.streams
            && self.features.is_subset(&other.features)
            && (other.is_replicated || !self.is_replicated)
    }
}

/// How often a schedule failed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rate {
    pub failed: usize,
    pub runs: usize,
}

/// A random drill that showed a defect.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Failure {
    pub(super) schedule: Schedule,
    /// The schedule with the steps that were skipped, if any. A step that timed out can have had an effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) with_skipped: Option<Schedule>,
    /// Version of the server.
    pub server: String,
    pub findings: BTreeSet<FindingKind>,
    /// What the run showed, in words.
    pub texts: Vec<String>,
    /// Warnings and errors of the servers.
    pub log: Vec<String>,
    /// The files of the random drill, also after a reduction.
    pub artifacts: PathBuf,
    /// Cached, because they are parsed from the scenario, and all waiting failures are compared after each run.
    #[serde(skip)]
    faults: OnceLock<Vec<String>>,
}

/// A defect with the simplest scenario that shows it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ExploredDefect {
    /// Name of the scenario.
    pub name: String,
    /// A failure of the simplified schedule.
    #[serde(flatten)]
    pub failure: Failure,
    /// Other simplified schedules with the same signature.
    #[serde(default)]
    pub(super) variants: Vec<Failure>,
    /// How often the scenario fails, by server version.
    pub rates: BTreeMap<String, Rate>,
    /// The first server version that shows the defect, if it is a new one.
    #[serde(default)]
    pub first_version: Option<Version>,
    /// The number of random drills that showed the defect.
    pub seen: usize,
    /// A built-in drill with the same kind of steps that fails in the same way.
    pub similar_drill: Option<String>,
}

impl Failure {
    pub fn new(schedule: Schedule, trial: &Trial) -> Self {
        let findings = trial.record.report.findings.iter();
        let findings = findings.filter(|finding| trial.defects.contains(&finding.kind));
        Self {
            schedule,
            with_skipped: None,
            server: original_version(&trial.record.server).to_owned(),
            findings: trial.defects.clone(),
            texts: findings.map(|finding| finding.text.clone()).collect(),
            log: log_excerpt(&trial.record.artifacts.join("nodes")),
            artifacts: trial.record.artifacts.clone(),
            faults: OnceLock::new(),
        }
    }

    /// Like [`Failure::new`], for a run that may have skipped steps.
    pub(super) fn of_random_drill(drawn: &Schedule, trial: &Trial) -> Self {
        let schedule = drawn.without_skipped(&trial.skipped);
        Self {
            with_skipped: (schedule != *drawn).then(|| drawn.clone()),
            ..Self::new(schedule, trial)
        }
    }

    /// Returns the failure with the steps that its run skipped, if there were any.
    pub(super) fn with_skipped_steps(&self) -> Option<Self> {
        Some(Self {
            schedule: self.with_skipped.clone()?,
            with_skipped: None,
            faults: OnceLock::new(),
            ..self.clone()
        })
    }

    #[cfg(test)]
    pub fn example(schedule: Schedule, server: &str, findings: &[FindingKind]) -> Self {
        Self {
            schedule,
            with_skipped: None,
            server: server.to_owned(),
            findings: findings.iter().copied().collect(),
            texts: Vec::new(),
            log: Vec::new(),
            artifacts: PathBuf::new(),
            faults: OnceLock::new(),
        }
    }

    fn faults(&self) -> &[String] {
        self.faults.get_or_init(|| faults(&self.schedule.steps()))
    }

    /// Whether it has the faults of a reduced failure, and a finding in common with it.
    pub(super) fn has_faults_of(&self, reduced: &Self) -> bool {
        !self.findings.is_disjoint(&reduced.findings)
            && has_in_order(self.faults(), reduced.faults())
    }

    /// Like [`Failure::has_faults_of`], and with the settings of the reduced failure.
    pub fn contains(&self, reduced: &Self) -> bool {
        self.schedule.has_settings_of(&reduced.schedule) && self.has_faults_of(reduced)
    }

    /// The server and the faults, for people.
    pub fn label(&self) -> String {
        let faults = self.faults().join(", ");
        format!("{}: {faults}", self.server)
    }

    /// Whether two failures may have the same cause, so that one of them is reduced first.
    pub(super) fn resembles(&self, other: &Self) -> bool {
        if self.findings.is_disjoint(&other.findings) {
            return false;
        }
        let [own, others] = [self, other].map(|one| essential_faults(one.faults()));
        !own.is_disjoint(&others)
    }

    /// What distinguishes its defect from others.
    fn signature(&self) -> Option<Signature> {
        let scenario = self.schedule.source("reduced", "x").ok()?.scenario;
        Some(Signature::new(&scenario, self.faults()))
    }
}

/// The server and the first finding.
impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = self.texts.first().map_or("", String::as_str);
        write!(f, "{}: {text}", self.server)
    }
}

/// The name, the server and the faults.
impl fmt::Display for ExploredDefect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} on {}", self.name, self.failure.label())
    }
}

impl ExploredDefect {
    /// Whether a failure contains a schedule that shows this defect on its server.
    pub(super) fn explains(&self, failure: &Failure) -> bool {
        let mut variants = self.variants.iter();
        (self.affects(&failure.server) == Some(true) && failure.contains(&self.failure))
            || variants.any(|one| one.server == failure.server && failure.contains(one))
    }

    /// Whether two reduced failures show the same defect.
    pub(super) fn equals(&self, reduced: &Failure) -> bool {
        self.affects(&reduced.server) != Some(false)
            && !self.failure.findings.is_disjoint(&reduced.findings)
            && self.failure.signature() == reduced.signature()
    }

    /// Whether a server version has this defect, if that was measured.
    pub(super) fn affects(&self, server: &str) -> Option<bool> {
        self.rates.get(server).map(|rate| rate.failed > 0)
    }

    /// Whether no built-in drill shows it. The track record has the rates of the others.
    pub fn is_new(&self) -> bool {
        self.similar_drill.is_none()
    }

    /// The steps that cause the defect.
    pub fn faults(&self) -> &[String] {
        self.failure.faults()
    }

    pub fn findings(&self) -> Vec<&'static str> {
        let findings = self.failure.findings.iter();
        findings.map(|finding| finding.id()).collect()
    }

    /// What a run of the scenario showed, in words.
    pub fn texts(&self) -> &[String] {
        &self.failure.texts
    }

    pub fn log(&self) -> &[String] {
        &self.failure.log
    }

    /// The text of the scenario file.
    ///
    /// # Errors
    /// If the schedule was changed by hand.
    pub fn scenario(&self) -> Result<lifeboat_drill::internal::scenario::Source, Diagnostic> {
        let findings = self.findings().join(", ");
        let server = &self.failure.server;
        let about = format!("Found by exploration: {findings} on nats-server {server}.");
        self.failure.schedule.source(&self.name, &about)
    }

    /// Finds a built-in drill with streams of the same kinds that is known to fail in the same way, after steps of the same
    /// kinds.
    pub(super) fn find_similar_drill(&self, catalog: &Catalog) -> Option<String> {
        let server: Version = self.failure.server.parse().ok()?;
        let own = self.failure.signature()?;
        let drills = catalog.all().iter().map(|source| &source.scenario);
        let similar = drills.filter(|drill| {
            let expected = drill.expect.result_for(&server);
            let mut findings = expected.findings.iter();
            expected.result == TestResult::Fail
                && own.matches(drill)
                && findings.any(|finding| self.failure.findings.contains(finding))
        });
        let closest = similar.min_by_key(|drill| features(&drill.setup).len());
        closest.map(|drill| drill.name.clone())
    }
}

/// Returns the last warnings and errors of all servers, with the names of the nodes.
fn log_excerpt(nodes: &Path) -> Vec<String> {
    let directories: Vec<PathBuf> = fs::read_dir(nodes)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
        .collect();
    let mut lines = Vec::new();
    for directory in directories {
        let log = fs::read(directory.join("server.log")).unwrap_or_default();
        let node = directory.file_name().unwrap_or_default().to_string_lossy();
        let is_problem = |line: &&str| {
            let has_one = |marks: &[&str]| marks.iter().any(|mark| line.contains(mark));
            has_one(&["[WRN]", "[ERR]", "[FTL]", "panic: "]) && !has_one(&USUAL_WARNINGS)
        };
        for line in String::from_utf8_lossy(&log).lines().filter(is_problem) {
            // Without the process ID, so that the lines of all nodes can be sorted by time.
            let line = line.split_once("] ").map_or(line, |(_, line)| line);
            lines.push(format!("{line} ({node})"));
        }
    }
    lines.sort();
    lines.split_off(lines.len().saturating_sub(MAX_LOG_LINES))
}
