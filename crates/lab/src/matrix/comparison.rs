//! Compares two server versions. All reports show this classification, and it decides which drills are repeated.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Serialize;

use super::cell::{Cell, MIN_RATIO, MIN_SECONDS, RunSummary};
use super::evidence::Frequency;
use super::table::Table;
use lifeboat_check::model::TestResult;

/// How a drill changed from one version to the next.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Trend {
    /// It fails only on the new version.
    NewlyFailing,
    /// It fails more often or with another finding, loses more messages, or recovers more slowly.
    Worse,
    /// It fails only on the old version.
    Fixed,
    /// It fails on both versions, and is not worse.
    StillFailing,
    /// Chance can explain the difference, or a version has only inconclusive runs.
    TooFewRuns,
    /// It passes on both versions, and recovers faster.
    Faster,
}

impl Trend {
    /// All trends with their names, in the order of reports.
    pub const ALL: [(Self, &str); 6] = [
        (Self::NewlyFailing, "newly failing"),
        (Self::Worse, "worse"),
        (Self::Fixed, "fixed"),
        (Self::StillFailing, "still failing"),
        (Self::TooFewRuns, "too few runs to tell"),
        (Self::Faster, "faster"),
    ];
}

/// The comparison of two server versions.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct Comparison {
    /// The older version.
    pub old: String,
    /// The newer version.
    pub new: String,
    /// The drills that fail on a version, or differ.
    pub drills: Vec<ComparedDrill>,
    /// Number of the other drills, which pass on both versions.
    pub unchanged: usize,
    /// Drills that ran on only one of the versions, or were changed between their runs.
    pub not_compared: Vec<String>,
}

/// A drill that fails on one of two versions, or differs between them.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct ComparedDrill {
    /// Name of the scenario.
    pub scenario: String,
    /// How it changed.
    pub(crate) trend: Trend,
    /// What was counted on the new version, and on the old one.
    pub detail: String,
}

impl Comparison {
    /// Compares each version with the next one.
    pub fn all(table: &Table) -> Vec<Self> {
        let pairs = table.servers.iter().zip(table.servers.iter().skip(1));
        let pairs = pairs.map(|(old, new)| Self::new(table, &old.version, &new.version));
        pairs.collect()
    }

    fn new(table: &Table, old: &str, new: &str) -> Self {
        let (mut drills, mut unchanged, mut not_compared) = (Vec::new(), 0, Vec::new());
        for row in &table.rows {
            let scenario = row.scenario.clone();
            match (row.cells.get(old), row.cells.get(new)) {
                (None, None) => {}
                (Some(old), Some(new)) if old.drill_digest == new.drill_digest => {
                    match classify(old, new) {
                        Some((trend, detail)) => drills.push(ComparedDrill {
                            scenario,
                            trend,
                            detail,
                        }),
                        None => unchanged += 1,
                    }
                }
                _ => not_compared.push(scenario),
            }
        }
        Self {
            old: old.to_owned(),
            new: new.to_owned(),
            drills,
            unchanged,
            not_compared,
        }
    }

    /// Returns the drills with a trend.
    pub fn with(&self, trend: Trend) -> Vec<&ComparedDrill> {
        let drills = self.drills.iter();
        drills.filter(|drill| drill.trend == trend).collect()
    }

    /// Returns the drills that differ, but not credibly. Those that are inconclusive on both versions do not differ.
    pub fn undecided<'a>(&'a self, table: &'a Table) -> impl Iterator<Item = &'a str> {
        let drills = self.with(Trend::TooFewRuns).into_iter();
        drills.map(|drill| &*drill.scenario).filter(|name| {
            let cells = [&self.old, &self.new].map(|version| table.cell(name, version));
            cells.iter().flatten().any(|cell| failures(cell).runs > 0)
        })
    }
}

/// Something bad that runs can show, with its frequency on both versions.
struct Symptom {
    text: String,
    old: Frequency,
    new: Frequency,
}

