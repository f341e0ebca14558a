//! Sorts the findings of a qualification into what breaks, what is fixed and what to check. That decides its result.

use std::collections::BTreeSet;

use lifeboat_compare::{Features, Rank, Regression};

use super::change::{Change, Evidence};
use super::defects::KnownDefect;
use super::qualification::{Qualification, Refusal, Unfinished};
use super::stage::{Example, StageReport, StageVerdict};
use super::usage::Usage;
use lifeboat_check::model::TestResult;

/// A team gets this many changed answers one by one, if nothing shows which version is wrong.
const MAX_OPEN_CHANGES: usize = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum List {
    Breaks,
    Unknown,
    Fixed,
    Check,
}

/// One entry of a list. A finding and the known defect that explains it are one topic.
#[derive(Debug)]
pub enum Topic<'a> {
    /// The drills in which the same streams have failed.
    NewProblem(Vec<&'a StageReport>, Option<&'a KnownDefect>),
    Unclear(&'a StageReport),
    Unfinished(&'a Unfinished),
    Refusal(&'a Refusal),
    Change(&'a Change, Option<&'a KnownDefect>),
    OldProblem(OldProblem<'a>),
    NewDefect(&'a KnownDefect),
    FixedDefect(&'a KnownDefect),
    LogErrors(BTreeSet<&'a str>),
    OtherChanges(Vec<&'a Change>),
}

/// The same streams have failed in the controls of these drills.
#[derive(Debug)]
pub struct OldProblem<'a> {
    pub stages: Vec<&'a StageReport>,
    pub example: &'a Example,
    pub defect: Option<&'a KnownDefect>,
}

#[derive(Debug, Clone, Copy)]
pub enum WayBack<'a> {
    Works,
    Fails(&'a StageReport),
    Unknown(&'a StageReport),
    NotTried,
}

impl OldProblem<'_> {
    pub fn today(&self) -> Vec<TestResult> {
        self.stages
            .iter()
            .flat_map(|stage| stage.control.clone())
            .collect()
    }

    pub fn afterwards(&self) -> Vec<TestResult> {
        self.stages
            .iter()
            .flat_map(|stage| stage.afterwards.clone())
            .collect()
    }

    /// One failure is too little for that, unless a known defect explains it.
    pub fn is_fixed(&self) -> bool {
        let failures = self
            .today()
            .into_iter()
            .filter(|run| *run == TestResult::Fail);
        let afterwards = self.afterwards();
        (failures.count() > 1 || self.defect.is_some())
            && !afterwards.is_empty()
            && afterwards.iter().all(|run| *run == TestResult::Pass)
    }
}

impl Topic<'_> {
    pub fn list(&self) -> List {
        match self {
            Self::NewProblem(..) | Self::Refusal(_) => List::Breaks,
            Self::Unclear(_) | Self::Unfinished(_) => List::Unknown,
            Self::Change(change, _) if change.concerns_team() => match change.evidence {
                Some(Evidence::Regression(_)) => List::Breaks,
                Some(Evidence::Improvement(_)) => List::Fixed,
                None => List::Check,
            },
            Self::OldProblem(problem) if problem.is_fixed() => List::Fixed,
            Self::FixedDefect(_) => List::Fixed,
            Self::Change(..)
            | Self::OldProblem(_)
            | Self::NewDefect(_)
            | Self::LogErrors(_)
            | Self::OtherChanges(_) => List::Check,
        }
    }

    fn has_defect(&self, known: &KnownDefect) -> bool {
        let defect = match self {
            Self::NewProblem(_, defect)
            | Self::Change(_, defect)
            | Self::OldProblem(OldProblem { defect, .. }) => *defect,
            Self::NewDefect(defect) | Self::FixedDefect(defect) => Some(*defect),
            Self::Unclear(_)
            | Self::Unfinished(_)
            | Self::Refusal(_)
            | Self::LogErrors(_)
            | Self::OtherChanges(_) => None,
        };
        defect.is_some_and(|defect| defect.page == known.page)
    }
}

impl Qualification {
    pub fn result(&self) -> TestResult {
        match self.topics().first().map(Topic::list) {
            Some(List::Breaks) => TestResult::Fail,
            Some(List::Unknown) => TestResult::Inconclusive,
            _ if self.stages.is_empty() => TestResult::Inconclusive,
            Some(List::Fixed | List::Check) | None => TestResult::Pass,
        }
    }

    /// Returns them in the order of the lists.
    pub fn topics(&self) -> Vec<Topic<'_>> {
        let mut topics: Vec<_> = self
            .refused_definitions
            .iter()
            .map(Topic::Refusal)
            .collect();
        topics.extend(self.new_problems());
        topics.extend(
            self.deciding_stages(StageVerdict::Unknown)
                .map(Topic::Unclear),
        );
        topics.extend(self.unfinished.iter().map(Topic::Unfinished));
        topics.extend(self.old_problems().into_iter().map(Topic::OldProblem));
        let (changes, others) = self.changes();
        topics.extend(changes);

        let is_left = |defect: &&KnownDefect| !topics.iter().any(|topic| topic.has_defect(defect));
        let new = self
            .known_defects
            .iter()
            .filter(is_left)
            .map(Topic::NewDefect);
        let fixed = self
            .fixed_defects
            .iter()
            .filter(is_left)
            .map(Topic::FixedDefect);
        let defects: Vec<_> = new.chain(fixed).collect();
        topics.extend(defects);

        let passed = self.deciding_stages(StageVerdict::Pass);
        let errors: BTreeSet<_> = passed
            .flat_map(|stage| &stage.new_log_errors)
            .map(String::as_str)
            .collect();
        topics.extend((!errors.is_empty()).then_some(Topic::LogErrors(errors)));
        topics.extend((!others.is_empty()).then_some(Topic::OtherChanges(others)));
        topics.sort_by_key(Topic::list);
        topics
    }

    /// A server that stops responding makes shrinking slow. If the time has not sufficed, the known defect says what it needs.
    pub fn narrow_changes(&mut self, usage: &Usage) {
        let mut changes = std::mem::take(&mut self.changes);
        for change in changes.iter_mut().filter(|change| change.is_cut_short) {
            if let Some(defect) = self.defect_of(change) {
                change.features = Features::named(defect.feature.as_deref());
                change.streams = usage.streams_with(&change.features, change.is_replicated);
                change.streams.retain(|stream| defect.concerns(stream));
                change.is_cut_short = false;
            }
        }
        self.changes = changes;
    }

    pub fn way_back(&self) -> WayBack<'_> {
        let stages = || self.stages.iter().filter(|stage| stage.stage.is_way_back());
        let with = |verdict| stages().find(|stage| stage.verdict == verdict);
        if let Some(stage) = with(StageVerdict::NewProblem) {
            WayBack::Fails(stage)
        } else if let Some(stage) = with(StageVerdict::Unknown) {
            WayBack::Unknown(stage)
        } else if stages().next().is_some() {
            WayBack::Works
        } else {
            WayBack::NotTried
        }
    }

    /// Whether the team uses all that a change needs, if perhaps on different streams.
    pub fn has_features_of(&self, change: &Change) -> bool {
        change.features.without(&self.features).is_empty()
    }

    /// Whether the verdict of a drill counts for the result.
    pub(crate) fn is_deciding(&self, stage: &StageReport) -> bool {
        self.requires_way_back || !stage.stage.is_way_back()
    }

    fn deciding_stages(&self, verdict: StageVerdict) -> impl Iterator<Item = &StageReport> {
        let stages = self.stages.iter();
        stages.filter(move |stage| stage.verdict == verdict && self.is_deciding(stage))
    }

    fn new_problems(&self) -> impl Iterator<Item = Topic<'_>> {
        let failed = self.deciding_stages(StageVerdict::NewProblem);
        let groups = group_by_marks(failed.map(|stage| (stage, &stage.example)));
        groups.into_iter().map(|(stages, _)| {
            let mut defects = self.known_defects.iter();
            let defect = defects.find(|defect| {
                stages
                    .iter()
                    .any(|stage| defect.drill.as_deref() == Some(stage.name))
            });
            Topic::NewProblem(stages, defect)
        })
    }

    fn old_problems(&self) -> Vec<OldProblem<'_>> {
        let failed = self
            .stages
            .iter()
            .filter_map(|stage| Some((stage, stage.old_failure.as_ref()?)));
        let problems = group_by_marks(failed).into_iter().map(|(stages, example)| {
            let has_stream = |defect: &&KnownDefect| {
                example.streams.iter().any(|stream| defect.concerns(stream))
            };
            OldProblem {
                stages,
                example,
                defect: self.fixed_defects.iter().find(has_stream),
            }
        });
        problems.collect()
    }

    /// Returns the changes that get an entry of their own, and the others.
    fn changes(&self) -> (Vec<Topic<'_>>, Vec<&Change>) {
        let (mut topics, mut others) = (Vec::new(), Vec::new());
        let mut open_changes = 0;
        // Messages and errors matter more than counters. Of those that one defect explains, one that concerns the team is shown.
        let mut changes: Vec<_> = self.changes.iter().collect();
        changes.sort_by_key(|change| {
            (
                change.mismatch.rank == Rank::Counters,
                !change.concerns_team(),
            )
        });
        for change in changes {
            let defect = self.defect_of(change);
            let is_open = self.has_features_of(change) && change.evidence.is_none();
            open_changes += usize::from(is_open);
            let is_shown = if is_open {
                open_changes <= MAX_OPEN_CHANGES
            } else {
                change.concerns_team() || change.is_regression()
            };
            let is_repetition = defect.is_some_and(|defect| {
                topics
                    .iter()
                    .any(|topic: &Topic<'_>| topic.has_defect(defect))
            });
            if is_shown && !is_repetition {
                topics.push(Topic::Change(change, defect));
            } else {
                others.push(change);
            }
        }
        (topics, others)
    }

    /// The known defects with a feature all stop a stream or a server.
    fn defect_of(&self, change: &Change) -> Option<&KnownDefect> {
        let stops = change.evidence == Some(Evidence::Regression(Regression::StopsResponding));
        let mut defects = self.known_defects.iter().filter(|_| stops);
        defects.find(|defect| {
            defect
                .feature
                .as_ref()
                .is_some_and(|name| change.features.has(name))
        })
    }
}

fn group_by_marks<'a>(
    failures: impl Iterator<Item = (&'a StageReport, &'a Example)>,
) -> Vec<(Vec<&'a StageReport>, &'a Example)> {
    let mut groups: Vec<(Vec<_>, &Example)> = Vec::new();
    for (stage, example) in failures {
        let mut known = groups.iter_mut();
        match known.find(|(_, first)| !first.marks.is_disjoint(&example.marks)) {
            Some((stages, _)) => stages.push(stage),
            None => groups.push((vec![stage], example)),
        }
    }
    groups
}
