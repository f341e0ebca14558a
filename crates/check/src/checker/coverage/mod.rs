//! States for each stream, consumer and application what a drill has checked, and what it has not.

mod consumers;
mod part;
mod streams;

use std::collections::BTreeMap;

pub use part::Coverage;

use super::apps::AppCheck;
use super::draft::Draft;
use super::finding::Part;
use super::state::{Model, StreamCheck};
use crate::history::AppEvent;
use crate::model::TestResult;
use consumers::of_consumer;
use lifeboat_model::internal::count;
use streams::{of_stream, require_known_backup};

/// Lists all parts. If the scenario allows no gaps, each makes the result inconclusive.
pub(crate) fn check(model: &Model<'_>, report: &mut Draft) -> Vec<Coverage> {
    let mut lines = Vec::new();
    for check in model.streams() {
        if model.index.requires_evidence && model.index.must_check_except.is_none() {
            require_known_backup(check, report);
        }
        lines.push((
            Some(Part::Stream(check.stream.name.to_owned())),
            of_stream(check),
        ));
        lines.extend(
            of_consumers(check)
                .into_iter()
                .map(|(part, line)| (Some(part), line)),
        );
    }
    lines.extend(of_unused_parts(model).into_iter().map(|line| (None, line)));
    for app in AppCheck::all(model.index) {
        lines.push((Some(Part::App(app.name.to_owned())), of_app(&app)));
    }
    for (part, line) in &mut lines {
        let has_finding = |result| {
            report.findings.iter().any(|finding| {
                finding.result == result
                    && part
                        .as_ref()
                        .is_some_and(|part| finding.parts.contains(part))
            })
        };
        line.result = if has_finding(TestResult::Fail) {
            TestResult::Fail
        } else if has_finding(TestResult::Inconclusive)
            || line.checked.is_empty()
            || model.index.has_ended_early()
        {
            TestResult::Inconclusive
        } else {
            TestResult::Pass
        };
        let exceptions = model.index.must_check_except;
        if exceptions
            .is_some_and(|exceptions| !line.is_among(exceptions, &model.index.unused_accounts))
        {
            for gap in &line.unchecked {
                report
                    .drill()
                    .not_checked(&format!("{}: not checked: {gap}", line.name));
            }
        }
    }
    lines.into_iter().map(|(_, line)| line).collect()
}

/// Lists the durable consumers of a stream.
fn of_consumers(check: StreamCheck<'_>) -> Vec<(Part, Coverage)> {
    let stream = check.stream;
    let intended = stream.account.intended_consumers();
    let mut consumers =
        BTreeMap::from_iter(intended.map(|consumer| (consumer.name.as_str(), None)));
    let durable = check
        .state
        .consumers
        .values()
        .filter(|consumer| !consumer.is_ephemeral());
    consumers.extend(durable.map(|consumer| (consumer.name, Some(consumer))));
    let mut lines = Vec::new();
    for (name, consumer) in consumers {
        let line = of_consumer(check, name, consumer);
        lines.extend(line.map(|line| (Part::consumer(stream.name, name), line)));
    }
    for name in stream.account.undeclared {
        let part = Part::consumer(stream.name, name);
        let consumer = check.state.consumers.get(name.as_str());
        if consumer.is_none_or(|consumer| consumer.deleted.is_empty())
            && lines.iter().all(|(listed, _)| *listed != part)
        {
            let line = Coverage::unused(part.to_string(), stream.name);
            lines.push((part, line));
        }
    }
    lines
}

/// Lists the streams and accounts of which the drill knows at most the name.
fn of_unused_parts(model: &Model<'_>) -> Vec<Coverage> {
    let index = model.index;
    let unused = index
        .undeclared
        .iter()
        .filter(|name| model.stream(name).is_none());
    let mut lines =
        Vec::from_iter(unused.map(|name| Coverage::unused(format!("stream {name}"), name)));
    lines.extend(index.undeclared_gone.iter().copied().map(Coverage::gone));
    lines.extend(index.unlisted.iter().copied().map(Coverage::unlisted));
    lines.extend(
        index
            .unused_accounts
            .iter()
            .copied()
            .map(Coverage::unused_account),
    );
    lines
}

fn of_app(app: &AppCheck<'_>) -> Coverage {
    let (mut part, activity) = (
        Coverage::new(format!("app {}", app.name), None),
        &app.activity,
    );
    let roles = [
        (activity.publishes(), ", publishing"),
        (activity.consumes(), ", consuming"),
    ];
    let roles: String = roles
        .iter()
        .filter(|(has, _)| *has)
        .map(|(_, text)| *text)
        .collect();
    match activity.is_running || activity.is_guest() {
        true if !activity.stays_connected() => {
            part.checked = String::from("its traffic was recorded")
        }
        true => part.checked = format!("after the last step: connected{roles}"),
        false => part.unchecked.push(String::from(match activity.awaited_us {
            Some(_) => "whether it works after the last step, because it did not run",
            None => "whether it works after the last step, because the drill ended early",
        })),
    }
    let abandoned = app
        .abandoned_streams()
        .into_iter()
        .filter(|_| activity.is_running);
    part.unchecked.extend(abandoned.map(|stream| {
        format!("whether it can publish to {stream} again, because it did so until the fault and not since")
    }));
    let events = app.events.iter();
    let unplaced =
        events.filter(|(_, event)| matches!(event, AppEvent::Published(own) if own.is_unplaced));
    if let unplaced @ 1.. = unplaced.count() as u64 {
        let messages = count(unplaced, "message");
        part.unchecked.push(format!(
            "{messages} of fast batches, because only the last one of each gets a sequence"
        ));
    }
    part
}
