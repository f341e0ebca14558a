//! Formats the results of `drill service`.

use std::collections::BTreeMap;

use comfy_table::{ContentArrangement, Row, Table};
use lifeboat_model::internal::count;
use serde_json::{Value, json};

use super::json::RunOutput;
use super::markdown::{code_block, escape, markdown_list, markdown_table};
use super::service_calls;
use crate::checker::MessageStory;
use lifeboat_check::model::{FindingKind, TestResult};
use lifeboat_drill::internal::model::quote_path;
use lifeboat_drill::internal::summary::{align_right, text_table};
use lifeboat_lab::internal::service::{DrillRow, Obstacle, ServiceDrill, ServiceResults, Verdict};

/// Format 2 adds `calls`.
const FORMAT: u64 = 2;
pub(crate) const COLUMNS: [&str; 5] = ["fault", "result", "sent", "never done", "done twice"];

/// The later columns of both tables have numbers.
pub(crate) const TEXT_COLUMNS: usize = 2;

/// Why a drill has not passed.
pub(crate) struct Explanation<'r> {
    pub(crate) drill: ServiceDrill,
    pub(crate) cause: String,
    pub(crate) story: Option<&'r MessageStory>,
}

pub(crate) fn verdict_text(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Pass => "pass",
        Verdict::Fail => "FAIL",
        Verdict::Inconclusive => "inconclusive",
        Verdict::Missed => "incomplete",
    }
}

pub(crate) fn describe_obstacle(obstacle: &Obstacle) -> String {
    match obstacle {
        Obstacle::FailsWithoutFault => {
            String::from("The service has to pass without a fault first")
        }
        Obstacle::NotRequested => String::from("Name them with --fault"),
        Obstacle::NoIdsInCalls => {
            String::from("No call contains the ID of its order as plain text, as with TLS")
        }
        Obstacle::NoDependency => {
            String::from("Name its database or HTTP service with --dependency")
        }
        Obstacle::NoCalls => String::from("No order has called a dependency"),
        Obstacle::NoWorker => String::from("The service acknowledges no messages of a stream"),
        Obstacle::NoPublishes => {
            String::from("Without a fault, the service waits for no stream's acknowledgement")
        }
        Obstacle::NoKillCommand => String::from(
            "SIGKILL does not reach a container; name the command that removes it with --kill",
        ),
        Obstacle::LongAckWait(wait) => format!(
            "Slow work would have to outlast an ack_wait of {wait:?}; lower it, or name the fault with --fault"
        ),
        Obstacle::TooFewNodes => String::from("That needs --nodes 3"),
        Obstacle::OneReplica(stream) => {
            format!("Stream {stream} has one replica, so it loses its messages with that disk")
        }
    }
}

pub(crate) fn answer(results: &ServiceResults) -> String {
    let drills = count(results.rows.len() as u64, "drill");
    match (results.result(), results.count(Verdict::Inconclusive)) {
        (TestResult::Pass, _) if results.is_work_unseen() => format!(
            "The service passed {}, which checked only its deliveries.",
            count(results.count(Verdict::Pass) as u64, "drill")
        ),
        (TestResult::Pass, _) => format!(
            "The service passed {}.",
            count(results.count(Verdict::Pass) as u64, "drill")
        ),
        (TestResult::Fail, _) => format!(
            "The service failed {} of {drills}.",
            results.count(Verdict::Fail)
        ),
        (TestResult::Inconclusive, 0) if results.lacks_work() => String::from(
            "Whether the service repeats its work is unknown. List the work with --work.",
        ),
        (TestResult::Inconclusive, 0) => {
            String::from("The result is unknown, because not every fault has reached the service.")
        }
        (TestResult::Inconclusive, inconclusive) => {
            format!("The result is unknown in {inconclusive} of {drills}.")
        }
    }
}

pub(crate) fn cells(results: &ServiceResults, row: &DrillRow) -> [String; 5] {
    let unknown = || String::from("?");
    let is_counted = row.delivery.orders > 0 && row.verdict() != Verdict::Inconclusive;
    [
        row.drill.name().to_owned(),
        verdict_text(row.verdict()).to_owned(),
        row.delivery.orders.to_string(),
        if is_counted && (row.never_done() > 0 || !results.is_work_unseen()) {
            row.never_done().to_string()
        } else {
            unknown()
        },
        row.done_twice()
            .filter(|_| is_counted)
            .map_or_else(unknown, |count| count.to_string()),
    ]
}

