//! Words each topic of a qualification: what happens, to which streams, and what to do.

use std::collections::BTreeSet;
use std::path::PathBuf;

use lifeboat_compare::Features;
use lifeboat_model::internal::{count, list_names};
use semver::Version;
use serde::Serialize;

use super::changes;
use lifeboat_check::model::TestResult;
use lifeboat_lab::internal::qualify::{
    Change, Check, Doubt, Example, KnownDefect, List, OldProblem, Qualification, Refusal,
    StageReport, Topic, Unfinished, WayBack,
};

/// The directory with the answers that differ.
pub(crate) const DIFFERENCES: &str = "differences";
const MAX_LOG_ERRORS: usize = 3;
/// JetStream's error number for a stream that has its most consumers.
const MAX_CONSUMERS_REACHED: u32 = 10026;

#[derive(Debug, Default, Serialize)]
pub(crate) struct Entry {
    pub(crate) streams: Vec<String>,
    pub(crate) what: String,
    pub(crate) evidence: Vec<String>,
    pub(crate) advice: Option<String>,
    /// The command that shows it again.
    pub(crate) repeat: Option<String>,
    /// The runs or the description that it rests on.
    pub(crate) files: Vec<PathBuf>,
}

impl Entry {
    pub(crate) fn headline(&self) -> String {
        if self.streams.is_empty() {
            return self.what.clone();
        }
        format!("{}: {}", list_names(&self.streams), self.what)
    }

    pub(crate) fn details(&self) -> impl Iterator<Item = &String> {
        self.evidence.iter().chain(&self.advice)
    }

    fn of_example(example: &Example) -> Self {
        let finding = example
            .findings
            .first()
            .map_or("a drill has failed", String::as_str);
        Self {
            streams: example.streams.iter().cloned().collect(),
            what: as_sentence(finding),
            files: example.artifacts.iter().cloned().collect(),
            ..Self::default()
        }
    }

    /// The defect says what happens, and what was seen becomes the evidence.
    fn explained_by(mut self, defect: Option<&KnownDefect>) -> Self {
        if let Some(defect) = defect {
            let seen = std::mem::replace(&mut self.what, defect.text.clone());
            self.evidence.insert(0, seen);
            self.evidence.push(refer_to(defect));
            if self.streams.is_empty() {
                self.streams.clone_from(&defect.streams);
            }
        }
        self
    }
}

pub(crate) struct Wording<'a>(pub(crate) &'a Qualification);

