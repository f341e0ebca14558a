//! Describes in words what each application did in a drill.

use crate::checker::{AppMetrics, Run};
use crate::history::{DRIVER, SENDER};
use lifeboat_model::internal::count;
use lifeboat_spec::internal::AppSpec;

/// The most ranges of lost messages in a text. `result.json` has more.
const MAX_RANGES: usize = 3;

/// Returns a paragraph for each application of a run.
pub(super) fn paragraphs(run: &Run) -> Vec<String> {
    let has_other_losses = run.delivery.as_ref().is_some_and(|delivery| {
        delivery.never_stored + delivery.given_up + delivery.not_processed.unwrap_or(0) > 0
    });
    let paragraph = |app: &AppMetrics| {
        let mut lines = vec![format!(
            "{} on {}: app {}",
            run.scenario,
            run.versions(),
            app.name
        )];
        let mut answers = app_answers(app);
        if has_other_losses {
            let [(_, lost), ..] = &mut answers;
            lost.push_str(" that a stream had acknowledged; see `delivery` for the other messages");
        }
        lines.extend(answers.map(|(topic, answer)| format!("  {topic}: {answer}")));
        lines.join("\n")
    };
    // `delivery` counts the orders that the drill itself places.
    let apps = run
        .apps
        .iter()
        .filter(|app| ![SENDER, DRIVER].contains(&app.name.as_str()));
    apps.map(paragraph).collect()
}

/// Returns the topics of a report with their answers.
pub fn app_answers(app: &AppMetrics) -> [(&'static str, String); 4] {
    let published = format!(
        "{} acknowledged, {} rejected, {} unknown{}",
        app.acknowledged,
        app.rejected,
        app.unknown,
        resumption(app, app.published_again_seconds, app.write_outage_seconds)
    );
    let consumed = format!(
        "{} received, {} acknowledged{}",
        app.delivered,
        app.acked,
        resumption(app, app.consumed_again_seconds, app.delivery_outage_seconds)
    );
    [
        ("lost", lost(app)),
        ("connection", connection(app)),
        ("published", published),
        ("consumed", consumed),
    ]
}

fn lost(app: &AppMetrics) -> String {
    let number = match (app.is_complete, app.lost) {
        (true, 0) => return String::from("nothing"),
        (false, 0) => return String::from("unknown"),
        (true, lost) => count(lost, "message"),
        (false, lost) => format!("at least {}", count(lost, "message")),
    };
    let ranges = app.lost_ranges.iter().take(MAX_RANGES).map(|range| {
        let expected = if range.is_allowed { "" } else { "not " };
        let sequences = match (range.first_sequence, range.last_sequence) {
            (first, last) if first == last => format!("sequence {first}"),
            (first, last) => format!("sequences {first} to {last}"),
        };
        format!("{} {sequences}, {expected}expected", range.stream)
    });
    let more = (app.lost_ranges.len() > MAX_RANGES).then(|| String::from("…"));
    let ranges: Vec<_> = ranges.chain(more).collect();
    format!("{number} ({})", ranges.join("; "))
}

fn connection(app: &AppMetrics) -> String {
    let seconds = app.disconnected_seconds.unwrap_or_default();
    match app.reconnected {
        _ if app.connections == 0 => String::from("never connected"),
        // Guests come and go, so the end of a connection means nothing.
        _ if app.name == AppSpec::GUESTS => count(app.connections, "connection"),
        None => String::from("never lost"),
        Some(true) => format!("reconnected after at most {seconds:.1} s"),
        Some(false) => String::from("lost, and not reconnected"),
    }
}

fn resumption(app: &AppMetrics, again: Option<f64>, outage: Option<f64>) -> String {
    let Some(outage) = outage else {
        return String::new();
    };
    let again = match again {
        Some(seconds) => format!("; again {seconds:.1} s after the last disruption"),
        None if app.was_disrupted => String::from("; none after the last disruption"),
        None => String::new(),
    };
    format!("{again}; longest pause {outage:.1} s")
}
