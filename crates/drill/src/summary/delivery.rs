//! Describes in words what has become of the messages of all applications.

use crate::checker::{DeliveryMetrics, Run};
use crate::model::TestResult;

/// The findings that follow the story of a message.
const MAX_FINDINGS: usize = 3;

pub(super) fn paragraph(run: &Run) -> Option<String> {
    let delivery = run.delivery.as_ref()?;
    let answers = delivery_answers(delivery).into_iter();
    let mut lines = Vec::from_iter(answers.map(|(topic, answer)| format!("  {topic}: {answer}")));
    if let Some(story) = delivery
        .story
        .as_ref()
        .filter(|story| !story.moments.is_empty())
    {
        lines.push(String::from("  one of these messages:"));
        lines.extend(story.lines().iter().map(|line| format!("    {line}")));
    }
    Some(format!(
        "{} on {}: delivery\n{}",
        run.scenario,
        run.versions(),
        lines.join("\n")
    ))
}

/// Describes the failed test of a service. Its first line stands alone, because test runners repeat it in their summary.
pub(crate) fn service_failure(run: &Run) -> Option<String> {
    let story = run.delivery.as_ref()?.story.as_ref()?;
    let mut findings = Vec::from_iter(
        run.report
            .findings
            .iter()
            .filter(|finding| finding.result == TestResult::Fail),
    );
    let told = findings
        .iter()
        .position(|finding| finding.kind == story.kind)?;
    let mut lines = vec![findings.remove(told).text.clone()];
    lines.extend(story.lines().iter().map(|line| format!("  {line}")));
    lines.extend(
        findings
            .iter()
            .take(MAX_FINDINGS)
            .map(|finding| format!("also: {}", finding.text)),
    );
    lines.push(format!("artifacts: {}", run.artifacts.display()));
    Some(lines.join("\n"))
}

/// Returns the topics of a report with their answers.
pub fn delivery_answers(delivery: &DeliveryMetrics) -> Vec<(&'static str, String)> {
    let DeliveryMetrics {
        sent,
        never_stored,
        refused,
        stored_again,
        given_up,
        waiting,
        delivered_again,
        unknown,
        ..
    } = *delivery;
    let mut publishers = vec![format!(
        "{sent} sent, {never_stored} never stored, {stored_again} stored again by a retry"
    )];
    publishers.extend((refused > 0).then(|| format!("{refused} not accepted")));
    publishers.extend((unknown > 0).then(|| format!("{unknown} unknown")));
    let mut answers = vec![
        ("publishers", publishers.join(", ")),
        (
            "workers",
            format!(
                "{given_up} given up, {waiting} still waiting, {delivered_again} delivered again"
            ),
        ),
    ];
    if let Some((missing, repeated)) = delivery.not_processed.zip(delivery.processed_again) {
        answers.push(("work", format!("{missing} not done, {repeated} done twice")));
    } else if delivery.expected.is_some() {
        answers.push((
            "work",
            String::from("not checked, because no test reported it with `processed`"),
        ));
    } else if never_stored + stored_again + given_up + waiting > 0 {
        answers.push((
            "note",
            String::from("these counts change the result only with `delivery` in [expect]"),
        ));
    }
    answers
}