impl Symptom {
    /// Counts the conclusive runs for which `shows` is known.
    fn count(text: String, cells: [&Cell; 2], shows: impl Fn(&RunSummary) -> Option<bool>) -> Self {
        let [old, new] = cells.map(|cell| Frequency::of(conclusive(cell).filter_map(&shows)));
        Self { text, old, new }
    }

    fn has_increased(&self) -> bool {
        self.new.is_credibly_above(self.old)
    }

    fn has_decreased(&self) -> bool {
        self.old.is_credibly_above(self.new)
    }

    fn describe(&self) -> String {
        format!("{} in {}, was {}", self.text, self.new, self.old)
    }
}

/// Returns nothing for a drill that passes on both versions in a similar time.
fn classify(old: &Cell, new: &Cell) -> Option<(Trend, String)> {
    let fails = Symptom {
        text: String::from("fails"),
        old: failures(old),
        new: failures(new),
    };
    if fails.old.runs == 0 || fails.new.runs == 0 {
        let text = String::from("is inconclusive");
        let [old, new] = [old, new].map(|cell| Frequency {
            hits: cell.inconclusive,
            runs: cell.runs,
        });
        return Some((Trend::TooFewRuns, Symptom { text, old, new }.describe()));
    }
    let trend = match (fails.old.hits > 0, fails.new.hits > 0) {
        (false, true) if fails.has_increased() => Trend::NewlyFailing,
        (true, false) if fails.has_decreased() => Trend::Fixed,
        (false, true) | (true, false) => Trend::TooFewRuns,
        (true, true) | (false, false) => return classify_severity(fails, [old, new]),
    };
    Some((trend, fails.describe()))
}

/// Classifies a drill that fails on both versions, or on neither.
fn classify_severity(fails: Symptom, cells @ [old, new]: [&Cell; 2]) -> Option<(Trend, String)> {
    let still_failing = (fails.new.hits > 0).then(|| (Trend::StillFailing, fails.describe()));
    let mut symptoms = vec![fails];
    symptoms.extend(larger_loss(cells));
    symptoms.extend(findings(cells));
    symptoms.extend(slower_recovery(old, cells));
    let find = |trend, is_shown: fn(&Symptom) -> bool| {
        let shown = symptoms.iter().filter(|symptom| is_shown(symptom));
        let texts: Vec<_> = shown.map(Symptom::describe).collect();
        (!texts.is_empty()).then(|| (trend, texts.join("; ")))
    };
    let faster = || {
        let slow = slower_recovery(new, cells).filter(Symptom::has_decreased)?;
        Some((Trend::Faster, slow.describe()))
    };
    find(Trend::Worse, Symptom::has_increased)
        .or_else(|| find(Trend::TooFewRuns, |one| one.new.is_far_above(one.old)))
        .or(still_failing)
        .or_else(faster)
}

/// Counts the failures among the conclusive runs. Tables of earlier releases have these numbers, but no history.
fn failures(cell: &Cell) -> Frequency {
    Frequency {
        hits: cell.failed,
        runs: cell.failed.saturating_add(cell.passed),
    }
}

fn conclusive(cell: &Cell) -> impl Iterator<Item = &RunSummary> {
    let runs = cell.history.iter();
    runs.filter(|run| run.result != TestResult::Inconclusive)
}

/// The kinds of findings on the new version. Losses are compared by their size, because their position is random.
fn findings(cells @ [_, new]: [&Cell; 2]) -> impl Iterator<Item = Symptom> {
    let kinds = conclusive(new).flat_map(|run| &run.failed_by);
    let kinds: BTreeSet<_> = kinds.filter(|kind| !kind.is_loss()).collect();
    kinds.into_iter().map(move |kind| {
        let text = format!("has the finding {}", kind.id());
        Symptom::count(text, cells, |run| Some(run.failed_by.contains(kind)))
    })
}