impl Wording<'_> {
    pub(crate) fn entry(&self, topic: &Topic<'_>) -> Entry {
        match topic {
            Topic::NewProblem(stages, defect) => self.new_problem(stages, *defect),
            Topic::Unclear(stage) => self.unclear(stage),
            Topic::Unfinished(unfinished) => self.unfinished(unfinished),
            Topic::Refusal(refusal) => self.refusal(refusal),
            Topic::Change(change, defect) => self.change(change, *defect, topic.list()),
            Topic::OldProblem(problem) => self.old_problem(problem),
            Topic::NewDefect(defect) => self.new_defect(defect),
            Topic::FixedDefect(defect) => Entry {
                streams: defect.streams.clone(),
                what: defect.text.clone(),
                evidence: vec![format!("No drill has shown it. {}", refer_to(defect))],
                ..Entry::default()
            },
            Topic::LogErrors(errors) => self.log_errors(errors),
            Topic::OtherChanges(others) => self.other_changes(others),
        }
    }

    pub(crate) fn way_back(&self) -> Entry {
        let from = &self.0.from;
        let (what, stage) = match self.0.way_back() {
            WayBack::Works => (
                format!("You can go back to {from}, with the same disks or from a backup."),
                None,
            ),
            WayBack::NotTried => (String::from("It was not tried."), None),
            WayBack::Fails(stage) => (format!("Going back to {from} can fail."), Some(stage)),
            WayBack::Unknown(stage) => (
                format!("It is unknown whether you can go back to {from}."),
                Some(stage),
            ),
        };
        // A way back that decides has its entry in a list.
        let Some(stage) = stage.filter(|_| !self.0.requires_way_back) else {
            return Entry {
                what,
                ..Entry::default()
            };
        };
        let mut entry = Entry::of_example(&stage.example);
        entry.evidence = vec![
            std::mem::replace(&mut entry.what, what),
            self.compare_runs(&[stage]),
        ];
        entry.advice = Some(format!("Take a backup on {from} before you upgrade."));
        entry.repeat = Some(stage.repeat.clone());
        entry
    }

    fn new_problem(&self, stages: &[&StageReport], defect: Option<&KnownDefect>) -> Entry {
        let fixed_in = defect.and_then(|defect| defect.fixed_in.as_ref());
        let mut entry = Entry::of_example(&stages[0].example);
        entry.evidence.push(self.compare_runs(stages));
        entry.advice = Some(self.advise_to_wait(fixed_in));
        entry.repeat = Some(stages[0].repeat.clone());
        entry.explained_by(defect)
    }

    fn unclear(&self, stage: &StageReport) -> Entry {
        let advice = match stage.doubt {
            Some(Doubt::SingleFailure) => format!(
                "One failure can be chance, also on {}. Repeat the drill a few times.",
                self.0.from
            ),
            Some(Doubt::UnfinishedControl) => String::from(
                "No run without the upgrade has finished, so this can be an old problem. Try again with `--jobs 1`.",
            ),
            Some(Doubt::OldFailure) => format!(
                "It also fails on {} alone, which can hide a failure of the way back. Solve that problem first.",
                self.0.from
            ),
            Some(Doubt::UnfinishedRuns) | None => String::from(
                "Most runs have not finished. On a busy machine, try again with `--jobs 1`.",
            ),
        };
        Entry {
            evidence: vec![self.compare_runs(&[stage])],
            advice: Some(advice),
            repeat: Some(stage.repeat.clone()),
            ..Entry::of_example(&stage.example)
        }
    }

    fn unfinished(&self, unfinished: &Unfinished) -> Entry {
        let (what, advice) = match unfinished.check {
            Check::Definitions => (
                format!(
                    "It is unknown whether {} creates all your streams and consumers.",
                    self.0.to
                ),
                "Remove the cause, and try again.",
            ),
            Check::Answers => (
                String::from("The answers of both versions were not fully compared."),
                "Try again with `--jobs 1`, or skip the comparison with `--compare-for 0s`.",
            ),
        };
        Entry {
            what,
            evidence: vec![as_sentence(&unfinished.reason)],
            advice: Some(advice.to_owned()),
            ..Entry::default()
        }
    }

    fn compare_runs(&self, stages: &[&StageReport]) -> String {
        let runs = |of: fn(&StageReport) -> &[TestResult]| {
            let runs: Vec<_> = stages.iter().flat_map(|stage| of(stage)).copied().collect();
            share_of(TestResult::Pass, &runs)
        };
        format!(
            "Tried: {} With the upgrade, {} runs passed. On {} alone, {} did.",
            stages[0].about,
            runs(|stage| &stage.upgraded),
            self.0.from,
            runs(|stage| &stage.control)
        )
    }

    fn refusal(&self, refusal: &Refusal) -> Entry {
        let Qualification { from, to, .. } = self.0;
        let refused = match refusal.consumers.len() as u64 {
            0 => String::from("the stream"),
            consumers => count(consumers, "consumer"),
        };
        let advice = if refusal.error_code == MAX_CONSUMERS_REACHED {
            "Set `max_consumers` of the stream to the number that you need, and then upgrade."
        } else {
            "Change the definition, and then upgrade."
        };
        Entry {
            streams: vec![refusal.stream.clone()],
            what: format!(
                "{to} refuses to create {refused} that {from} creates: {}.",
                refusal.reason
            ),
            advice: Some(advice.to_owned()),
            ..Entry::default()
        }
    }

    fn change(&self, change: &Change, defect: Option<&KnownDefect>, list: List) -> Entry {
        let mut evidence = changes::evidence(change, self.0);
        let advice = match list {
            List::Breaks => {
                let workaround = defect.map(|defect| format!(" {}", defect.advice));
                Some(self.advise_to_wait(change.gone_in.as_ref()) + &workaround.unwrap_or_default())
            }
            List::Fixed => None,
            List::Check | List::Unknown if change.concerns_team() => Some(String::from(
                "Most such changes are fixes. Check whether your code relies on the old answer.",
            )),
            List::Check | List::Unknown => {
                let doubt =
                    "The time ran out while it was simplified, so it may need fewer features.";
                evidence.extend(change.is_cut_short.then(|| doubt.to_owned()));
                Some(changes::advise_on_unused(
                    &change.features.without(&self.0.features),
                ))
            }
        };
        let file = format!("{DIFFERENCES}/{}.md", change.number);
        let entry = Entry {
            streams: change.streams.iter().cloned().collect(),
            what: changes::describe(change),
            evidence,
            advice,
            repeat: (list == List::Breaks).then(|| change.repeat.clone()),
            files: vec![self.0.directory.join(file)],
        };
        entry.explained_by(defect)
    }

    fn other_changes(&self, others: &[&Change]) -> Entry {
        let own = others
            .iter()
            .filter(|change| self.0.has_features_of(change));
        let own: Vec<_> = own
            .map(|change| format!("{}.md: {}", change.number, changes::describe(change)))
            .collect();
        Entry {
            what: changes::describe_others(others.len(), own.len()),
            evidence: own,
            files: vec![self.0.directory.join(DIFFERENCES)],
            ..Entry::default()
        }
    }

    fn old_problem(&self, problem: &OldProblem<'_>) -> Entry {
        let Qualification { from, to, .. } = self.0;
        let (today, afterwards) = (problem.today(), problem.afterwards());
        let mut entry = Entry::of_example(problem.example);
        let mut counts = format!(
            "On {from}, {} runs failed.",
            share_of(TestResult::Fail, &today)
        );
        if !afterwards.is_empty() {
            counts = format!(
                "{counts} On {to}, {} did.",
                share_of(TestResult::Fail, &afterwards)
            );
        }
        entry.evidence.push(counts);
        entry.advice = if problem.is_fixed() {
            None
        } else if afterwards.contains(&TestResult::Fail) {
            Some(String::from(
                "You have this problem today, and the upgrade does not end it.",
            ))
        } else {
            Some(String::from(
                "You have this problem today. It is unknown whether the upgrade ends it.",
            ))
        };
        let failures = problem.stages.iter().flat_map(|stage| &stage.old_failure);
        entry.files = failures
            .flat_map(|failure| failure.artifacts.clone())
            .collect();
        entry.explained_by(problem.defect)
    }

    fn new_defect(&self, defect: &KnownDefect) -> Entry {
        let unused = Features::named(defect.feature.as_deref()).without(&self.0.features);
        let advice = if unused.is_empty() {
            defect.advice.clone()
        } else {
            changes::advise_on_unused(&unused)
        };
        Entry {
            streams: defect.streams.clone(),
            what: defect.text.clone(),
            evidence: vec![
                format!(
                    "Of the two versions, only {} is known to do that.",
                    self.0.to
                ),
                refer_to(defect),
            ],
            advice: Some(advice),
            ..Entry::default()
        }
    }

    fn log_errors(&self, errors: &BTreeSet<&str>) -> Entry {
        let shown = errors.iter().take(MAX_LOG_ERRORS);
        Entry {
            what: format!(
                "With the upgrade, the servers log errors that {} did not log.",
                self.0.from
            ),
            evidence: shown.map(|error| format!("{error:?}")).collect(),
            advice: Some(String::from(
                "The drills have passed anyway. Check your alerts on the logs.",
            )),
            ..Entry::default()
        }
    }

    fn advise_to_wait(&self, gone_in: Option<&Version>) -> String {
        match gone_in {
            Some(release) => format!("It is gone in {release}, so try `--to {release}`."),
            None => format!(
                "No later release is known to end it. Stay on {} until one passes.",
                self.0.from
            ),
        }
    }
}

fn refer_to(defect: &KnownDefect) -> String {
    if defect.is_issue() {
        format!("This is the known defect {}.", defect.page)
    } else {
        format!(
            "This is a known defect, which Lifeboat's source describes in {}.",
            defect.page
        )
    }
}

fn share_of(result: TestResult, runs: &[TestResult]) -> String {
    let matching = runs.iter().filter(|run| **run == result);
    format!("{} of {}", matching.count(), runs.len())
}

fn as_sentence(finding: &str) -> String {
    let text = finding
        .lines()
        .next()
        .unwrap_or_default()
        .trim_end_matches('.');
    let mut letters = text.chars();
    let first = letters.next().map(char::to_uppercase).into_iter().flatten();
    first.chain(letters).chain(['.']).collect()
}