/// An exit explains what the service then did not do. A lost order matters more, because a supervisor would not bring it back.
pub(crate) fn explain(row: &DrillRow) -> Option<Explanation<'_>> {
    let first = row
        .objections()
        .next()
        .filter(|_| row.verdict() != Verdict::Missed)?;
    let story = row.delivery.story.as_ref();
    let is_exit = first.kind == FindingKind::AppExited
        && row.never_done() == row.delivery.waiting
        && story.is_none_or(|story| story.kind != FindingKind::AppExited);
    let is_for_good =
        [ServiceDrill::MalformedMessage, ServiceDrill::PoisonMessage].contains(&row.drill);
    let cause = match story {
        _ if is_exit && is_for_good => format!(
            "{}. After a restart, the message comes again, so catch that error",
            first.text
        ),
        _ if is_exit && row.drill != ServiceDrill::NoFault => format!(
            "{}. If a supervisor starts it again, pass --restart",
            first.text
        ),
        Some(story) if !is_exit => story.cause.clone(),
        Some(_) | None => first.text.clone(),
    };
    Some(Explanation {
        drill: row.drill,
        cause,
        // It would be about an order that has waited behind that message.
        story: story.filter(|_| !(is_exit && is_for_good)),
    })
}

/// What was not tried, not checked or allowed, with each reason once.
pub(crate) fn gaps(results: &ServiceResults) -> Vec<String> {
    let mut by_reason: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (drill, obstacle) in &results.untried {
        by_reason
            .entry(describe_obstacle(obstacle))
            .or_default()
            .push(drill.name());
    }
    let has_crash = results
        .rows
        .iter()
        .any(|row| row.drill == ServiceDrill::Crash);
    if has_crash && !results.has_dependencies {
        by_reason
            .entry(describe_obstacle(&Obstacle::NoDependency))
            .or_default()
            .push("a crash during the work");
    }
    let mut lines = Vec::from_iter(by_reason.iter().map(|(reason, drills)| {
        if *reason == describe_obstacle(&Obstacle::FailsWithoutFault) {
            format!("No fault was tried. {reason}.")
        } else {
            format!("Not tried: {}. {reason}.", drills.join(", "))
        }
    }));
    lines.splice(
        ..0,
        results
            .bypassed
            .iter()
            .map(|name| format!("{}.", describe_bypass(name))),
    );
    for row in &results.rows {
        let name = row.drill.name();
        lines.extend(
            row.delivery
                .missed_faults
                .iter()
                .take(1)
                .map(|reason| format!("Not tried in {name}: {reason}.")),
        );
        let exits = row.run.report.findings.iter().filter(|finding| {
            finding.kind == FindingKind::AppExited && finding.result == TestResult::Pass
        });
        lines.extend(exits.map(|finding| format!("In {name}: {}", finding.text)));
    }
    lines.extend(tolerated(results));
    if !results.has_work {
        lines.push(String::from("Not checked: the work itself. Without --work, a service that omits or repeats it can pass."));
    }
    lines
}

pub(crate) fn describe_bypass(dependency: &str) -> String {
    format!(
        "No order has called {dependency} through its proxy. Let the service use only the address in ${dependency}, or remove that --dependency"
    )
}

/// What the drills that have passed have allowed.
fn tolerated(results: &ServiceResults) -> Vec<String> {
    let passed = || {
        results
            .rows
            .iter()
            .filter(|row| row.verdict() == Verdict::Pass)
    };
    let names = |is_concerned: fn(&DrillRow) -> bool| {
        let concerned = passed().filter(|row| is_concerned(row));
        let names = Vec::from_iter(concerned.map(|row| row.drill.name()));
        (!names.is_empty()).then(|| names.join(", "))
    };
    let repeats = names(|row| row.done_twice() > Some(0));
    let repeats = repeats.map(|names| {
        format!("Allowed: the repeats in {names}. With --delivery exactly-once, they fail.")
    });
    let losses = names(|row| row.never_done() > 0);
    let losses = losses.map(|names| {
        format!("Allowed: the lost orders in {names}. With --delivery exactly-once, they fail.")
    });
    let overlaps =
        names(|row| row.drill == ServiceDrill::SlowJob && row.delivery.delivered_again > 0);
    let overlaps = overlaps.map(|names| {
        format!("Allowed: in {names}, an order came again while its job ran. Report long jobs as in progress to save that work.")
    });
    let mut lines: Vec<_> = [repeats, losses, overlaps].into_iter().flatten().collect();
    if passed().any(|row| row.drill == ServiceDrill::PoisonMessage) {
        lines.push(String::from(
            "Not counted: the one order of poison-message whose work always fails.",
        ));
    }
    lines
}

