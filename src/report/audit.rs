//! Formats audits as text and as JSON.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Value, json};

use lifeboat_archive::model::config::StreamConfig;
use lifeboat_archive::model::count;
use lifeboat_engine::audit::{
    Absence, Facts, Finding, Resilience, Rules, Severity, StreamFacts, SystemAudit, SystemFinding,
    Unchecked, age, coverage, messages_since,
};
use lifeboat_engine::system::Quorum;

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
    /// Only in the audit of a system, whose `view` has no streams.
    pub(super) system: Option<&'a SystemAudit>,
    accounts: Vec<(&'a str, &'a AuditView<'a>)>,
}

#[derive(Serialize)]
pub(super) struct Row<'a> {
    pub(super) severity: Severity,
    pub(super) kind: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) account: Option<&'a str>,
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
            account: None,
            stream: Some(&one.stream),
            consumer: one.consumer.as_deref(),
            node: None,
            detail: &one.detail,
        });
        let findings = view.findings.iter().map(|one| Row {
            severity: one.severity,
            kind: one.kind.to_string(),
            account: None,
            stream: one.stream.as_deref(),
            consumer: one.consumer.as_deref(),
            node: one.node.as_deref(),
            detail: &one.detail,
        });
        let mut rows: Vec<_> = findings.chain(absences).collect();
        rows.sort_by_key(|row| std::cmp::Reverse(row.severity));
        Self {
            view,
            rows,
            system: None,
            accounts: Vec::new(),
        }
    }

    /// Adds the accounts of a system. Each has one of the `views`.
    pub(crate) fn with_accounts(
        mut self,
        system: &'a SystemAudit,
        views: &'a [AuditView<'a>],
    ) -> Self {
        for ((name, account), view) in system.accounts.iter().zip(views) {
            let rows = Self::new(view, &account.absences).rows.into_iter();
            self.rows.extend(rows.map(|row| Row {
                account: Some(name),
                ..row
            }));
            self.accounts.push((name, view));
        }
        self.system = Some(system);
        self.with_system(&system.findings)
    }

    pub(crate) fn with_system(mut self, findings: &'a [SystemFinding]) -> Self {
        self.rows.extend(findings.iter().map(|one| Row {
            severity: one.severity,
            kind: one.kind.to_string(),
            account: one.account.as_deref(),
            stream: one.stream.as_deref(),
            consumer: None,
            node: Some(&*one.node).filter(|node| !node.is_empty()),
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

    /// Returns the streams, each after the name of its account in a system, and its audit.
    pub(super) fn streams(
        &self,
    ) -> impl Iterator<Item = (Option<&str>, &AuditView<'a>, &StreamFacts)> {
        let accounts = self
            .accounts
            .iter()
            .map(|(name, view)| (Some(*name), *view));
        let views = accounts.chain([(None, self.view)]);
        views.flat_map(|(name, view)| {
            view.facts
                .streams
                .iter()
                .map(move |stream| (name, view, stream))
        })
    }

    pub(super) fn resilience(&self, account: Option<&str>, stream: &str) -> Option<&Resilience> {
        self.system?.accounts.get(account?)?.resilience.get(stream)
    }

    pub(crate) fn unchecked(&self) -> Vec<Unchecked> {
        let mut all = self.view.facts.unchecked.clone();
        for (name, view) in &self.accounts {
            all.extend(view.facts.unchecked.iter().map(|one| Unchecked {
                what: format!("account {name}: {}", one.what),
                ..*one
            }));
        }
        all
    }

    fn consumers(&self) -> u64 {
        self.streams()
            .map(|(_, _, stream)| consumers_of(stream))
            .sum()
    }

    pub(crate) fn text(&self) -> String {
        let mut lines: Vec<String> = self.rows.iter().map(finding_line).collect();
        lines.extend(self.unchecked().iter().map(unchecked_line));
        lines.extend(self.system.into_iter().flat_map(quorum_lines));
        lines.push(self.summary());
        lines.join("\n")
    }

    /// Formats an audit that has passed. Only warnings and critical findings are never left out.
    pub(crate) fn brief_text(&self) -> String {
        let (notes, alarms): (Vec<_>, Vec<_>) = self
            .rows
            .iter()
            .partition(|row| row.severity == Severity::Note);
        let mut details: Vec<_> = notes.into_iter().map(finding_line).collect();

        details.extend(self.system.into_iter().flat_map(quorum_lines));
        let mut lines: Vec<_> = alarms.into_iter().map(finding_line).collect();
        lines.extend(abridge(&self.unchecked(), details));
        lines.push(self.summary());
        lines.join("\n")
    }

    fn summary(&self) -> String {
        let accounts = self
            .system
            .map(|system| count(system.accounts.len() as u64, "account") + ", ");
        format!(
            "{} critical, {}, {}; {}{}, {}",
            self.count(Severity::Critical),
            count(self.count(Severity::Warning), "warning"),
            count(self.count(Severity::Note), "note"),
            accounts.unwrap_or_default(),
            count(self.streams().count() as u64, "stream"),
            count(self.consumers(), "consumer")
        )
    }

    pub(crate) fn json(&self) -> Value {
        let streams = self.streams().map(|(account, view, stream)| {
            let mut json = stream_json(stream, view);
            if account.is_some() {
                (json["account"], json["resilience"]) = (
                    json!(account),
                    json!(self.resilience(account, &stream.name)),
                );
            }
            json
        });
        let mut json = json!({
            "critical": self.count(Severity::Critical),
            "warnings": self.count(Severity::Warning),
            "notes": self.count(Severity::Note),
            "findings": self.rows,
            "streams": streams.collect::<Vec<_>>(),
            "consumers": self.consumers(),
            "unchecked": self.unchecked(),
        });
        if let Some(system) = self.system {
            (json["accounts"], json["meta_group"]) = (
                system.accounts.keys().cloned().collect(),
                json!(system.meta_group),
            );
        }
        json
    }
}

/// Shortens the details of a healthy result, because a daily page of them teaches users to skip the output.
pub(super) fn abridge(unchecked: &[Unchecked], notes: Vec<String>) -> Vec<String> {
    const MAX_LINES: usize = 3;
    let (routine, unusual): (Vec<_>, Vec<_>) =
        unchecked.iter().partition(|check| check.is_routine());
    let mut lines: Vec<_> = unusual.into_iter().map(unchecked_line).collect();
    lines.extend(notes);
    lines.extend(routine.into_iter().map(unchecked_line));
    if lines.len() > MAX_LINES {
        let hidden = lines.split_off(MAX_LINES - 1).len();
        lines.push(format!(
            "--details prints {hidden} more lines, with all that was not checked"
        ));
    }
    lines
}

pub(super) fn unchecked_line(unchecked: &Unchecked) -> String {
    let label = if unchecked.no_response {
        "no answer"
    } else {
        "not checked"
    };
    format!("{label}: {}", unchecked.what)
}

pub(super) fn meta_group_line(group: Quorum) -> String {
    format!(
        "meta group: {} of {} members respond, so it {}",
        group.responding,
        group.members,
        group.margin()
    )
}

fn quorum_lines(system: &SystemAudit) -> Vec<String> {
    let mut streams = BTreeMap::<_, u64>::new();
    for one in system
        .accounts
        .values()
        .flat_map(|account| account.resilience.values())
    {
        *streams
            .entry((one.quorum.survives, one.quorum.margin()))
            .or_default() += 1;
    }
    let streams = streams
        .into_iter()
        .map(|((_, margin), number)| format!("{}: each {margin}", count(number, "stream")));
    system
        .meta_group
        .map(meta_group_line)
        .into_iter()
        .chain(streams)
        .collect()
}

fn finding_line(finding: &Row<'_>) -> String {
    let path = Vec::from_iter(finding.account.into_iter().chain(finding.stream)).join("/");
    let subject = match finding.consumer {
        _ if path.is_empty() => path,
        Some(consumer) => format!(" {path} > {consumer}"),
        None => format!(" {path}"),
    };
    format!(
        "{:8} {}{subject}: {}",
        finding.severity.name(),
        finding.kind,
        finding.detail
    )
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
        "storage": stream.info.as_ref().map(|info| StreamConfig::of(&info.config).storage().name()),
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
