//! The result of `drill explore`, from which all of its reports are made.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use semver::Version;
use serde::Serialize;

use super::Mode;
use super::exploration::{Exploration, Tally};
use super::finding::{ExploredDefect, Rate};
use super::inconclusive::InconclusiveGroup;
use lifeboat_check::model::TestResult;
use lifeboat_drill::internal::model::quote_path;

/// Why the command ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ending {
    /// It has done what its arguments allow. Failures can still wait for a reduction.
    Finished,
    TimeLimit,
    Interrupted,
    Error,
}

/// Work that a later command can continue.
#[derive(Debug, Serialize)]
pub struct Unfinished {
    /// The failures that are not reduced yet, each with its server and first finding.
    pub(crate) reductions: Vec<String>,
    /// The new defects that were not compared on all versions yet.
    pub comparisons: Vec<String>,
}

#[derive(Debug, Serialize)]
pub struct DefectSummary<'a> {
    pub name: &'a str,
    pub scenario: PathBuf,
    pub faults: &'a [String],
    pub findings: Vec<&'static str>,
    pub texts: &'a [String],
    pub rates: &'a BTreeMap<String, Rate>,
    pub first_version: Option<&'a Version>,
    pub seen: usize,
    pub similar_drill: Option<&'a str>,
}

/// The JSON output of `drill explore`.
#[derive(Debug, Serialize)]
pub struct Summary<'a> {
    pub result: TestResult,
    pub ended: Ending,
    pub seed: u64,
    pub mode: Mode,
    pub tallies: &'a BTreeMap<String, Tally>,
    pub defects: Vec<DefectSummary<'a>>,
    pub known: &'a BTreeMap<String, usize>,
    pub inconclusive: &'a [InconclusiveGroup],
    /// The number of failures that are too rare to reduce them.
    pub rare: usize,
    /// How many of the requested random drills did not run.
    pub(crate) missing_drills: usize,
    pub unfinished: Unfinished,
    /// The command that does the unfinished work, and nothing else.
    pub resume: Option<String>,
}

/// The arguments of the command that its summary depends on.
#[derive(Debug)]
pub struct Request<'a> {
    pub directory: &'a Path,
    pub versions: &'a [Version],
    pub drills: Option<usize>,
    pub reduce_known: bool,
}

impl Unfinished {
    pub fn of(found: &Exploration) -> Self {
        let waiting = found.waiting.iter();
        let defects = found.defects.iter();
        let uncompared = defects.filter(|one| one.is_new() && one.first_version.is_none());
        Self {
            reductions: waiting.map(|one| one.simplest().to_string()).collect(),
            comparisons: uncompared.map(|one| one.name.clone()).collect(),
        }
    }

    /// Describes each piece of work in one line.
    pub fn lines(&self) -> Vec<String> {
        let reductions = self.reductions.iter();
        let reductions = reductions.map(|failure| format!("reduce a failure on {failure}"));
        let comparisons = self.comparisons.iter();
        let comparisons = comparisons.map(|name| format!("find the first version with {name}"));
        comparisons.chain(reductions).collect()
    }
}

impl<'a> Summary<'a> {
    pub fn new(found: &'a Exploration, request: &Request<'_>, ended: Ending) -> Self {
        let missing_drills = request.drills.unwrap_or(0).saturating_sub(found.own_runs);
        let mut tallies = found.tallies.values();
        let has_evidence = tallies.any(|tally| tally.runs > tally.inconclusive);
        // A failure that could not be repeated has still happened.
        let is_complete = found.waiting.is_empty()
            && found.rare.is_empty()
            && missing_drills == 0
            && matches!(ended, Ending::Finished | Ending::TimeLimit);
        let result = match (found.defects.is_empty(), has_evidence && is_complete) {
            (false, _) => TestResult::Fail,
            (true, false) => TestResult::Inconclusive,
            (true, true) => TestResult::Pass,
        };
        let defects = found.defects.iter();
        let defects = defects.map(|defect| DefectSummary::new(defect, request.directory));
        let mut summary = Self {
            result,
            ended,
            seed: found.seed,
            mode: found.mode,
            tallies: &found.tallies,
            defects: defects.collect(),
            known: &found.known,
            inconclusive: found.inconclusive.groups(),
            rare: found.rare.len(),
            missing_drills,
            unfinished: Unfinished::of(found),
            resume: None,
        };
        if !summary.unfinished_lines().is_empty() {
            summary.resume = Some(resume_command(found, request));
        }
        summary
    }

    /// Describes each piece of unfinished work in one line.
    pub fn unfinished_lines(&self) -> Vec<String> {
        let missing = self.missing_drills;
        let drills = (missing > 0).then(|| format!("run {missing} of the requested random drills"));
        drills.into_iter().chain(self.unfinished.lines()).collect()
    }
}

impl<'a> DefectSummary<'a> {
    fn new(defect: &'a ExploredDefect, directory: &Path) -> Self {
        Self {
            name: &defect.name,
            scenario: directory.join(format!("{}.toml", defect.name)),
            faults: defect.faults(),
            findings: defect.findings(),
            texts: defect.texts(),
            rates: &defect.rates,
            first_version: defect.first_version.as_ref(),
            seen: defect.seen,
            similar_drill: defect.similar_drill.as_deref(),
        }
    }
}

fn resume_command(found: &Exploration, request: &Request<'_>) -> String {
    // Merged failures are only reduced on their own server.
    let waiting = found.waiting.iter();
    let needed = waiting.filter_map(|one| one.simplest().server.parse().ok());
    let mut versions: Vec<Version> = needed.chain(request.versions.iter().cloned()).collect();
    versions.sort();
    versions.dedup();
    let versions: Vec<_> = versions.iter().map(Version::to_string).collect();
    format!(
        "lifeboat drill explore --server-version {} --mode {} --drills {}{} --out {}",
        versions.join(","),
        found.mode.name(),
        request.drills.unwrap_or(0),
        if request.reduce_known {
            " --reduce-known"
        } else {
            ""
        },
        quote_path(request.directory)
    )
}
