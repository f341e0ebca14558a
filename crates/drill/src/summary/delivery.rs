//! Describes in words what has become of the messages of all applications.

use crate::checker::{DeliveryMetrics, Details, RunRecord};

pub(super) fn paragraph(run: &RunRecord) -> Option<String> {
    let delivery = Details::read(&run.artifacts).delivery?;
    let answers = delivery_answers(&delivery).into_iter();
    let lines = Vec::from_iter(answers.map(|(topic, answer)| format!("  {topic}: {answer}")));
    Some(format!(
        "{} on {}: delivery\n{}",
        run.scenario,
        run.versions(),
        lines.join("\n")
    ))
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
