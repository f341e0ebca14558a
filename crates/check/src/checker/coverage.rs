//! States for each stream, consumer and application what a drill has checked, and what it has not.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::apps::AppCheck;
use super::finding::{CheckReport, Finding, FindingKind};
use super::state::{Consumer, Model, Reason, Repeat, StreamCheck};
use crate::history::{AppEvent, Lookup, OBSERVED};
use crate::model::{StreamSource, TestResult};
use lifeboat_archive::model::count;

const UNKNOWN_CONFIGURATION: &str =
    "its configuration, because the scenario does not declare it and no application created it";

/// What a drill has checked of a stream, a consumer or an application.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[doc(hidden)]
pub struct Coverage {
    /// Such as `stream ORDERS`, `consumer billing of ORDERS` or `app shop`.
    pub name: String,
    /// The stream that it is or belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stream: Option<String>,
    /// The result of its checks. With `pass`, the drill has proved `checked`.
    pub result: TestResult,
    /// What the checks compared. Empty if there was nothing.
    pub checked: String,
    /// The number of acknowledged messages that no replica stores, by reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub absent: BTreeMap<Reason, u64>,
    /// What was not checked, each with the reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unchecked: Vec<String>,
}

impl Coverage {
    fn new(name: String, stream: Option<&str>) -> Self {
        Self {
            name,
            stream: stream.map(str::to_owned),
            result: TestResult::Pass,
            checked: String::new(),
            absent: BTreeMap::new(),
            unchecked: Vec::new(),
        }
    }

    /// Whether a finding is about it. Their texts begin with what they concern.
    fn is_subject_of(&self, finding: &Finding) -> bool {
        let is_own = |text: &str| {
            text.strip_prefix(&self.name)
                .is_some_and(|rest| rest.starts_with([':', ' ']))
        };
        let loss = (finding.kind == FindingKind::AppLost).then(|| finding.text.split_once(": "));
        is_own(&finding.text) || loss.flatten().is_some_and(|(_, stream)| is_own(stream))
    }
}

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
    }
    let unused = model
        .index
        .undeclared
        .iter()
        .filter(|name| model.stream(name).is_none());
    parts.extend(unused.map(|name| Coverage {
        unchecked: vec![String::from(
            "everything, because the scenario does not declare it and no application uses it",
        )],
        ..Coverage::new(format!("stream {name}"), Some(name))
    }));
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
        let is_exempt = |except: &[String]| {
            part.stream
                .as_ref()
                .is_some_and(|name| except.contains(name))
        };
        if model
            .index
            .must_check_except
            .is_some_and(|except| !is_exempt(except))
        {
            for text in &part.unchecked {
                report.not_checked(format!("{}: not checked: {text}", part.name));
            }
        }
    }
    parts
}

fn of_stream(check: StreamCheck<'_>) -> Coverage {
    let stream = check.stream;
    let mut part = Coverage::new(format!("stream {}", stream.name), Some(stream.name));
    if stream.is_unread() {
        part.unchecked
            .push(String::from("its messages, because no replica was read"));
        return part;
    }
    for (_, _, reason) in check.absences() {
        *part.absent.entry(reason).or_default() += 1;
    }
    let foreign = check.state.unrecorded;
    let is_fed = check.upstreams().any(|one| one.stream.published() > 0);
    let mut facts = facts_of(check, &part.absent, is_fed.then_some(foreign));
    if facts.is_empty() && !stream.is_deleted() {
        part.unchecked
            .push(format!("its messages, because {}", why_empty(check)));
        return part;
    }
    let unnamed = stream
        .restores
        .last()
        .filter(|last| last.backup == OBSERVED);
    if unnamed
        .zip(stream.other_backup)
        .is_some_and(|(restore, other)| other < restore.start)
    {
        let text =
            "whether its newest backup was restored, because it has several and no step names one";
        part.unchecked.push(String::from(text));
    }
    let replicas = count(check.replicas.len() as u64, "replica");
    facts.push(
        match stream
            .replicas
            .values()
            .filter(|one| one.reported.is_some())
            .count()
        {
            _ if stream.is_missing => String::from("it does not exist"),
            0 => format!("{replicas} read"),
            more => format!("{replicas} read, and the counts of {more} more"),
        },
    );
    part.checked = facts.join("; ");
    let is_watched = !stream.has_object_steps && !is_fed;
    if let Some(others @ 1..) = is_watched.then(|| check.messages_of_others()) {
        let messages = count(others, "message");
        part.unchecked.push(format!(
            "the losses of other clients, because the drill saw no publish of {messages}"
        ));
    }
    if !check.is_declared() && stream.requests.is_empty() && !stream.is_deleted() {
        part.unchecked.push(String::from(UNKNOWN_CONFIGURATION));
    }
    if stream.settings.upstreams > check.stream_rules.source.upstreams().len() {
        part.unchecked.push(String::from(
            "a source, because it is no stream of the drill",
        ));
    }
    part
}