fn table(header: impl Into<Row>, rows: impl Iterator<Item = impl Into<Row>>) -> Table {
    let mut table = text_table();
    table
        .set_content_arrangement(ContentArrangement::Disabled)
        .set_header(header);
    table.add_rows(rows);
    let columns = table.column_count();
    align_right(&mut table, TEXT_COLUMNS..columns);
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table
}

/// The drills, and the calls that their faults have hit.
fn tables(results: &ServiceResults) -> Vec<Table> {
    let calls = results.calls();
    let mut tables = vec![table(
        COLUMNS,
        results.rows.iter().map(|row| cells(results, row)),
    )];
    if !calls.rows.is_empty() {
        tables.push(table(
            service_calls::header(&calls),
            service_calls::rows(&calls),
        ));
    }
    tables
}

pub(crate) fn text(results: &ServiceResults) -> String {
    let mut paragraphs = vec![answer(results)];
    paragraphs.extend(tables(results).iter().map(Table::trim_fmt));
    for Explanation {
        drill,
        cause,
        story,
    } in results.rows.iter().filter_map(explain)
    {
        let moments = story.map(MessageStory::lines).unwrap_or_default();
        let lines = Vec::from_iter(moments.iter().map(|line| format!("\n  {line}")));
        paragraphs.push(format!("{}: {cause}.{}", drill.name(), lines.concat()));
    }
    paragraphs.extend(Some(gaps(results).join("\n")).filter(|text| !text.is_empty()));
    let mut places = vec![format!(
        "report: {}",
        results.directory.join("report.html").display()
    )];
    if let Some(row) = results.rows.iter().find(|row| explain(row).is_some()) {
        let scenario = results.directory.join(format!("{}.toml", row.drill.name()));
        places.push(format!(
            "output of the service: {}",
            row.run.artifacts.join("commands").display()
        ));
        places.push(format!(
            "repeat it: lifeboat drill run {}",
            quote_path(&scenario)
        ));
        places.push(String::from(
            "first set LIFEBOAT_APP_COMMAND to the command of --run; the file names the variables for your other commands",
        ));
    }
    paragraphs.push(places.join("\n"));
    paragraphs.join("\n\n")
}

pub(crate) fn markdown(results: &ServiceResults) -> String {
    let mut parts = vec![format!("### Lifeboat: {}", answer(results))];
    parts.extend(tables(results).iter().map(markdown_table));
    for Explanation {
        drill,
        cause,
        story,
    } in results.rows.iter().filter_map(explain)
    {
        parts.push(format!("**{}**: {}.", drill.name(), escape(&cause)));
        let lines = story
            .map(MessageStory::lines)
            .filter(|lines| !lines.is_empty());
        parts.extend(lines.map(|lines| code_block("text", &lines.join("\n"))));
    }
    parts.extend(markdown_list(&gaps(results)));
    parts.join("\n\n") + "\n"
}

pub(crate) fn json(results: &ServiceResults) -> Value {
    let drills = results.rows.iter().map(|row| {
        json!({
            "fault": row.drill.name(),
            "result": verdict_text(row.verdict()).to_lowercase(),
            "sent": row.delivery.orders,
            "never_done": row.never_done(),
            "done_twice": row.done_twice(),
            "cause": explain(row).map(|explanation| explanation.cause),
            "run": RunOutput::new(&row.run),
        })
    });
    let untried = results.untried.iter().map(
        |(drill, obstacle)| json!({ "fault": drill.name(), "reason": describe_obstacle(obstacle) }),
    );
    json!({
        "format": FORMAT,
        "lifeboat": lifeboat_model::internal::release::version(),
        "result": results.result(),
        "work_seen": !results.is_work_unseen(),
        "drills": Vec::from_iter(drills),
        "calls": service_calls::json(&results.calls()),
        "not_tried": Vec::from_iter(untried),
        "notes": gaps(results),
        "directory": results.directory.to_string_lossy(),
    })
}
