//! Collects the findings of a drill, each with the parts that it concerns.

use super::finding::{CheckReport, Finding, FindingKind, Metrics, Part};
use crate::model::TestResult;
use lifeboat_model::internal::count;

/// A report while the checks run.
#[derive(Debug, Default)]
pub(crate) struct Draft {
    pub(crate) findings: Vec<Finding>,
    pub(crate) metrics: Metrics,
}

impl Draft {
    /// Adds findings that concern no single part.
    pub(crate) fn drill(&mut self) -> Subject<'_> {
        Subject {
            report: self,
            parts: Vec::new(),
        }
    }

    pub(crate) fn about(&mut self, part: Part) -> Subject<'_> {
        Subject {
            report: self,
            parts: vec![part],
        }
    }

    /// Puts failures first, and mentions last. The exit of an application explains what it then did not do.
    pub(crate) fn sort(&mut self) {
        self.findings.sort_by_key(|finding| {
            (
                finding.result != TestResult::Fail,
                finding.result == TestResult::Pass,
                finding.kind != FindingKind::AppExited,
                finding.kind,
            )
        });
    }

    /// Words the sorted findings. The result is that of the first one, or `pass` without findings.
    pub(crate) fn finish(mut self) -> CheckReport {
        self.findings.iter_mut().for_each(Finding::name_parts);
        CheckReport {
            result: self
                .findings
                .first()
                .map_or(TestResult::Pass, |worst| worst.result),
            findings: self.findings,
            metrics: self.metrics,
        }
    }
}

/// Adds findings about the same parts.
pub(crate) struct Subject<'r> {
    pub(crate) report: &'r mut Draft,
    parts: Vec<Part>,
}

impl<'r> Subject<'r> {
    pub(crate) fn stream(report: &'r mut Draft, name: &str) -> Self {
        report.about(Part::Stream(name.to_owned()))
    }

    pub(crate) fn streams(report: &'r mut Draft, names: &[&str]) -> Self {
        let parts = names.iter().map(|name| Part::Stream((*name).to_owned()));
        Self {
            report,
            parts: parts.collect(),
        }
    }

    /// Returns one of the consumers of a stream.
    pub(crate) fn consumer(&mut self, name: &str) -> Subject<'_> {
        let stream = self.parts.iter().find_map(Part::stream).unwrap_or_default();
        self.report.about(Part::consumer(stream, name))
    }

    /// Returns an application together with these parts.
    pub(crate) fn app(&mut self, name: &str) -> Subject<'_> {
        let mut subject = self.report.about(Part::App(name.to_owned()));
        subject.parts.extend_from_slice(&self.parts);
        subject
    }

    fn add(&mut self, kind: FindingKind, result: TestResult, text: &str) {
        self.report.findings.push(Finding {
            parts: self.parts.clone(),
            ..Finding::new(kind, result, text)
        });
    }

    /// Adds a violated expectation.
    pub(crate) fn fail(&mut self, kind: FindingKind, text: &str) {
        self.add(kind, TestResult::Fail, text);
    }

    /// Fails unless `all` is empty. `text` gets their number with the noun, and the first one as an example.
    pub(crate) fn fail_for<T>(
        &mut self,
        kind: FindingKind,
        all: &[T],
        noun: &str,
        text: impl FnOnce(String, &T) -> String,
    ) {
        if let Some(first) = all.first() {
            self.fail(kind, &text(count(all.len() as u64, noun), first));
        }
    }

    /// Adds a fact that does not change the result.
    pub(crate) fn mention(&mut self, kind: FindingKind, text: &str) {
        self.add(kind, TestResult::Pass, text);
    }

    /// Adds a check that could not run.
    pub(crate) fn not_checked(&mut self, text: &str) {
        self.add(FindingKind::NotChecked, TestResult::Inconclusive, text);
    }

    /// Adds a step that did not run, or did not finish.
    pub(crate) fn not_run(&mut self, text: &str) {
        self.add(FindingKind::NotRun, TestResult::Inconclusive, text);
    }
}
