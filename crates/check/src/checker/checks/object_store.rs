//! Checks object stores: clients must read every object as it was put.

use std::collections::BTreeMap;

use crate::checker::draft::Subject;
use crate::checker::finding::FindingKind;
use crate::checker::index::EventNumber;
use crate::checker::state::{ExpectedState, Model, Write};
use crate::history::{BucketObject, Event};
use lifeboat_model::internal::Digest;

/// Checks every read of an object store.
pub(super) fn check_reads(model: &Model<'_>, name: &str, out: &mut Subject<'_>) {
    let bucket = model.stream(name);
    let has_others = bucket.is_some_and(|one| !one.stream.acknowledged.is_empty());
    let mut put: BTreeMap<&str, (EventNumber, Digest)> = BTreeMap::new();
    let mut reads = 0;
    for (number, timed) in model.index.events.iter().enumerate() {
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
            let state = |put: EventNumber| {
                bucket.map_or(ExpectedState::Stored, |one| {
                    one.state.lives.state_at(Write::at(put), number)
                })
            };
            // The objects of applications and of the initial backup are checked as messages.
            let objects =
                (objects.iter()).filter(|one| !has_others || put.contains_key(one.name.as_str()));
            compare(&put, objects, state, out);
        }
    }
    if reads == 0 || put.is_empty() {
        out.not_checked("no object was put and read again");
    }
}

fn compare<'a>(
    put: &BTreeMap<&str, (EventNumber, Digest)>,
    objects: impl Iterator<Item = &'a BucketObject>,
    expected_state: impl Fn(EventNumber) -> ExpectedState,
    out: &mut Subject<'_>,
) {
    let read: BTreeMap<&str, &BucketObject> = objects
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
    out.fail_for(FindingKind::WrongRead, &errors, "object", |all, first| {
        let put = put.len();
        format!("a client read {all} wrongly, of {put} that were put ({first})")
    });
}
