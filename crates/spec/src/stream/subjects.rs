//! Chooses the subjects of the workload, so that every subject of a stream, every filter of a consumer and every filter of a
//! copy gets messages.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::StreamSpec;
use crate::at::{At, Result};
use lifeboat_check::model::{ConsumerRules, intersection, matches};
use lifeboat_model::internal::config::StreamConfig;

pub(super) const MAX_KEYS: u64 = 100_000;
/// How many values of the wildcards are tried. A partition depends on their hash.
const ATTEMPTS: usize = 512;

pub fn subjects_of(config: &Map<String, Value>) -> impl Iterator<Item = &str> {
    StreamConfig::of(config).subjects()
}

/// Whether a pattern belongs to the servers.
pub(super) fn is_reserved(pattern: &str) -> bool {
    let prefixes = ["$JS.", "$JSC.", "$MQTT.", "$NRG.", "$SYS."];
    prefixes.iter().any(|prefix| pattern.starts_with(prefix))
}

/// Returns a subject that matches a pattern, unless only servers publish to it.
pub fn example_subject(pattern: &str) -> Option<String> {
    (!is_reserved(pattern)).then(|| with_wildcards_as(pattern, "load"))
}

/// Returns a subject that matches a pattern.
fn with_wildcards_as(pattern: &str, value: &str) -> String {
    let tokens = pattern.split('.').map(|token| match token {
        "*" | ">" => value,
        other => other,
    });
    tokens.collect::<Vec<_>>().join(".")
}

/// Returns the subject of the n-th message, if the messages take these subjects in turn.
pub fn in_turn(subjects: &[String], number: u64) -> Option<&str> {
    let index = number.checked_rem(subjects.len() as u64)?;
    Some(subjects.get(usize::try_from(index).ok()?)?)
}

#[derive(Default)]
pub(super) struct Subjects {
    /// The subject, or the prefix of the subject of each key.
    pub(super) subject: String,
    pub(super) keys: Option<u64>,
}

impl Subjects {
    pub(super) fn of(subjects: &At<Vec<String>>, keys: Option<&At<u64>>) -> Result<Self> {
        let Some(first) = subjects.first().filter(|first| !first.is_empty()) else {
            return Err(subjects.error("a stream needs a subject"));
        };
        let Some(keys) = keys else {
            return Ok(Self {
                subject: with_wildcards_as(first, "load"),
                keys: None,
            });
        };
        let Some(parent) = first.strip_suffix(['*', '>']) else {
            let message = format!("`keys` needs a subject that ends in `*` or `>`, not `{first}`");
            return Err(subjects.error(message));
        };
        Ok(Self {
            subject: format!("{}key-", with_wildcards_as(parent, "load")),
            keys: Some(keys.in_range(1..=MAX_KEYS, "keys")?),
        })
    }
}

impl StreamSpec {
    /// The subject of the n-th message.
    pub fn subject_of(&self, number: u64) -> String {
        let subjects = &self.details.subjects;
        match self.keys {
            // These keys are never written again, so that no later value can hide their loss.
            Some(_) if self.details.is_defined && number.isqrt().pow(2) == number => {
                format!("{}once-{number}", self.subject)
            }
            None => in_turn(subjects, number)
                .unwrap_or(&self.subject)
                .to_owned(),
            Some(keys) if subjects.is_empty() => format!("{}{}", self.subject, number % keys),
            Some(keys) => match in_turn(subjects, number / 2) {
                Some(subject) if number % 2 == 1 => subject.to_owned(),
                _ => format!("{}{}", self.subject, number / 2 % keys),
            },
        }
    }

    /// Returns patterns of the subjects under which it stores the messages of the workload.
    pub fn stored_patterns(&self) -> Vec<String> {
        let subjects = self.details.subjects.iter().map(String::as_str);
        let first = subjects_of(&self.config).next();
        let first = first.filter(|_| self.keys.is_some() || self.details.subjects.is_empty());
        let patterns = first
            .into_iter()
            .chain(subjects)
            .chain(self.details.subjects_of_steps.iter().map(String::as_str));
        (patterns.map(|one| self.details.routing.stored(one))).collect()
    }

    /// The filters of all consumers, each after the name of its consumer.
    fn filters(&self) -> impl Iterator<Item = (&String, &str)> {
        self.details.consumers.iter().flat_map(|(name, settings)| {
            let later = settings.later_filters.iter().map(String::as_str);
            let filters = ConsumerRules(&settings.fields).filters().chain(later);
            filters.map(move |filter| (name, filter))
        })
    }

