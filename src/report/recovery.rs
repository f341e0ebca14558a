//! Formats the end of a recovery: what came back, what is gone for good, and what no source shows.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use super::layout::elapsed_text;
use super::recovery_plan::{PlanReport, describe_gone};
use super::tally::{TallyRow, tally_json, tally_text};
use super::triage::brief_triage_text;
use lifeboat_model::internal::finding::{Finding, Findings, topics};
use lifeboat_model::internal::list_names;
use lifeboat_repair::internal::Count;
use lifeboat_triage::internal::Triage;
use lifeboat_triage::internal::recovery::{Journal, StreamRecord};

/// What one run of a recovery has found and done.
#[derive(Debug, Default)]
pub(crate) struct RecoveryReport {
    /// The last one.
    pub(crate) triage: Option<Triage>,
    pub(crate) plans: Vec<PlanReport>,
    /// By the labels of their streams.
    pub(crate) counts: BTreeMap<String, Count>,
    /// What the restores lack, or could not check.
    pub(crate) findings: Findings,
}

impl RecoveryReport {
    /// Formats a recovery whose last triage has nothing left to do.
    pub(crate) fn text(&self, journal: &Journal, triage: &Triage, elapsed: Duration) -> String {
        let mut lines = Vec::from_iter(self.table());
        lines.extend(self.remarks(journal));
        // The word "healthy" must not stand above a loss.
        lines.push(brief_triage_text(triage));
        let advice = (!self.counts.is_empty())
            .then_some(" Now run `sync` on each server, and take a backup.");
        lines.push(format!(
            "The recovery took {}.{}",
            elapsed_text(elapsed),
            advice.unwrap_or_default()
        ));
        lines.join("\n")
    }

    /// What an earlier plan has brought back is among the messages that a later one keeps.
    pub(crate) fn add_count(&mut self, label: String, mut count: Count) {
        if let (Some(Count::Taken(earlier)), Count::Taken(tally)) =
            (self.counts.get(&label), &mut count)
        {
            let returned = earlier.came_back.min(tally.kept);
            tally.came_back += returned;
            tally.kept -= returned;
        }
        self.counts.insert(label, count);
    }

    pub(crate) fn table(&self) -> Option<String> {
        (!self.counts.is_empty()).then(|| tally_text(&self.rows()))
    }

    /// `error` says why the recovery is not finished.
    pub(crate) fn json(
        &self,
        journal: &Journal,
        is_recovered: bool,
        error: Option<&str>,
        elapsed: Duration,
    ) -> Value {
        json!({
            "recovered": is_recovered,
            "error": error,
            "plans": self.plans,
            "tally": tally_json(&self.rows()),
            "notes": if is_recovered { self.remarks(journal) } else { Vec::new() },
            "seconds": elapsed.as_secs(),
            "triage": self.triage,
        })
    }

    /// Returns what decides the exit code of a finished recovery.
    pub(crate) fn all_findings(&self, journal: &Journal) -> Findings {
        let lossy = journal
            .streams
            .iter()
            .filter(|(_, record)| record.gone.at_least + record.left_out > 0 || record.is_given_up);
        let mut findings = self.findings.clone();
        findings.extend(
            lossy.map(|(label, _)| Finding::new(topics::GONE_FOR_GOOD, "").of_stream(label)),
        );
        findings
    }

    fn rows(&self) -> Vec<TallyRow> {
        let counts = self.counts.iter();
        counts
            .map(|(label, count)| TallyRow::new(label.clone(), count.clone(), |_| None))
            .collect()
    }

    /// Streams with the same remark share a line.
    fn remarks(&self, journal: &Journal) -> Vec<String> {
        let mut remarks = BTreeMap::<Remark, Vec<&str>>::new();
        for (label, record) in &journal.streams {
            for remark in Remark::about(record) {
                remarks.entry(remark).or_default().push(label);
            }
        }
        for label in &journal.without_quorum {
            remarks
                .entry(Remark::OnlyOnLostServers)
                .or_default()
                .push(label);
        }
        let sentences = remarks
            .iter()
            .map(|(remark, labels)| remark.describe(&list_names(labels)));
        let findings = self
            .findings
            .iter()
            .map(|finding| format!("{finding} [{}]", finding.topic.name()));
        sentences.chain(findings).collect()
    }
}

/// What the table does not say about a stream.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Remark {
    ConsumersRestored,
    GivenUp,
    /// With the number of messages.
    Gone(String),
    /// With the most messages that can be lost.
    PossiblyGone(u64),
    Accepted,
    GapAfter(String),
    OnlyOnLostServers,
}

impl Remark {
    fn about(record: &StreamRecord) -> impl Iterator<Item = Self> {
        let gone = match (record.gone.at_least, record.gone.at_most) {
            (0, 0) => None,
            (0, most) => Some(Self::PossiblyGone(most)),
            _ => Some(Self::Gone(describe_gone(record.gone, false))),
        };
        let remarks = [
            (!record.consumers.is_empty()).then_some(Self::ConsumersRestored),
            record.is_given_up.then_some(Self::GivenUp),
            gone,
            (record.is_accepted && !record.is_given_up).then_some(Self::Accepted),
            record.unknown_since.clone().map(Self::GapAfter),
        ];
        remarks.into_iter().flatten()
    }

    fn describe(&self, streams: &str) -> String {
        match self {
            Self::ConsumersRestored => format!("Consumers restored from the backup: {streams}."),
            Self::GivenUp => format!("Lost, because no server and no backup has them: {streams}."),
            Self::Gone(messages) => format!(
                "Lost for good: {messages} of the messages that {streams} got after the backup."
            ),
            Self::PossiblyGone(most) => format!(
                "Unknown: whether {streams} has lost up to {most} of its messages after the backup."
            ),
            Self::Accepted => {
                format!("Accepted for {streams}: the remaining differences from the backups.")
            }
            Self::GapAfter(time) => format!(
                "Unknown: whatever was published to {streams} between {time} and the failure."
            ),
            Self::OnlyOnLostServers => format!(
                "Unknown: the messages of {streams} that had reached only the lost servers."
            ),
        }
    }
}
