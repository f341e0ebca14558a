//! States for each stream, consumer and application what a drill has checked, and what it has not.

mod consumers;
mod part;
mod streams;

use std::collections::BTreeMap;

pub use part::Coverage;

use super::apps::AppCheck;
use super::finding::{CheckReport, FindingKind};
use super::state::Model;
use crate::history::AppEvent;
use crate::model::TestResult;
use consumers::of_consumer;
use lifeboat_archive::model::count;
use streams::of_stream;

/// Lists all parts. If the scenario allows no gaps, each makes the result inconclusive.
pub(crate) fn check(model: &Model<'_>, report: &mut CheckReport) -> Vec<Coverage> {
    let mut parts = Vec::new();
    for check in model.streams() {
        parts.push(of_stream(check));
        let intended = check.stream.account.intended_consumers();
        let mut names: BTreeMap<_, _> = intended.map(|one| (one.name.as_str(), None)).collect();
        let durable = check
            .state
            .consumers
            .values()
            .filter(|one| !one.is_ephemeral());
        names.extend(durable.map(|one| (one.name, Some(one))));
        parts.extend(
            names
                .into_iter()
                .filter_map(|(name, own)| of_consumer(check, name, own)),
        );
        let stream = check.stream.name;
        let unused = (check.stream.account.undeclared.iter())
            .filter(|name| {
                (check.state.consumers.get(name.as_str())).is_none_or(|one| one.deleted.is_empty())
            })
            .map(|name| format!("consumer {name} of {stream}"));
        let unused: Vec<_> = unused
            .filter(|name| parts.iter().all(|one| one.name != *name))
            .collect();
        parts.extend(
            unused
                .into_iter()
                .map(|name| Coverage::unused(name, stream)),
        );
    }
    let unused = model
        .index
        .undeclared
        .iter()
        .filter(|name| model.stream(name).is_none());
    parts.extend(unused.map(|name| Coverage::unused(format!("stream {name}"), name)));
    let gone = model.index.undeclared_gone.iter();
    parts.extend(gone.map(|name| Coverage::gone(name)));
    let unlisted = model.index.unlisted.iter();
    parts.extend(unlisted.map(|stream| Coverage::unlisted(*stream)));
    let accounts = model.index.unused_accounts.iter();
    parts.extend(accounts.map(|name| Coverage::unused_account(name)));
    parts.extend(AppCheck::all(model.index).map(|app| of_app(&app)));
    for part in &mut parts {
        let own = (report.findings.iter())
            .filter(|one| one.kind == FindingKind::NotRun || part.is_subject_of(one));
        let results: Vec<_> = own.map(|finding| finding.result).collect();
        let is_unproved = results.contains(&TestResult::Inconclusive) || part.checked.is_empty();
        part.result = match results.contains(&TestResult::Fail) {
            true => TestResult::Fail,
            false if is_unproved => TestResult::Inconclusive,
            false => TestResult::Pass,
        };
        if model
            .index
            .must_check_except
            .is_some_and(|except| !part.is_among(except))
        {
            for text in &part.unchecked {
                report.not_checked(format!("{}: not checked: {text}", part.name));
            }
        }
    }
    parts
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
