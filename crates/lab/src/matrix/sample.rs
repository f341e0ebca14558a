//! Creates run records for the tests of this module.

use super::table::Table;
use lifeboat_check::checker::{CheckReport, Finding, Metrics, Run};
use lifeboat_check::model::{ExpectedResult, FindingKind, TestResult};

pub(super) const OLD: &str = "2.14.6";
pub(super) const NEW: &str = "2.15.1";

/// Creates a table of two versions from the letters of [`runs`].
pub(super) fn table(old: &str, new: &str) -> Table {
    let runs = [runs(OLD, old), runs(NEW, new)].concat();
    Table::from_runs(runs.iter().map(|run| ("description", run)))
}

/// Creates a run for each letter: `.` passes, `S` passes slowly, `d` has a damaged replica, `l` loses 10 messages, `L`
/// loses 1000, and `?` is inconclusive.
pub(super) fn runs(server: &str, letters: &str) -> Vec<Run> {
    let failed = |kind, lost| {
        let (result, text) = (TestResult::Fail, String::new());
        let mut run = run(server, result, 4.0);
        run.report.findings.push(Finding::new(kind, result, &text));
        run.report.metrics.lost = lost;
        run
    };
    let runs = letters.chars().map(|letter| match letter {
        '.' => run(server, TestResult::Pass, 4.0),
        'S' => run(server, TestResult::Pass, 30.0),
        'd' => failed(FindingKind::Damaged, 0),
        'l' => failed(FindingKind::LostSuffix, 10),
        'L' => failed(FindingKind::LostPrefix, 1000),
        _ => run(server, TestResult::Inconclusive, 4.0),
    });
    runs.collect()
}

/// Creates a run of the scenario `drill`, whose expected result is `pass`.
pub(super) fn run(server: &str, result: TestResult, recovery: f64) -> Run {
    Run {
        scenario: String::from("drill"),
        guarantee: String::from("replica-repair"),
        drill_digest: String::new(),
        began_at: String::from("2026-01-01T00:00:00Z"),
        server: server.to_owned(),
        server_sha256: String::new(),
        runtime: String::from("process"),
        seed: 1,
        report: CheckReport {
            result,
            findings: Vec::new(),
            metrics: Metrics {
                recovery_seconds: Some(recovery),
                ..Metrics::default()
            },
        },
        expected: ExpectedResult {
            result: TestResult::Pass,
            because: None,
            sometimes: false,
            findings: Vec::new(),
        },
        elapsed_seconds: 20.0,
        artifacts: "runs/1".into(),
        recovery: None,
        apps: Vec::new(),
        delivery: None,
        coverage: Vec::new(),
        cause: None,
        servers: Vec::new(),
    }
}
