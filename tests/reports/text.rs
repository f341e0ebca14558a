//! The results of runs as text, Markdown and metrics.

use lifeboat::checker::{Finding, RunRecord};
use lifeboat::model::{FindingKind, TestResult};
use lifeboat::report::{runs_as_metrics, runs_markdown, summary};

use crate::support::Lifeboat;

fn recorded_run() -> RunRecord {
    let result = include_str!("../compat/samples/result-3/drill/rolled-back/result.json");
    serde_json::from_str(result).unwrap()
}

#[test]
fn only_a_drill_that_passed_calls_its_loss_expected() {
    let mut run = recorded_run();
    run.report.metrics.lost = 2128;
    for result in [TestResult::Pass, TestResult::Fail, TestResult::Inconclusive] {
        run.report.result = result;
        let text = summary(std::slice::from_ref(&run));
        assert_eq!(
            text.contains("2128 expected"),
            result == TestResult::Pass,
            "{text}"
        );
    }
}

#[test]
fn a_failed_step_comes_before_the_losses_that_it_causes() {
    let failure = |kind, text: &str| Finding {
        kind,
        result: TestResult::Fail,
        text: text.to_owned(),
    };
    let mut run = recorded_run();
    run.report.findings = vec![failure(FindingKind::LostPrefix, "lost"); 12];
    run.report
        .findings
        .push(failure(FindingKind::StepFailed, "restore.sh failed"));
    let text = summary(&[run]);
    assert!(
        text.contains("  fail: restore.sh failed\n  fail: lost"),
        "{text}"
    );
}

#[test]
fn report_files_have_no_control_characters() {
    let runs = [RunRecord {
        scenario: String::from("a\u{1b}c"),
        ..recorded_run()
    }];
    assert!(runs_markdown(&runs).contains(r"a\u001bc"));
    assert!(runs_as_metrics(&runs).unwrap().contains(r#""a\\u001bc""#));
}

#[test]
fn damaged_result_of_a_matrix_is_an_error() {
    let lifeboat = Lifeboat::new();
    let line = include_str!("../compat/samples/result-3/matrix/results.jsonl");
    let run: serde_json::Value = serde_json::from_str(line).unwrap();
    let artifacts = run["run"]["artifacts"].as_str().unwrap();
    lifeboat.scenario("results.jsonl", &line.replace(artifacts, "."));
    let _failed = lifeboat.call(&["maintain", "merge", "."]).expect_code(10);

    lifeboat.scenario("result.json", "{\"coverage\": [");
    let error = lifeboat
        .call(&["maintain", "merge", "."])
        .expect_code(2)
        .stderr;
    assert!(error.contains("cannot read ./result.json"), "{error}");
}
