//! Joins the findings of an audit, and formats them as JSON.

use serde::Serialize;
use serde_json::{Value, json};

use lifeboat_engine::internal::losses::{Absence, accidents_of};
use lifeboat_model::internal::accident::{Accident, order};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::finding::{self, Allowances, Findings, Severity, Topic, topics};
use lifeboat_triage::internal::audit::{
    Facts, Finding, Resilience, Rules, StreamFacts, SystemAudit, SystemFinding, Unchecked, age,
    coverage, messages_since,
};

/// A finished audit.
pub(crate) struct AuditView<'a> {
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
    /// Each after the name of its account in a system.
    absences: Vec<(Option<&'a str>, &'a [Absence])>,
    pub(super) allowances: Allowances,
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
    pub(super) detail: &'a str,
    /// Whether data is gone already.
    #[serde(skip)]
    pub(super) is_loss: bool,
    /// Whether it is a repair that is running, or a loss that can have a harmless explanation.
    #[serde(skip)]
    pub(super) is_undecided: bool,
    #[serde(skip)]
    topic: Topic,
    /// Whether `--allow` accepts it. It is a note then.
    #[serde(rename = "allowed", skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_allowed: bool,
}

impl Row<'_> {
    /// Returns `ACCOUNT/STREAM`, without the parts that it lacks.
    pub(super) fn path(&self) -> String {
        let parts: Vec<_> = self.account.into_iter().chain(self.stream).collect();
        parts.join("/")
    }

    fn finding(&self, topic: Topic) -> finding::Finding {
        finding::Finding::new(topic, self.detail).of_stream(&self.path())
    }
}

impl<'a> AuditReport<'a> {
    pub(crate) fn new(view: &'a AuditView<'a>, absences: &'a [Absence]) -> Self {
        let losses = absences.iter().map(|one| Row {
            severity: one.severity,
            kind: one.kind.to_string(),
            account: None,
            stream: Some(&one.stream),
            consumer: one.consumer.as_deref(),
            node: None,
            detail: &one.detail,
            is_loss: true,
            is_undecided: one.severity < Severity::Critical,
            topic: one.kind.topic(),
            is_allowed: false,
        });
        let findings = view.findings.iter().map(|one| Row {
            severity: one.severity,
            kind: one.kind.to_string(),
            account: None,
            stream: one.stream.as_deref(),
            consumer: one.consumer.as_deref(),
            node: one.node.as_deref(),
            detail: &one.detail,
            is_loss: false,
            is_undecided: one.is_undecided(),
            topic: one.kind.topic(),
            is_allowed: false,
        });
        let mut rows: Vec<_> = findings.chain(losses).collect();
        rows.sort_by_key(|row| std::cmp::Reverse(row.severity));
        Self {
            view,
            rows,
            system: None,
            accounts: Vec::new(),
            absences: vec![(None, absences)],
            allowances: Allowances::default(),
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
            self.absences.push((Some(name), &account.absences));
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
            is_loss: false,
            is_undecided: false,
            topic: one.kind.topic(),
            is_allowed: false,
        }));
        self.rows.sort_by_key(|row| std::cmp::Reverse(row.severity));
        self
    }

    /// Turns the findings that the user accepts into notes.
    pub(crate) fn allowing(mut self, allowances: &Allowances) -> Self {
        for row in &mut self.rows {
            let is_covered = |topic| allowances.covers(&row.finding(topic));
            if is_covered(row.topic) || (row.is_undecided && is_covered(topics::UNDECIDED)) {
                row.severity = Severity::Note;
                row.is_undecided = false;
                row.is_allowed = true;
            }
        }
        self.rows.sort_by_key(|row| std::cmp::Reverse(row.severity));
        self.allowances.clone_from(allowances);
        self
    }

    /// Returns what decides the exit code: the findings from the `least` severity on, the undecided ones, and the gaps. Without a
    /// severity, only the gaps count.
    pub(crate) fn findings(&self, least: Option<Severity>) -> Findings {
        let rows = self.rows.iter().filter(|row| !row.is_allowed);
        let findings = rows.filter_map(|row| {
            if row.severity >= least? {
                Some(row.finding(row.topic))
            } else {
                row.is_undecided.then(|| row.finding(topics::UNDECIDED))
            }
        });
        let unchecked = self.unchecked();
        findings
            .chain(unchecked.iter().flat_map(Unchecked::findings))
            .collect()
    }

    /// Returns what has caused the losses, in the order of time.
    pub(super) fn accidents(&self) -> Vec<Accident> {
        let accidents = self.absences.iter().flat_map(|(account, absences)| {
            accidents_of(*absences)
                .into_iter()
                .map(move |accident| match account {
                    Some(account) => accident.in_account(account),
                    None => accident,
                })
        });
        order(accidents.collect())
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
            let checks = view.facts.unchecked.iter().cloned();
            all.extend(checks.map(|check| check.in_account(name)));
        }
        all
    }

    pub(super) fn consumers(&self) -> u64 {
        self.streams()
            .map(|(_, _, stream)| consumers_of(stream))
            .sum()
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
            "accidents": self.accidents(),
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
