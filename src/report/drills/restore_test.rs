//! Formats restore tests as JUnit reports.

use std::time::Duration;

use quick_junit::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite};

use super::junit::to_xml;
use crate::restore_test::{Check, CheckResult, RestoreTest};
use lifeboat_check::model::TestResult;

/// Creates a JUnit report with a suite for the whole backup and one for each stream. Each check is a test case.
///
/// # Errors
/// Does not fail in practice, because the report is written to memory.
pub fn restore_test_as_junit(
    restore_test: &RestoreTest,
) -> Result<String, quick_junit::SerializeError> {
    let mut report = Report::new("lifeboat restore test");
    if !restore_test.checks.is_empty() {
        let mut suite = TestSuite::new(restore_test.backup.display().to_string());
        suite.add_test_cases(restore_test.checks.iter().map(test_case));
        report.add_test_suite(suite);
    }
    for stream in &restore_test.streams {
        let mut suite = TestSuite::new(format!("stream {}", stream.stream));
        suite.set_time(Duration::from_secs_f64(stream.recovery_seconds));
        suite.add_test_cases(stream.checks.iter().map(test_case));
        report.add_test_suite(suite);
    }
    to_xml(&report)
}

fn test_case(check: &Check) -> TestCase {
    let failure = |kind| {
        let mut status = TestCaseStatus::non_success(kind);
        status.set_message(check.detail.clone());
        if let Some(means) = &check.explanation {
            status.set_description(means.clone());
        }
        status
    };
    let status = match check.result {
        CheckResult::Ran(TestResult::Pass) => TestCaseStatus::success(),
        CheckResult::Ran(TestResult::Fail) => failure(NonSuccessKind::Failure),
        CheckResult::Ran(TestResult::Inconclusive) => failure(NonSuccessKind::Error),
        CheckResult::NotRun | CheckResult::NotApplicable => {
            let mut status = TestCaseStatus::skipped();
            status.set_message(check.detail.clone());
            status
        }
    };
    TestCase::new(check.name.name(), status)
}
