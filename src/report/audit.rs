//! Joins the findings of an audit, and formats them as JSON.

use serde::Serialize;
use serde_json::{Value, json};

use lifeboat_engine::internal::losses::{Absence, accidents_of};
use lifeboat_model::internal::accident::{Accident, order};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::finding::{
    Allowances, Finding, Findings, Place, Severity, Topic, topics,
};
use lifeboat_triage::internal::audit::{
    Facts, Resilience, Rules, StreamFacts, SystemAudit, Unchecked, age, coverage, messages_since,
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
    pub(super) rows: Vec<Row>,
    /// Only in the audit of a system, whose `view` has no streams.
    pub(super) system: Option<&'a SystemAudit>,
    accounts: Vec<(&'a str, &'a AuditView<'a>)>,
    /// Each after the name of its account in a system.
    absences: Vec<(Option<&'a str>, &'a [Absence])>,
    pub(super) allowances: Allowances,
}

/// A finding, and how the report counts it.
pub(super) struct Row {
    pub(super) finding: Finding,
    /// Whether data is gone already.
    pub(super) is_loss: bool,
    /// Whether `--allow` accepts it. It is a note then.
    pub(super) is_allowed: bool,
}

#[derive(Serialize)]
struct RowJson<'a> {
    severity: Severity,
    kind: &'a str,
    #[serde(flatten)]
    place: &'a Place,
    detail: &'a str,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    allowed: bool,
}

impl Row {
    fn of_risk(finding: &Finding) -> Self {
        Self {
            finding: finding.clone(),
            is_loss: false,
            is_allowed: false,
        }
    }

    fn of_loss(absence: &Absence) -> Self {
        Self {
            finding: absence.finding(),
            is_loss: true,
            is_allowed: false,
        }
    }

    pub(super) fn severity(&self) -> Severity {
        if self.is_allowed {
            Severity::Note
        } else {
            self.finding.severity
        }
    }

    /// Whether it is a repair that is running, or a loss that can have a harmless explanation.
    pub(super) fn is_undecided(&self) -> bool {
        let can_change = self.is_loss || self.finding.topic == topics::UNDER_REPLICATED;
        can_change && !self.is_allowed && self.finding.severity < Severity::Critical
    }

    /// Returns the finding as `--allow` sees it. A pattern can also name the account of a finding that has no stream.
    fn allowable(&self, topic: Topic) -> Finding {
        Finding::new(topic, &self.finding.text).of_stream(&self.finding.place.path())
    }

    fn json(&self) -> RowJson<'_> {
        RowJson {
            severity: self.severity(),
            kind: self.finding.topic.name(),
            place: &self.finding.place,
            detail: &self.finding.text,
            allowed: self.is_allowed,
        }
    }
}

impl<'a> AuditReport<'a> {
    pub(crate) fn new(view: &'a AuditView<'a>, absences: &'a [Absence]) -> Self {
        let findings = view.findings.iter().map(Row::of_risk);
        let losses = absences.iter().map(Row::of_loss);
        let mut rows: Vec<_> = findings.chain(losses).collect();
        rows.sort_by_key(|row| std::cmp::Reverse(row.severity()));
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
                finding: row.finding.of_account(name),
                ..row
            }));
            self.accounts.push((name, view));
            self.absences.push((Some(name), &account.absences));
        }
        self.system = Some(system);
        self.with_system(&system.findings)
    }

    pub(crate) fn with_system(mut self, findings: &[Finding]) -> Self {
        self.rows.extend(findings.iter().map(Row::of_risk));
        self.rows
            .sort_by_key(|row| std::cmp::Reverse(row.severity()));
        self
    }

    /// Turns the findings that the user accepts into notes.
    pub(crate) fn allowing(mut self, allowances: &Allowances) -> Self {
        for row in &mut self.rows {
            let is_covered = |topic| allowances.covers(&row.allowable(topic));
            row.is_allowed = is_covered(row.finding.topic)
                || (row.is_undecided() && is_covered(topics::UNDECIDED));
        }
        self.rows
            .sort_by_key(|row| std::cmp::Reverse(row.severity()));
        self.allowances.clone_from(allowances);
        self
    }

    /// Returns what decides the exit code: the findings from the `least` severity on, the undecided ones, and the gaps. Without a
    /// severity, only the gaps count.
    pub(crate) fn findings(&self, least: Option<Severity>) -> Findings {
        let rows = self.rows.iter().filter(|row| !row.is_allowed);
        let findings = rows.filter_map(|row| {
            if row.severity() >= least? {
                Some(row.allowable(row.finding.topic))
            } else {
                row.is_undecided().then(|| row.allowable(topics::UNDECIDED))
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
            .filter(|row| row.severity() == severity)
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
            "findings": Vec::from_iter(self.rows.iter().map(Row::json)),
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
