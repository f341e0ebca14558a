//! Known failures in tables and in the track record, and the repetition of drills.

use std::time::Duration;

use humantime::parse_duration;
use semver::Version;

use super::sample::{NEW, OLD, runs};
use super::*;
use lifeboat_check::checker::{CheckReport, Finding, Metrics, Run};
use lifeboat_check::model::{ExpectedResult, TestResult};
use lifeboat_drill::internal::scenario::{Catalog, Source};

fn table(runs: &[Run]) -> Table {
    Table::from_runs(runs.iter().map(|run| ("description", run)))
}

/// Runs of a drill with a known failure that was last measured on the old version.
fn known_runs(letters: &str) -> Vec<Run> {
    let known = ExpectedResult {
        result: TestResult::Fail,
        because: Some(String::from("a defect")),
        sometimes: false,
        findings: runs(NEW, "l")[0].failed_by(),
    };
    let mut runs = runs(NEW, letters);
    for run in &mut runs {
        run.expected = known.clone().last_measured_on(&OLD.parse().unwrap());
    }
    runs
}

#[test]
fn a_newer_version_states_whether_the_known_failure_occurs() {
    for (letters, expected) in [
        (".l.", Some("still failing in 1 of 3 runs")),
        ("..?", Some("not seen in 2 runs")),
        (".d", None),
        ("?", None),
    ] {
        let status = RetestedFailure::in_runs(&known_runs(letters)).pop();
        let status = status.map(|retested| retested.status.to_string());
        assert_eq!(status.as_deref(), expected, "{letters}");
    }
    assert!(RetestedFailure::in_runs(&runs(NEW, ".l")).is_empty());
}

#[test]
fn a_broken_bound_is_not_hidden_by_later_runs() {
    let objection = |table: &Table| {
        let cell = table.cell("drill", NEW).unwrap();
        assert_eq!(cell.is_as_expected(), cell.objection().is_none());
        cell.objection()
    };
    let mut within = known_runs("ll");
    within[1].began_at.push('1');
    let mut beyond = within.clone();
    beyond[0].expected = within[0].expected.clone().not_excused("too many");
    assert_eq!(objection(&table(&within)), None);
    assert_eq!(objection(&table(&beyond)).unwrap(), "too many");
    let recorded = table(&beyond[..1]).merge(table(&within[1..]));
    assert_eq!(objection(&recorded).unwrap(), "too many");
    // The same runs, judged with a wider bound.
    assert_eq!(objection(&recorded.merge(table(&within))), None);
}

/// Runs a matrix whose results are given as letters, and returns the number of runs on each version.
fn repeat(old: &str, new: &str, first_rounds: [u16; 2]) -> [usize; 2] {
    let source = Catalog::built_in().unwrap().find("r3-no-spare").unwrap();
    let directory = tempfile::tempdir().unwrap();
    let mut results = Results::open(directory.path(), false).unwrap();
    let sources = [source];
    let first = [OLD, NEW].into_iter().zip(first_rounds);
    let first = first.flat_map(|(server, rounds)| {
        let server = server.parse().unwrap();
        plan(&sources, &[server], rounds, Partition::default())
    });
    let mut planned: Vec<_> = first.collect();
    while !planned.is_empty() {
        for one in planned {
            let server = one.server.to_string();
            let letters = if server == OLD { old } else { new };
            let mut run = runs(&server, letters).remove(usize::from(one.round) - 1);
            run.scenario.clone_from(&one.source.scenario.name);
            results.add(one.key("", "process"), "", run).unwrap();
        }
        planned = repetitions(&sources, &results, 7);
    }
    [OLD, NEW].map(|server| results.runs().filter(|run| run.1.server == server).count())
}

#[test]
fn drills_are_repeated_until_the_difference_is_credible_or_gone() {
    assert_eq!(repeat(".", ".", [1, 1]), [1, 1]);
    assert_eq!(repeat("d", "d", [1, 1]), [1, 1]);
    assert_eq!(repeat(".......", "ddddddd", [1, 1]), [5, 5]);
    assert_eq!(repeat(".d.....", "d......", [1, 1]), [2, 2]);
    assert_eq!(repeat(".......", "d......", [1, 1]), [7, 7]);
    // An interruption left the third round incomplete.
    assert_eq!(repeat("ddddddd", ".......", [3, 2]), [5, 5]);
}

