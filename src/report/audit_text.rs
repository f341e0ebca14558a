//! Formats an audit for people.

use std::collections::{BTreeMap, BTreeSet};

use lifeboat_drill::internal::summary::fold_equal;
use lifeboat_engine::internal::system::Quorum;
use lifeboat_model::internal::accident::tell;
use lifeboat_model::internal::finding::Severity;
use lifeboat_model::internal::{count, list_names};
use lifeboat_triage::internal::audit::{SystemAudit, Unchecked};

use super::audit::{AuditReport, Row};
use super::layout::Detail;

impl AuditReport<'_> {
    pub(crate) fn text(&self, detail: Detail) -> String {
        let mut lines = vec![self.answer()];
        lines.extend(tell(&self.accidents()));
        lines.extend(finding_lines(&self.rows, detail));
        lines.extend(unchecked_lines(&self.unchecked(), detail));
        lines.extend(self.system.into_iter().flat_map(quorum_lines));
        lines.join("\n")
    }

    /// Formats an audit that has passed. Only warnings and critical findings are never left out.
    pub(crate) fn passed_text(&self) -> String {
        let alarms = self
            .rows
            .partition_point(|row| row.severity() > Severity::Note);
        let (alarms, notes) = self.rows.split_at(alarms);
        let mut details = finding_lines(notes, Detail::Brief);
        details.extend(self.system.into_iter().flat_map(quorum_lines));

        let mut lines = vec![self.answer()];
        lines.extend(finding_lines(alarms, Detail::Brief));
        lines.extend(abridge(&self.unchecked(), details));
        lines.join("\n")
    }

    fn answer(&self) -> String {
        let critical = self
            .rows
            .iter()
            .filter(|row| row.severity() == Severity::Critical);
        let (losses, risks): (Vec<_>, Vec<_>) = critical.partition(|row| row.is_loss);
        let undecided = self.rows.iter().filter(|row| row.is_undecided());
        let (doubts, repairs): (Vec<_>, Vec<_>) = undecided.partition(|row| row.is_loss);
        let mut gaps = self.unchecked();
        gaps.retain(|check| check.is_open(&self.allowances));
        let verdict = if !losses.is_empty() {
            format!("Data is missing from {}", list_places(&losses))
        } else if !risks.is_empty() {
            format!("Action is needed for {}", list_places(&risks))
        } else if !doubts.is_empty() {
            format!("Data may be missing from {}", list_places(&doubts))
        } else if !repairs.is_empty() {
            format!("The repair of {} has not finished", list_places(&repairs))
        } else if gaps.iter().any(|check| check.no_response) {
            String::from("The result is unknown, because a check got no answer")
        } else if !gaps.is_empty() {
            String::from(
                "The result is unknown, because a check that could reveal a loss has not run",
            )
        } else if self.count(Severity::Warning) > 0 {
            String::from("The audit has only warnings")
        } else {
            String::from("The audit has found no problem")
        };
        format!("{verdict} ({}).", self.summary())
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
}

fn list_places(rows: &[&Row]) -> String {
    let places = rows.iter().map(|row| {
        let place = &row.finding.place;
        let name = place
            .stream_path()
            .or_else(|| place.node.clone())
            .or_else(|| place.account.clone());
        name.unwrap_or_else(|| String::from("the cluster"))
    });
    list_names(places.collect::<BTreeSet<_>>())
}

/// Streams with the same risk and the same figures share a line. Each loss has its own.
fn finding_lines(rows: &[Row], detail: Detail) -> Vec<String> {
    let groups = rows.chunk_by(|row, next| row.is_loss == next.is_loss);
    let lines = groups.flat_map(|group| {
        let foldable = group
            .iter()
            .filter(|row| detail == Detail::Brief && !row.is_loss);
        let paths: BTreeSet<_> = foldable
            .filter_map(|row| row.finding.place.stream_path())
            .collect();
        let paths: Vec<_> = paths.iter().map(String::as_str).collect();
        fold_equal(group.iter().map(finding_line), &paths)
    });
    lines.collect()
}

/// Shortens the details of a healthy result, because a daily page of them teaches users to skip the output.
pub(super) fn abridge(unchecked: &[Unchecked], notes: Vec<String>) -> Vec<String> {
    const MAX_LINES: usize = 3;
    let mut lines = unchecked_lines(unchecked, Detail::Brief);
    lines.extend(notes);
    if lines.len() > MAX_LINES {
        let hidden = lines.split_off(MAX_LINES - 1).len();
        lines.push(format!(
            "--details prints {hidden} more lines, with all that was not checked"
        ));
    }
    lines
}

/// A brief report leaves out what no option would check.
pub(super) fn unchecked_lines(unchecked: &[Unchecked], detail: Detail) -> Vec<String> {
    let shown = unchecked
        .iter()
        .filter(|check| detail == Detail::Full || !check.is_routine);
    shown.map(unchecked_line).collect()
}

fn unchecked_line(unchecked: &Unchecked) -> String {
    let label = if unchecked.no_response {
        "no answer"
    } else {
        "not checked"
    };
    let name = unchecked.gap.map(|topic| format!(" [{}]", topic.name()));
    format!("{label}: {}{}", unchecked.what, name.unwrap_or_default())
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

fn finding_line(row: &Row) -> String {
    let finding = &row.finding;
    let path = finding.place.path();
    let subject = match &finding.place.consumer {
        _ if path.is_empty() => path,
        Some(consumer) => format!(" {path} > {consumer}"),
        None => format!(" {path}"),
    };
    let label = if row.is_allowed {
        "allowed"
    } else {
        finding.severity.name()
    };
    format!(
        "{label:8} {}{subject}: {}",
        finding.topic.name(),
        finding.text
    )
}
