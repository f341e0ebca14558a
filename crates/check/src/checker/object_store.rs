//! Checks object stores: clients must read every object as it was put.

use std::collections::BTreeMap;

use super::expectation::ExpectedState;
use super::finding::{CheckReport, FindingKind};
use super::index::{EventNumber, HistoryIndex, StreamIndex};
use crate::history::{BucketObject, Event, LossScope, TimedEvent};
use lifeboat_archive::model::{Digest, count};

/// Checks every read of an object store.
pub(super) fn check_reads(
    lost: LossScope,
    events: &[TimedEvent],
    index: &HistoryIndex<'_>,
    name: &str,
    report: &mut CheckReport,
) {
    let mut put: BTreeMap<&str, (EventNumber, Digest)> = BTreeMap::new();
    let mut reads = 0;
    for (number, timed) in events.iter().enumerate() {
        if let Event::ObjectPut {
            stream,
            name: object,
            content,
        } = &timed.event
        {
            if stream == name {
                put.insert(object, (number, *content));
            }
        } else if let Event::ObjectsRead { stream, objects } = &timed.event
            && stream == name
        {
            reads += 1;
            let state = |put: EventNumber| expected_state(lost, index, name, put, number);
            compare(name, &put, objects, state, report);
        }
    }
    if reads == 0 || put.is_empty() {
        report.not_checked(format!("stream {name}: no object was put and read again"));
    }
}

/// Returns the expected state of an object, by the events at which it was put and read.
fn expected_state(
    lost: LossScope,
    index: &HistoryIndex<'_>,
    stream: &str,
    put: EventNumber,
    read: EventNumber,
) -> ExpectedState {
    let lost_if = |is_lost| match is_lost {
        true => ExpectedState::Lost,
        false => ExpectedState::Stored,
    };
    match lost {
        LossScope::Nothing => ExpectedState::Stored,
        LossScope::Unsynced if index.power.may_lose((put, put), read) => ExpectedState::Any,
        LossScope::Unsynced => ExpectedState::Stored,
        LossScope::AfterCopy => {
            let rollback = index.last_rollback();
            match rollback.filter(|rollback| rollback.start < read) {
                Some(_) => index.state_after_rollback(put, put),
                None => ExpectedState::Stored,
            }
        }
        LossScope::BeforeFault => {
            let mut faults = index.faults.iter();
            lost_if(faults.any(|fault| put < fault.start_event && fault.start_event < read))
        }
        LossScope::AfterBackup => {
            let stream = index.streams.get(stream);
            let restore = stream.and_then(|stream| stream.restores.last());
            let backup = stream.and_then(StreamIndex::restored_backup);
            let Some((restore, backup)) = restore.zip(backup) else {
                return ExpectedState::Stored;
            };
            let is_later = backup.event < put && put < restore.start && restore.start < read;
            match is_later && restore.outside.is_some() {
                true => ExpectedState::Any,
                false => lost_if(is_later),
            }
        }
    }
}

fn compare(
    stream: &str,
    put: &BTreeMap<&str, (EventNumber, Digest)>,
    objects: &[BucketObject],
    expected_state: impl Fn(EventNumber) -> ExpectedState,
    report: &mut CheckReport,
) {
    let read: BTreeMap<&str, &BucketObject> = objects
        .iter()
        .map(|object| (object.name.as_str(), object))
        .collect();
    let mut errors = Vec::new();
    for (name, (event, content)) in put {
        match (read.get(name), expected_state(*event)) {
            (None, ExpectedState::Stored) => errors.push(format!("{name} is missing")),
            (None, _) => {}
            (Some(_), ExpectedState::Lost) => {
                errors.push(format!("{name} exists, but its loss is expected"));
            }
            (Some(object), _) => match &object.content {
                Ok(read) if read == content => {}
                Ok(_) => errors.push(format!("{name} has different content")),
                Err(reason) => errors.push(format!("{name} could not be read: {reason}")),
            },
        }
    }
    let unexpected = read.keys().filter(|name| !put.contains_key(*name));
    errors.extend(unexpected.map(|name| format!("{name} was never put")));
    if let Some(first) = errors.first() {
        let text = format!(
            "stream {stream}: a client read {} wrongly, of {} that were put ({first})",
            count(errors.len() as u64, "object"),
            put.len()
        );
        report.fail(FindingKind::WrongRead, text);
    }
}