/// Estimates the acknowledged messages of a run without that count: those of `publish` steps, and those of the workload
/// during `run` steps or during the recovery.
fn estimate_acknowledged(source: &Source, run: &RunSummary) -> u64 {
    let file: toml::Table = source.text.parse().unwrap();
    let steps = || file["step"].as_array().unwrap().iter();
    let published = steps().filter_map(|step| step.get("publish")?.get("messages")?.as_integer());
    let running = steps().filter_map(|step| parse_duration(step.get("run")?.as_str()?).ok());
    let recovery = run.recovery_seconds.zip(run.write_outage_seconds);
    let recovering = recovery.map_or(0.0, |(all, outage)| (all - outage).max(0.0));
    let time = Duration::from_secs_f64(recovering).max(running.sum());
    let workload = (time * source.scenario.setup.workload.rate).as_secs();
    published.sum::<i64>().unsigned_abs() + workload
}

fn track_record_file() -> Vec<u8> {
    let path = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../scenarios/track-record.json"
    );
    std::fs::read(path).unwrap()
}

fn track_record() -> Table {
    serde_json::from_slice(&track_record_file()).unwrap()
}

#[test]
fn every_recorded_run_is_as_expected() {
    let (catalog, record) = (Catalog::built_in().unwrap(), track_record());

    let (mut unexpected, mut losses) = (Vec::new(), 0);
    for (row, version, cell) in record.cells() {
        let source = catalog.find(&row.scenario).unwrap();
        for run in &cell.history {
            let (result, lost) = (run.result, run.lost.unwrap_or(0));
            let finding = |&kind| {
                let text = String::new();
                Finding::new(kind, result, &text)
            };

            let report = CheckReport {
                result,
                findings: run.failed_by.iter().map(finding).collect(),
                metrics: Metrics {
                    acknowledged: run
                        .acknowledged
                        .unwrap_or_else(|| estimate_acknowledged(&source, run).max(lost)),
                    lost,
                    ..Metrics::default()
                },
            };
            let server = version.parse().unwrap();
            let expected = source.scenario.expected_result(&server, &report);
            losses += usize::from(run.failed_by.iter().any(|kind| kind.is_loss()));
            if !expected.is_met_by(result, &run.failed_by) {
                unexpected.push(format!(
                    "{} on {version}: {run:?} {expected:?}",
                    row.scenario
                ));
            }
        }
    }
    assert!(unexpected.is_empty(), "{}", unexpected.join("\n"));
    assert!(losses > 100, "{losses}");
}

#[test]
fn known_failures_name_the_newest_version_on_record() {
    let record = track_record();
    for Source { scenario, .. } in Catalog::built_in().unwrap().all() {
        let servers = record.servers.iter().map(|server| &server.version);
        let measured = servers.filter(|version| record.cell(&scenario.name, version).is_some());
        let measured: Vec<Version> = measured.map(|text| text.parse().unwrap()).collect();
        for known in &scenario.expect.known {
            let applies = |version: &&Version| {
                let first = scenario.expect.known_failure(version);
                // The ranges of one table have the same reason.
                first.is_some_and(|first| {
                    *first.because == *known.because && first.last_measured == known.last_measured
                })
            };
            for version in measured.iter().filter(applies) {
                let name = &scenario.name;
                assert!(
                    !scenario.expect.result_for(version).is_unmeasured(),
                    "{name} on {version}"
                );
                let later_patch = Version::new(version.major, version.minor, 99);
                let expected = scenario.expect.result_for(&later_patch);
                assert!(
                    expected.is_met_by(TestResult::Pass, &[]),
                    "{name} on {later_patch}"
                );
            }
            // The record lacks the patches with this failure.
            if known.last_measured == Some(Version::new(2, 15, 3)) {
                continue;
            }
            assert_eq!(
                known.last_measured.as_ref(),
                measured.iter().filter(applies).max(),
                "`last_measured` of {} on {}",
                scenario.name,
                known.server
            );
        }
    }
}