/// A loss that is more than twice the largest one on the old version.
fn larger_loss(cells @ [old, _]: [&Cell; 2]) -> Option<Symptom> {
    // Without a finding, the scenario expects the loss.
    let lost = |run: &RunSummary| {
        let is_finding = run.failed_by.iter().any(|kind| kind.is_loss());
        run.lost.map(|lost| if is_finding { lost } else { 0 })
    };
    let limit = conclusive(old).filter_map(lost).max()?.saturating_mul(2);
    let text = match limit {
        0 => String::from("loses messages"),
        _ => format!("loses more than {limit} messages"),
    };
    Some(Symptom::count(text, cells, |run| Some(lost(run)? > limit)))
}

/// A recovery that takes much longer than the slowest one of `baseline`.
fn slower_recovery(baseline: &Cell, cells: [&Cell; 2]) -> Option<Symptom> {
    let times = conclusive(baseline).filter_map(|run| run.recovery_seconds);
    let slowest = times.max_by(f64::total_cmp)?;
    let limit = (slowest * MIN_RATIO).max(slowest + MIN_SECONDS);
    let text = format!("needs more than {limit:.1} s to recover");
    let is_slow = |run: &RunSummary| Some(run.recovery_seconds? > limit);
    Some(Symptom::count(text, cells, is_slow))
}

#[cfg(test)]
mod tests {
    use super::super::sample::table;
    use super::*;

    #[test]
    fn drills_are_classified_by_credible_differences() {
        use Trend::{Faster, Fixed, NewlyFailing, StillFailing, TooFewRuns, Worse};
        for (old, new, expected) in [
            (".", ".", None),
            (".....", "..S.?", None),
            (".", "d", Some(TooFewRuns)),
            ("....", "dddd", Some(TooFewRuns)),
            (".....", "ddddd", Some(NewlyFailing)),
            ("..........", "ddddd.....", Some(TooFewRuns)),
            ("..........", "dddddd....", Some(NewlyFailing)),
            ("d", ".", Some(TooFewRuns)),
            ("ddddd", ".....", Some(Fixed)),
            ("ddddd", ".????", Some(TooFewRuns)),
            (".", "?", Some(TooFewRuns)),
            ("d", "d", Some(StillFailing)),
            ("d..", "dd.", Some(StillFailing)),
            ("dddddddddd", "d.........", Some(StillFailing)),
            ("d.", "dd", Some(TooFewRuns)),
            ("d.........", "dddddddddd", Some(Worse)),
            ("d", "l", Some(TooFewRuns)),
            ("ddddd", "lllll", Some(Worse)),
            ("lllll", "ddddd", Some(Worse)),
            ("lllll", "LLLLL", Some(Worse)),
            ("LLLLL", "lllll", Some(StillFailing)),
            (".", "S", Some(TooFewRuns)),
            (".....", "SSSSS", Some(Worse)),
            ("S", ".", None),
            ("SSSSS", ".....", Some(Faster)),
        ] {
            let [comparison] = &Comparison::all(&table(old, new))[..] else {
                panic!("two versions have one comparison");
            };
            let trend = comparison.drills.first().map(|drill| drill.trend);
            assert_eq!(trend, expected, "{old} {new}: {comparison:?}");
            assert_eq!(comparison.unchanged, usize::from(expected.is_none()));
        }
    }

    #[test]
    fn only_drills_that_differ_are_undecided() {
        for (old, new, expected) in [(".", "d", 1), (".", "?", 1), ("?", "?", 0), ("d", "d", 0)] {
            let table = table(old, new);
            let undecided = Comparison::all(&table)[0].undecided(&table).count();
            assert_eq!(undecided, expected, "{old} {new}");
        }
    }

    #[test]
    fn changed_drills_are_not_compared() {
        let mut table = table(".....", "ddddd");
        let cell = table.rows[0].cells.values_mut().next().unwrap();
        cell.drill_digest = String::from("another");
        let comparison = &Comparison::all(&table)[0];
        assert!(comparison.drills.is_empty());
        assert_eq!(comparison.not_compared, ["drill"]);
    }
}
