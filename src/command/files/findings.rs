//! Turns what a backup has recorded, and what a verification has seen, into findings.

use std::collections::BTreeMap;
use std::path::Path;

use lifeboat_archive::internal::Defects;
use lifeboat_archive::internal::offline::{AccountReport, SystemReport, VerifyReport, read_notes};
use lifeboat_model::internal::finding::{Finding, Findings, Topic};

/// Returns the notes of a stream's backup, and what it lacks.
pub(super) fn of_backup(backup: &Path, stream: Option<&str>, missing: &Findings) -> Findings {
    let mut findings = read_notes(backup);
    findings.extend(missing.clone());
    match stream {
        Some(stream) => findings.of_stream(stream),
        None => findings,
    }
}

pub(super) fn of_stream_report(report: &VerifyReport) -> Findings {
    let findings = of_defects(&report.defects);
    match &report.stream {
        Some(stream) => findings.about_stream(stream),
        None => findings,
    }
}

pub(super) fn of_account_report(report: &AccountReport) -> Findings {
    let mut findings = of_defects(&report.defects);
    findings.extend(report.streams.iter().flat_map(of_stream_report));
    findings
}

pub(super) fn of_system_report(report: &SystemReport) -> Findings {
    let mut findings = of_defects(&report.defects);
    for (account, report) in &report.accounts {
        findings.extend(of_account_report(report).in_account(account));
    }
    findings
}

/// The report of a verification lists each defect, so one finding stands for all missing parts of a topic.
fn of_defects(defects: &Defects) -> Findings {
    // Damage also makes parts missing, and decides the exit code alone.
    if defects.first_damage().is_some() {
        return Findings::default();
    }
    let mut by_topic = BTreeMap::<Topic, Vec<&str>>::new();
    for defect in defects.of_missing_parts() {
        by_topic
            .entry(defect.topic())
            .or_default()
            .push(&defect.detail);
    }
    let summaries = by_topic
        .into_iter()
        .map(|(topic, texts)| match texts.len() - 1 {
            0 => Finding::new(topic, texts[0]),
            more => Finding::new(topic, format!("{} (and {more} more)", texts[0])),
        });
    summaries.collect()
}
