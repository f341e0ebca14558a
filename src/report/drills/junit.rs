//! Formats runs as a JUnit report for CI systems.

use std::time::Duration;

use quick_junit::{NonSuccessKind, Property, Report, TestCase, TestCaseStatus, TestSuite};

use super::runs::RunsReport;
use crate::checker::Run;
use crate::report::printable::printable_in_file;
use lifeboat_check::model::TestResult;
use lifeboat_lab::internal::matrix::SkippedDrill;

impl RunsReport<'_> {
    /// Has a suite for each server version, and a test case for each run.
    ///
    /// # Errors
    /// Does not fail in practice, because the report is written to memory.
    pub fn junit(self) -> Result<String, quick_junit::SerializeError> {
        let Self { runs, skipped } = self;
        let mut report = Report::new("lifeboat drills");
        let mut versions: Vec<&str> = runs.iter().map(|run| run.server.as_str()).collect();
        versions.extend(skipped.iter().map(version_of));
        versions.sort_unstable();
        versions.dedup();
        for version in versions {
            let mut suite = TestSuite::new(format!("nats-server {version}"));
            let runs = runs.iter().filter(|run| run.server == version);
            suite.add_test_cases(runs.map(test_case));
            let skipped = skipped.iter().filter(|drill| version_of(drill) == version);
            suite.add_test_cases(skipped.map(skipped_case));
            report.add_test_suite(suite);
        }
        to_xml(&report)
    }
}

/// The library leaves characters such as U+FFFF, with which the file is not well formed.
pub(crate) fn to_xml(report: &Report) -> Result<String, quick_junit::SerializeError> {
    Ok(printable_in_file(&report.to_string()?).into_owned())
}

fn version_of(drill: &SkippedDrill) -> &str {
    drill.server.as_deref().unwrap_or("unknown")
}

/// CI systems show a report with skipped tests as passed, so a skip that is not allowed is an error.
fn skipped_case(drill: &SkippedDrill) -> TestCase {
    let mut status = match drill.allowed {
        true => TestCaseStatus::skipped(),
        false => TestCaseStatus::non_success(NonSuccessKind::Error),
    };
    status.set_message(format!("skipped, {}", drill.reason));
    let mut case = TestCase::new(drill.scenario.clone(), status);
    case.set_classname("skipped");
    case
}

fn test_case(run: &Run) -> TestCase {
    let status = if run.is_as_expected() {
        TestCaseStatus::success()
    } else {
        let kind = match run.result() {
            TestResult::Inconclusive => NonSuccessKind::Error,
            TestResult::Pass | TestResult::Fail => NonSuccessKind::Failure,
        };
        let mut status = TestCaseStatus::non_success(kind);
        let mut message = format!("{}, {}", run.result(), run.difference());
        let mut lines = Vec::new();
        if let Some(cause) = &run.cause {
            message = format!("{message}: {}", cause.headline());
            lines = [
                vec![cause.headline()],
                cause.evidence(),
                vec![String::from("\nConsequences:")],
            ]
            .concat();
        } else if let Some(story) = run
            .delivery
            .as_ref()
            .and_then(|delivery| delivery.story.as_ref())
        {
            message = format!("{message}: {}", story.cause);
        }
        lines.extend(
            run.report
                .findings
                .iter()
                .map(|finding| finding.text.clone()),
        );
        status.set_message(message);
        status.set_description(lines.join("\n"));
        status
    };
    let mut case = TestCase::new(run.scenario.clone(), status);
    case.set_classname(run.guarantee.clone());
    case.set_time(Duration::from_secs_f64(run.elapsed_seconds));
    case.add_property(Property::new(
        "artifacts",
        run.artifacts.display().to_string(),
    ));
    case.add_property(Property::new("servers", run.versions()));
    case.add_property(Property::new("server_sha256", run.server_sha256.clone()));
    if let Some(cause) = run.expected.cause() {
        case.add_property(Property::new("known_failure", cause));
    }
    case
}
