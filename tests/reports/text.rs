//! The results of runs as text, Markdown and metrics.

use lifeboat::internal::report::RunsReport;
use lifeboat_check::checker::{Finding, Run};
use lifeboat_check::model::{FindingKind, TestResult};

use crate::support::Lifeboat;

fn recorded_run() -> Run {
    let result = include_str!("../compat/samples/result-3/drill/rolled-back/result.json");
    serde_json::from_str(result).unwrap()
}

#[test]
fn only_a_drill_that_passed_calls_its_loss_expected() {
    let mut run = recorded_run();
    run.report.metrics.lost = 2128;
    for result in [TestResult::Pass, TestResult::Fail, TestResult::Inconclusive] {
        run.report.result = result;
        let text = RunsReport::of(std::slice::from_ref(&run)).text();
        assert_eq!(
            text.contains("2128 expected"),
            result == TestResult::Pass,
            "{text}"
        );
    }
}

#[test]
fn a_failed_step_comes_before_the_losses_that_it_causes() {
    let failure = |kind, text| Finding::new(kind, TestResult::Fail, text);
    let mut run = recorded_run();
    run.report.findings = vec![failure(FindingKind::LostPrefix, "lost"); 12];
    run.report
        .findings
        .push(failure(FindingKind::StepFailed, "restore.sh failed"));
    let text = RunsReport::of(&[run]).text();
    assert!(
        text.contains("  fail: restore.sh failed\n  fail: lost"),
        "{text}"
    );
}

#[test]
fn report_files_have_no_control_characters() {
    let runs = [Run {
        scenario: String::from("a\u{1b}c"),
        ..recorded_run()
    }];
    assert!(RunsReport::of(&runs).markdown().contains(r"a\u001bc"));
    assert!(
        RunsReport::of(&runs)
            .metrics()
            .unwrap()
            .contains(r#""a\\u001bc""#)
    );
}

#[test]
fn damaged_artifacts_do_not_prevent_a_merge() {
    let lifeboat = Lifeboat::new();
    let line = include_str!("../compat/samples/result-3/matrix/results.jsonl");
    let run: serde_json::Value = serde_json::from_str(line).unwrap();
    let artifacts = run["run"]["artifacts"].as_str().unwrap();
    lifeboat.scenario("results.jsonl", &line.replace(artifacts, "."));
    lifeboat.scenario("result.json", "{\"coverage\": [");

    let merged = lifeboat.call(&["maintain", "merge", "."]).expect_code(10);
    assert!(merged.stdout.contains("lost 2"), "{}", merged.stdout);
}