/// Describes what was compared of a stream. `foreign` is the number of its other messages, if it has copies of upstreams.
fn facts_of(
    check: StreamCheck<'_>,
    absent: &BTreeMap<Reason, u64>,
    foreign: Option<u64>,
) -> Vec<String> {
    let (stream, state) = (check.stream, check.state);
    let total = stream.acknowledged.len() as u64 + stream.thinned;
    let own = (total > 0).then(|| {
        let stored = format!("{} stored", total - absent.values().sum::<u64>());
        let absent = (absent.iter()).map(|(reason, number)| format!("{number} {}", reason.text()));
        let numbers: Vec<_> = [stored].into_iter().chain(absent).collect();
        format!(
            "{}: {}",
            count(total, "acknowledged message"),
            numbers.join(", ")
        )
    });
    let copies = foreign.map(|foreign| {
        let copies = count(state.stored.len() as u64 - foreign, "message");
        format!(
            "{copies} compared with {}",
            check.stream_rules.source.upstreams().join(", ")
        )
    });
    let objects = (stream.has_object_steps).then(|| String::from("its objects, read by a client"));
    let readers =
        (state.consumers.values()).filter(|one| one.is_ephemeral() && !one.deliveries.is_empty());
    let readers = Some(readers.count() as u64).filter(|readers| *readers > 0);
    let readers = readers
        .map(|readers| format!("the deliveries of {}", count(readers, "ephemeral consumer")));
    [own, copies, objects, readers]
        .into_iter()
        .flatten()
        .collect()
}

/// Explains why a stream has no message that the drill knows.
fn why_empty(check: StreamCheck<'_>) -> String {
    let prefix = format!("stream {}: ", check.stream.name);
    let notes = (check.index.out_of_scope.iter()).filter_map(|text| text.strip_prefix(&prefix));
    let obstacle = notes
        .filter_map(|note| note.split_once("are not checked: "))
        .next();
    match (&check.stream_rules.source, obstacle) {
        (_, Some((_, reason))) => reason.to_owned(),
        (StreamSource::Objects, _) => String::from("no step or application put an object"),
        (StreamSource::Publishers, _) => String::from("it acknowledged none in the drill"),
        (StreamSource::Sources(all), _) if all.is_empty() && !check.is_declared() => {
            String::from("it copies other streams, and the scenario does not declare it")
        }
        (StreamSource::Mirror(_) | StreamSource::Sources(_), _) => {
            String::from("its upstreams acknowledged none in the drill")
        }
    }
}

/// Returns nothing for a consumer that was deleted on purpose, or that an application only looked up.
fn of_consumer(
    check: StreamCheck<'_>,
    name: &str,
    consumer: Option<&Consumer<'_>>,
) -> Option<Coverage> {
    let (stream, account) = (check.stream, &check.stream.account);
    let intended = account.intended_consumers().find(|one| one.name == name);
    let mut part = Coverage::new(
        format!("consumer {name} of {}", stream.name),
        Some(stream.name),
    );
    let received = consumer.map_or(0, |own| own.received.len() as u64);
    let is_of_workload = consumer.is_some_and(|own| own.is_of_workload);
    let received = received + if is_of_workload { stream.thinned } else { 0 };
    let is_requested = consumer.is_some_and(|own| !own.requests.is_empty());
    let is_compared = matches!(account.consumers.get(name), Some(Lookup::Exists(_)))
        || (is_requested && consumer.is_some_and(|own| own.found.is_some()));
    let configuration = if is_compared {
        "; its configuration"
    } else {
        ""
    };
    if account.is_consumer_deleted(name) || stream.is_deleted() {
        return None;
    } else if received > 0 && (is_of_workload || !check.index.apps.has_gaps) {
        let checks = if check.index.allows_repeats {
            "skips"
        } else {
            "skips and repeats"
        };
        part.checked = format!(
            "{} delivered, checked for {checks}{configuration}",
            count(received, "message")
        );
        part.unchecked
            .extend(consumer.and_then(|own| unclear_repeats(check, own)));
    } else if intended.is_some_and(|own| own.is_idle) && is_compared {
        part.checked = format!("its backlog{configuration}");
    } else if intended.is_some() || is_of_workload || is_requested {
        part.checked = configuration.trim_start_matches("; ").to_owned();
        part.unchecked.push(String::from(
            "its position, because it delivered nothing to the workload or an application",
        ));
    } else {
        return None;
    }
    if intended.is_none()
        && !is_of_workload
        && consumer.is_some_and(|own| own.deleted.is_empty())
        && !is_compared
    {
        part.unchecked.push(String::from(match is_requested {
            true => "its configuration, because it was not found at the end",
            false => UNKNOWN_CONFIGURATION,
        }));
    }
    Some(part)
}

fn unclear_repeats(check: StreamCheck<'_>, consumer: &Consumer<'_>) -> Option<String> {
    if check.index.allows_repeats || consumer.restores.iter().all(|one| one.saved.is_none()) {
        return None;
    }
    let repeats = check.repeats(consumer).into_iter();
    let unclear = repeats.filter(|(_, cause)| *cause == Repeat::Unclear);
    let unclear = Some(unclear.count() as u64).filter(|number| *number > 0)?;
    Some(format!(
        "{} of messages that it had acknowledged before the backup, because the backup need not have \
         these acknowledgements: an older message was open, or a fault was near",
        count(unclear, "repeat")
    ))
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
    match activity.is_running {
        true => part.checked = format!("after the last step: connected{roles}"),
        false => part.unchecked.push(String::from(
            "whether it works after the last step, because it did not run",
        )),
    }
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
