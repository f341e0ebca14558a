//! The contract: compares the messages of a restored account with the states that the account had during its backup.
//!
//! The contract leaves open what did not exist throughout the backup, and which of its values anything else has.

use std::collections::{BTreeMap, BTreeSet};

use crate::case::Kind;
use crate::client::View;
use crate::message::Id;
use crate::model::Model;
use crate::violation::{Rule, Violations};

/// Checks the messages, subjects and objects of all streams.
pub(crate) fn check_streams(model: &Model, restored: &[View], violations: &mut Violations) {
    for stream in model.indexes() {
        check_origins(model, stream, &restored[stream], violations);
        check_messages(model, stream, restored, violations);
        if matches!(
            model.kind(stream),
            Kind::Limits | Kind::Bucket | Kind::Objects
        ) {
            check_subjects(model, stream, &restored[stream], violations);
        }
    }
}

/// Every restored message was published like this, is stored once, and was not removed before the backup.
pub(crate) fn check_origins(
    model: &Model,
    stream: usize,
    restored: &View,
    violations: &mut Violations,
) {
    let (name, start) = (model.name(stream), &model.states[0].views[stream]);
    let removed = &start.seen - &start.ids();
    let mut found = BTreeSet::new();
    for (sequence, (id, message)) in &restored.messages {
        let what = format!("{} at sequence {sequence} of {name}", model.describe(*id));
        let published = model.published.get(id);
        if !published.is_some_and(|published| {
            published
                .message
                .equals(message, model.kind(stream).is_derived())
        }) {
            let (headers, bytes) = (&message.headers, message.payload.len());
            violations.add(
                Rule::Altered,
                format!("{what} has {bytes} bytes and the headers {headers:?}"),
            );
        } else if !found.insert(*id) {
            violations.add(Rule::Duplicate, format!("{what} is stored twice"));
        } else if removed.contains(id) && !message.expires() {
            violations.add(
                Rule::Resurrected,
                format!("{what} was removed before the backup"),
            );
        }
    }
}

/// A message that a stream had throughout the backup has the same sequence after the restore.
fn check_messages(model: &Model, stream: usize, restored: &[View], violations: &mut Violations) {
    let downstreams = model.case.downstreams(stream);
    for (sequence, (id, message)) in &model.states[0].views[stream].messages {
        let mut states = model.states.iter();
        let has_stayed = states.all(|state| state.views[stream].messages.contains_key(sequence));
        let is_restored = restored[stream]
            .messages
            .get(sequence)
            .is_some_and(|found| found.0 == *id);
        let has_moved = model.kind(stream) == Kind::WorkQueue
            && downstreams
                .iter()
                .any(|other| restored[*other].seen.contains(id) || model.is_finished(*other, *id));
        if !has_stayed
            || is_restored
            || has_moved
            || message.expires()
            || model.is_finished(stream, *id)
        {
            continue;
        }
        let mut consumers = model
            .consumers
            .iter()
            .filter(|consumer| consumer.stream == stream);
        let is_dead_letter = consumers
            .any(|consumer| consumer.needs(*id, message) && !consumer.awaits(*id, message));
        let rule = if is_dead_letter {
            Rule::DeadLetterLost
        } else {
            Rule::MessageLost
        };
        violations.add(
            rule,
            format!(
                "{} is not at sequence {sequence} of {}",
                model.describe(*id),
                model.name(stream)
            ),
        );
    }
}

/// A subject, key or object that existed throughout the backup has one of the values that it had meanwhile.
fn check_subjects(model: &Model, stream: usize, restored: &View, violations: &mut Violations) {
    let history: Vec<_> = model
        .states
        .iter()
        .map(|state| state.views[stream].values())
        .collect();
    let (found, ids) = (restored.values(), restored.ids());
    let rule = match model.kind(stream) {
        Kind::Bucket => Rule::KeyLost,
        Kind::Objects => Rule::ObjectLost,
        Kind::Limits
        | Kind::WorkQueue
        | Kind::Interest
        | Kind::Mirror
        | Kind::Sourcing
        | Kind::SourcingQueue => Rule::SubjectLost,
    };
    for subject in history[0].keys() {
        let values = history.iter().map(|values| values.get(subject).copied());
        let Some(values) = values.collect::<Option<BTreeSet<Id>>>() else {
            continue;
        };
        if values.iter().any(|id| model.message(*id).expires()) {
            continue;
        }
        match found.get(subject) {
            Some(id) if values.contains(id) => {}
            Some(id) => violations.add(
                Rule::StaleValue,
                format!("{subject} has the value #{id}, but had {values:?}"),
            ),
            None if values.iter().any(|id| model.published[id].is_tombstone) => {}
            None => violations.add(rule, format!("{subject} has no value, but had {values:?}")),
        }
    }
    for (subject, id) in found {
        let chunks = model.published.get(&id).map(|published| &published.chunks);
        if let Some(chunk) = chunks
            .into_iter()
            .flatten()
            .find(|chunk| !ids.contains(chunk))
        {
            violations.add(
                Rule::ObjectLost,
                format!("the object #{id} on {subject} lacks its chunk #{chunk}"),
            );
        }
    }
}

/// A job that was unfinished throughout the backup is in some stream, at some stage. This includes messages that
/// moved to another stream. A stage that was acknowledged counts only if it was delivered again.
pub(crate) fn check_jobs(
    model: &Model,
    restored: &[View],
    delivered: &BTreeMap<usize, BTreeSet<Id>>,
    violations: &mut Violations,
) {
    let mut found = BTreeSet::new();
    for (stream, view) in restored.iter().enumerate() {
        let is_delivered = |id: &Id| delivered.get(&stream).is_some_and(|ids| ids.contains(id));
        let stages = view
            .seen
            .iter()
            .filter(|id| model.published.contains_key(id));
        let stages = stages.filter(|id| !model.is_finished(stream, **id) || is_delivered(id));
        found.extend(stages.map(|id| model.published[id].job));
    }
    for job in &model.states[0].jobs - &found {
        if !model.states.iter().all(|state| state.jobs.contains(&job)) {
            continue;
        }
        let stages = model
            .published
            .iter()
            .filter(|(_, published)| published.job == job);
        let stages: Vec<Id> = stages.map(|(id, _)| *id).collect();
        let has_stayed = |stream: usize| {
            let mut states = model.states.iter();
            states.all(|state| state.views[stream].ids().contains(&job))
                && !model.is_finished(stream, job)
        };
        // A restored queue copies the later rollups of its upstream, which remove the job as they would have in the original.
        let is_rolled_up = |stream: usize| {
            let mut later = restored[stream]
                .seen
                .range(job + 1..)
                .filter_map(|id| model.published.get(id));
            model.kind(stream) == Kind::SourcingQueue
                && later.any(|one| one.message.rolls_up(model.message(job)))
        };
        // `check_messages` reports a message that stayed in its stream.
        if !model
            .indexes()
            .any(|stream| has_stayed(stream) || is_rolled_up(stream))
        {
            let rule = if stages.len() > 1 {
                Rule::JobLost
            } else {
                Rule::MovedLost
            };
            violations.add(
                rule,
                format!(
                    "no stream has {} at one of its stages {stages:?}",
                    model.describe(job)
                ),
            );
        }
    }
}
