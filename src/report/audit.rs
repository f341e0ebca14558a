//! Formats audits as text and as JSON.

use serde::Serialize;
use serde_json::{Value, json};

use lifeboat_archive::model::count;
use lifeboat_engine::audit::{
    Absence, Facts, Finding, Rules, Severity, StreamFacts, SystemFinding, age, coverage,
    messages_since,
};

/// A finished audit.
pub struct AuditView<'a> {
    /// The state that was collected.
    pub facts: &'a Facts,
    /// The findings, ordered by severity.
    pub findings: &'a [Finding],
    /// The rules of the audit.
    pub rules: &'a Rules,
}

/// An audit with the findings of all kinds.
pub(crate) struct AuditReport<'a> {
    pub(crate) view: &'a AuditView<'a>,
    /// Ordered by severity.
    pub(super) rows: Vec<Row<'a>>,
}

#[derive(Serialize)]
pub(super) struct Row<'a> {
    pub(super) severity: Severity,
    pub(super) kind: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) stream: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) consumer: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) node: Option<&'a str>,
    detail: &'a str,
}

/// Formats an audit: all findings, checks that were not made, and a summary.
pub fn audit_text(view: &AuditView<'_>) -> String {
    AuditReport::new(view, &[]).text()
}

/// Converts an audit to JSON. Later versions only add keys.
pub fn audit_json(view: &AuditView<'_>) -> Value {
    AuditReport::new(view, &[]).json()
}

impl<'a> AuditReport<'a> {
    pub(crate) fn new(view: &'a AuditView<'a>, absences: &'a [Absence]) -> Self {
        let absences = absences.iter().map(|one| Row {
            severity: one.severity,
            kind: one.kind.to_string(),
            stream: Some(&one.stream),
            consumer: one.consumer.as_deref(),
            node: None,
            detail: &one.detail,
        });
        let findings = view.findings.iter().map(|one| Row {
            severity: one.severity,
            kind: one.kind.to_string(),
            stream: one.stream.as_deref(),
            consumer: one.consumer.as_deref(),
            node: one.node.as_deref(),
            detail: &one.detail,
        });
        let mut rows: Vec<_> = findings.chain(absences).collect();
        rows.sort_by_key(|row| std::cmp::Reverse(row.severity));
        Self { view, rows }
    }

    pub(crate) fn with_system(mut self, findings: &'a [SystemFinding]) -> Self {
        self.rows.extend(findings.iter().map(|one| Row {
            severity: one.severity,
            kind: one.kind.to_string(),
            stream: None,
            consumer: None,
            node: Some(&one.node),
            detail: &one.detail,
        }));
        self.rows.sort_by_key(|row| std::cmp::Reverse(row.severity));
        self
    }

    pub(crate) fn worst(&self) -> Option<Severity> {
        self.rows.first().map(|row| row.severity)
    }

    /// Returns the number of findings with a severity.
    pub(super) fn count(&self, severity: Severity) -> u64 {
        self.rows
            .iter()
            .filter(|row| row.severity == severity)
            .count() as u64
    }

    pub(crate) fn text(&self) -> String {
        let facts = self.view.facts;
        let mut lines: Vec<String> = self.rows.iter().map(finding_line).collect();
        for unchecked in &facts.unchecked {
            let label = if unchecked.no_response {
                "no answer"
            } else {
                "not checked"
            };
            lines.push(format!("{label}: {}", unchecked.what));
        }
        lines.push(format!(
            "{} critical, {}, {}; {}, {}",
            self.count(Severity::Critical),
            count(self.count(Severity::Warning), "warning"),
            count(self.count(Severity::Note), "note"),
            count(facts.streams.len() as u64, "stream"),
            count(all_consumers(facts), "consumer")
        ));
        lines.join("\n")
    }

    pub(crate) fn json(&self) -> Value {
        let (view, streams) = (self.view, self.view.facts.streams.iter());
        json!({
            "critical": self.count(Severity::Critical),
            "warnings": self.count(Severity::Warning),
            "notes": self.count(Severity::Note),
            "findings": self.rows,
            "streams": streams.map(|stream| stream_json(stream, view)).collect::<Vec<_>>(),
            "consumers": all_consumers(view.facts),
            "unchecked": view.facts.unchecked,
        })
    }
}

fn finding_line(finding: &Row<'_>) -> String {
    let subject = match (finding.stream, finding.consumer) {
        (Some(stream), Some(consumer)) => format!(" {stream} > {consumer}"),
        (Some(stream), None) => format!(" {stream}"),
        (None, _) => String::new(),
    };
    format!(
        "{:8} {}{subject}: {}",
        finding.severity.name(),
        finding.kind,
        finding.detail
    )
}

fn all_consumers(facts: &Facts) -> u64 {
    facts.streams.iter().map(consumers_of).sum()
}

fn consumers_of(stream: &StreamFacts) -> u64 {
    (stream.consumers.len() + stream.unresponsive_consumers.len()) as u64
}

fn stream_json(stream: &StreamFacts, view: &AuditView<'_>) -> Value {
    let coverage = coverage(view.facts, stream, view.rules);
    let state = stream.info.as_ref().map(|info| info.state);
    json!({
        "name": stream.name,
        "reachable": stream.info.is_some(),
        "replicas": stream.replicas(),
        "storage": stream.info.as_ref().map(|info| &info.config["storage"]),
        "leader": stream.leader(),
        "nodes": stream.holders(),
        "messages": state.map(|state| state.messages),
        "bytes": state.map(|state| state.bytes),
        "last_sequence": state.map(|state| state.last_seq),
        "consumers": consumers_of(stream),
        "last_backup": coverage.backup().map(|backup| json!({
            "path": backup.path,
            "taken_at": backup.taken_at_text(),
            "age_seconds": age(backup, view.rules).as_secs(),
            "fresh": coverage.is_fresh(),
            "messages": backup.messages,
            "last_sequence": backup.last_sequence,
        })),
        "messages_since": messages_since(stream, coverage),
    })
}
