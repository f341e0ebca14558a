//! Checks recorded histories again, so that a change of the checkers shows in seconds which results it changes.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};

use flate2::read::GzDecoder;
use lifeboat_check::checker::{CheckReport, Rules, Run, StreamRules, check};
use lifeboat_check::history::{TimedEvent, read_history};
use lifeboat_check::model::TestResult;

pub(super) fn files(pattern: &Path) -> Vec<PathBuf> {
    let paths = glob::glob(pattern.to_str().unwrap()).unwrap();
    let paths: Vec<_> = paths.map(Result::unwrap).collect();
    assert!(!paths.is_empty(), "no file matches {}", pattern.display());
    paths
}

/// Reads the committed history of a scenario.
pub(super) fn events(scenario: &Path) -> Vec<TimedEvent> {
    let file = File::open(scenario.with_extension("jsonl.gz")).unwrap();
    let lines = BufReader::new(GzDecoder::new(file)).lines();
    lines
        .map(|line| serde_json::from_str(&line.unwrap()).unwrap())
        .collect()
}

pub(super) fn rules(path: &Path) -> Rules {
    let scenario =
        lifeboat_drill::internal::scenario::load(path, &fs::read_to_string(path).unwrap()).unwrap();
    let streams = scenario.setup.streams.into_iter().map(|stream| {
        let rules = StreamRules {
            replicas: stream.replicas,
            consumers: stream.consumers,
            retention: stream.retention,
            source: stream.source,
        };
        (stream.name, rules)
    });
    Rules {
        lost: scenario.expect.lost,
        recovery_time: scenario.expect.recovery_time,
        write_outage: scenario.expect.write_outage,
        min_acknowledged: scenario.expect.min_acknowledged,
        streams: streams.collect(),
    }
}

/// The result, the findings that caused it, and the main metrics.
fn summary(report: &CheckReport) -> String {
    let findings = (report.findings.iter()).filter(|one| one.result != TestResult::Pass);
    let mut kinds: Vec<_> = findings.map(|finding| finding.kind.id()).collect();
    kinds.dedup();
    let metrics = &report.metrics;
    let recovery = (metrics.recovery_seconds)
        .map_or_else(|| String::from("none"), |time| format!("{time:.1} s"));
    format!(
        "{} {kinds:?}, {} acknowledged, {} lost, {} removed, {} evicted, recovery {recovery}",
        report.result, metrics.acknowledged, metrics.lost, metrics.removed, metrics.evicted
    )
}

#[test]
fn recorded_histories_keep_their_results() {
    if let Some(pattern) = std::env::var_os("LIFEBOAT_RECHECK_RUNS") {
        compare_stored_runs(Path::new(&pattern));
    }
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures");
    let scenarios =
        ["histories", "recorded"].map(|name| files(&directory.join(name).join("*.toml")));
    let lines = scenarios.iter().flatten().map(|path| {
        let name = path.file_stem().unwrap().display();
        format!("{name}: {}\n", summary(&check(&rules(path), &events(path))))
    });
    let found: String = lines.collect();
    let expected = fs::read_to_string(directory.join("recorded/results.txt")).unwrap();
    let changed: Vec<_> = (found.lines())
        .filter(|line| expected.lines().all(|own| own != *line))
        .collect();
    assert!(
        found == expected,
        "if these lines are right, put them into results.txt:\n{}",
        changed.join("\n")
    );
}

/// Compares the runs whose artifacts match an absolute pattern with their stored results.
fn compare_stored_runs(pattern: &Path) {
    let changed = files(&pattern.join("result.json"))
        .into_iter()
        .filter_map(|path| {
            let record: Run = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
            let events = read_history(&path.with_file_name("history.jsonl")).unwrap();
            let report = check(&rules(&path.with_file_name("scenario.toml")), &events);
            let (old, new) = (summary(&record.report), summary(&report));
            let stored: Vec<_> = record
                .report
                .findings
                .iter()
                .map(|finding| &finding.text)
                .collect();
            let findings = report
                .findings
                .iter()
                .filter(|finding| !stored.contains(&&finding.text));
            let findings: Vec<_> = findings.map(|one| format!("\n    {}", one.text)).collect();
            (old != new).then(|| {
                format!(
                    "{}\n  was {old}\n  now {new}{}",
                    path.display(),
                    findings.concat()
                )
            })
        });
    let changed: Vec<_> = changed.collect();
    assert!(changed.is_empty(), "{}", changed.join("\n"));
}
