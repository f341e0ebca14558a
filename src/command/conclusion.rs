//! Turns the findings of a command into its last lines, its JSON and its exit code.

use std::collections::BTreeSet;

use lifeboat_model::internal::finding::{Allowances, Finding, Findings, Kind};
use serde_json::{Value, json};

use super::Outcome;
use super::output::print_result;
use crate::cli::Output;
use crate::exit::Exit;
use crate::report::fold_equal;
use crate::ui;

/// The findings of a command, and those that its user accepts.
pub(super) struct Conclusion<'a> {
    findings: &'a Findings,
    allowances: &'a Allowances,
    is_folded: bool,
}

impl<'a> Conclusion<'a> {
    pub(super) fn new(findings: &'a Findings, allowances: &'a Allowances) -> Self {
        Self {
            findings,
            allowances,
            is_folded: false,
        }
    }

    /// Prints notes and omitted checks that differ only in their stream as one line.
    pub(super) fn folded(self) -> Self {
        Self {
            is_folded: true,
            ..self
        }
    }

    /// Returns the exit code of a command that has run to its end.
    pub(super) fn exit(&self) -> Exit {
        self.allowances.worst_kind(self.findings).into()
    }

    /// Prints a result and its findings, and returns the exit code. The first words of the text name the worst finding.
    pub(super) fn print(
        &self,
        output: &Output,
        json: impl FnOnce() -> Value,
        text: impl FnOnce() -> String,
    ) -> Outcome {
        let prefix = match self.allowances.worst_kind(self.findings) {
            Kind::Information => "",
            Kind::Unchecked => "Not completely checked. ",
            Kind::Loss => "Data is lost. ",
            Kind::Incomplete => "Incomplete. ",
            Kind::Harm | Kind::Obstacle => "Refused. ",
        };
        print_result(
            output.json,
            || self.add_to(json()),
            || format!("{prefix}{}", text()),
        )?;
        Ok(self.report())
    }

    /// Prints the findings to standard error, the most serious last, and returns the exit code.
    pub(super) fn report(&self) -> Exit {
        let mut findings: Vec<&Finding> = self.findings.iter().collect();
        findings.sort_by_key(|finding| finding.kind());
        let mut lines: Vec<_> = findings.iter().map(|finding| self.line(finding)).collect();
        if self.is_folded {
            let routine = findings.partition_point(|finding| finding.kind() <= Kind::Unchecked);
            let streams = findings.iter().take(routine);
            let streams: BTreeSet<_> = streams
                .filter_map(|finding| finding.place.stream_path())
                .collect();
            let serious = lines.split_off(routine);
            lines = fold_equal(lines, &Vec::from_iter(streams.iter().map(String::as_str)));
            lines.extend(serious);
        }
        for line in lines {
            ui::status(&line);
        }
        self.exit()
    }

    /// Adds the key `findings` to the JSON object of a result.
    pub(super) fn add_to(&self, mut result: Value) -> Value {
        let as_json = |finding: &Finding| {
            json!({
                "name": finding.topic.name(),
                "kind": finding.kind(),
                "stream": finding.place.stream_path(),
                "text": finding.text,
                "allowed": self.allowances.covers(finding),
            })
        };
        result["findings"] = self.findings.iter().map(as_json).collect();
        result
    }

    fn line(&self, finding: &Finding) -> String {
        let name = finding.topic.name();
        if self.allowances.covers(finding) {
            return format!("allowed: {finding} [{name}]");
        }
        match finding.kind() {
            Kind::Information => format!("note: {finding}"),
            Kind::Unchecked => format!("not checked: {finding} [{name}]"),
            Kind::Loss => format!("lost: {finding} [{name}]"),
            Kind::Incomplete => format!("incomplete: {finding} [{name}]"),
            Kind::Harm => format!("refused: {finding} [{name}]"),
            Kind::Obstacle => format!("refused: {finding}"),
        }
    }
}