    /// Finds a subject that the stream stores under one that matches `pattern`, and that `accepts` accepts.
    fn find_subject(&self, pattern: &str, accepts: impl Fn(&str) -> bool) -> Option<String> {
        let routing = &self.details.routing;
        let origins = routing.origins(pattern);
        let own = subjects_of(&self.config).filter(|own| !is_reserved(own));
        let patterns = own.flat_map(|own| origins.iter().filter_map(|one| intersection(own, one)));
        let mut candidates = patterns.flat_map(|pattern| {
            (0..ATTEMPTS).map(move |attempt| match attempt {
                0 => with_wildcards_as(&pattern, "load"),
                _ => with_wildcards_as(&pattern, &format!("load{attempt}")),
            })
        });
        candidates.find(|subject| {
            let stored = routing.stored(subject);
            matches(pattern, &stored) && accepts(&stored)
        })
    }
}

/// Chooses the subjects of all streams, and notes the filters that none of them matches.
pub(crate) fn choose_subjects(streams: &mut [StreamSpec]) {
    let mut reached = BTreeSet::new();
    let mut copy_indexes = BTreeMap::<String, BTreeSet<usize>>::new();
    for (index, copy) in streams.iter().enumerate() {
        for upstream in copy.source.upstreams() {
            copy_indexes
                .entry(upstream.clone())
                .or_default()
                .insert(index);
        }
    }
    for index in 0..streams.len() {
        let stream = &streams[index];
        let copies = copy_indexes.get(&stream.name).into_iter().flatten();
        let copies = copies.map(|copy| &streams[*copy]);
        let family = || copies.clone().chain([stream]);
        let has_choice = |one: &StreamSpec| {
            one.details.is_defined
                || !one.details.routing.is_identity()
                || one.filters().next().is_some()
        };
        if !stream.source.is_published() || !family().any(has_choice) {
            continue;
        }
        let max_payload = family().filter_map(|one| one.details.max_payload).min();
        let subjects = subjects_for(stream, copies, &mut reached);
        let details = &mut streams[index].details;
        (details.subjects, details.max_payload) = (subjects, max_payload);
    }
    for stream in streams
        .iter_mut()
        .filter(|one| one.details.unjudged.is_none())
    {
        let filters = stream.filters();
        let unreached = filters
            .filter(|(_, filter)| !reached.contains(&(stream.name.clone(), (*filter).to_owned())));
        let notes = unreached.map(|(name, filter)| {
            format!("no message of the workload can match the filter {filter} of consumer {name}")
        });
        let notes: Vec<_> = notes.collect();
        stream.details.is_partly_reached |= !notes.is_empty();
        stream.details.notes.extend(notes);
    }
}

/// Returns the subjects for a stream and its copies. Adds the filters that they match, each after the name of its stream.
fn subjects_for<'a>(
    stream: &StreamSpec,
    copies: impl Iterator<Item = &'a StreamSpec>,
    reached: &mut BTreeSet<(String, String)>,
) -> Vec<String> {
    // The keys cover the first subject.
    let own = subjects_of(&stream.config).skip(usize::from(stream.keys.is_some()));
    let mut subjects: Vec<_> = own.filter_map(example_subject).collect();
    for (_, filter) in stream.filters() {
        if let Some(subject) = stream.find_subject(filter, |_| true) {
            subjects.push(subject);
            reached.insert((stream.name.clone(), filter.to_owned()));
        } else if stream
            .details
            .subjects_of_steps
            .iter()
            .any(|subject| matches(filter, subject))
        {
            reached.insert((stream.name.clone(), filter.to_owned()));
        }
    }
    for copy in copies {
        let routing = &copy.details.routing;
        let all = (!routing.is_identity()).then_some(">");
        for filter in copy.filters().map(|(_, filter)| filter).chain(all) {
            let arrives = |stored: &str| {
                let copied = routing.copied(&stream.name, stored);
                copied.iter().any(|subject| matches(filter, subject))
            };
            for origin in routing.origins_in(&stream.name, filter) {
                if let Some(subject) = stream.find_subject(&origin, arrives) {
                    subjects.push(subject);
                    reached.insert((copy.name.clone(), filter.to_owned()));
                }
            }
        }
    }
    let mut known = BTreeSet::new();
    subjects.retain(|subject| known.insert(subject.clone()));
    subjects
}
