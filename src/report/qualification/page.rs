//! What the text, the Markdown and the HTML of a qualification all say.

use lifeboat_model::internal::count;

use super::changes::list_features;
use super::entries::{Entry, Wording};
use lifeboat_check::model::TestResult;
use lifeboat_lab::internal::qualify::{List, Qualification, StageReport, StageVerdict, WayBack};

const LISTS: [List; 4] = [List::Breaks, List::Unknown, List::Fixed, List::Check];
pub(crate) const DRILL_COLUMNS: [&str; 3] = ["drill", "result", "what is tried"];

pub(crate) struct Page {
    pub(crate) answer: String,
    /// In the order of their urgency. A list can be empty.
    pub(crate) lists: Vec<(List, Vec<Entry>)>,
    pub(crate) way_back: Entry,
    pub(crate) scope: Vec<String>,
}

pub(crate) fn title_of(list: List) -> &'static str {
    match list {
        List::Breaks => "Breaks",
        List::Unknown => "Unknown",
        List::Fixed => "Fixed",
        List::Check => "Check",
    }
}

impl Page {
    pub(crate) fn of(qualification: &Qualification) -> Self {
        let (topics, wording) = (qualification.topics(), Wording(qualification));
        let entries = |list| {
            let topics = topics.iter().filter(|topic| topic.list() == list);
            (list, topics.map(|topic| wording.entry(topic)).collect())
        };
        let size = |list| topics.iter().filter(|topic| topic.list() == list).count() as u64;
        Self {
            answer: answer(qualification, size),
            lists: LISTS.map(entries).into(),
            way_back: wording.way_back(),
            scope: scope(qualification),
        }
    }

    /// Returns the lists that have entries, and the way back.
    pub(crate) fn sections(&self) -> impl Iterator<Item = (&str, &[Entry])> {
        let lists = self.lists.iter().filter(|(_, entries)| !entries.is_empty());
        let lists = lists.map(|(list, entries)| (title_of(*list), &entries[..]));
        lists.chain([("Way back", std::slice::from_ref(&self.way_back))])
    }
}

fn answer(qualification: &Qualification, size: impl Fn(List) -> u64) -> String {
    let Qualification { from, to, .. } = qualification;
    let mut sentences = vec![match qualification.result() {
        TestResult::Pass => format!("You can upgrade from {from} to {to}."),
        TestResult::Fail => format!(
            "Do not upgrade from {from} to {to}: it brings {}.",
            count(size(List::Breaks), "new problem")
        ),
        TestResult::Inconclusive => format!(
            "It is unknown whether you can upgrade from {from} to {to}: {} had no clear result.",
            count(size(List::Unknown), "check")
        ),
    }];
    if let fixed @ 1.. = size(List::Fixed) {
        sentences.push(format!(
            "It fixes {} that you have today.",
            count(fixed, "problem")
        ));
    }
    if qualification.result() == TestResult::Pass
        && matches!(qualification.way_back(), WayBack::Fails(_))
    {
        sentences.push(String::from("Going back can fail."));
    }
    sentences.join(" ")
}

fn scope(qualification: &Qualification) -> Vec<String> {
    let mut tried = count(qualification.stages.len() as u64, "drill");
    if let Some(answers) = &qualification.answers {
        let sequences = count(answers.tally.sequences, "random sequence");
        tried = format!("{tried}, and {sequences} of requests");
    }
    let mut lines = vec![format!("Tried on {}: {tried}.", qualification.date)];
    lines.push(if qualification.features.is_empty() {
        String::from("Your features: only plain publishes and reads. Name others with `--uses`.")
    } else {
        format!("Your features: {}.", list_features(&qualification.features))
    });
    if qualification.has_buckets {
        lines.push(String::from(
            "For buckets, these assume all that a client library can send.",
        ));
    }
    lines.extend(
        qualification
            .notes
            .iter()
            .map(|note| format!("Not tried: {note}.")),
    );
    lines
}

pub(crate) fn drill_cells(stage: &StageReport) -> [&'static str; 3] {
    let result = match stage.verdict {
        StageVerdict::Pass => "pass",
        StageVerdict::OldProblem => "fails, as it does today",
        StageVerdict::Unknown => "unknown",
        StageVerdict::NewProblem => "fails with the upgrade",
    };
    [stage.name, result, stage.about]
}
