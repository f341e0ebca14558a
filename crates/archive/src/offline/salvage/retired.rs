//! Finds the consumers that only older sources have, and that the stream no longer had.
//!
//! Such a consumer would hold back the messages of an interest stream. In a work queue it is worse: if `worker-v2` has
//! replaced `worker-v1`, servers reject a backup that has both.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::{Map, Value};

use super::survey::Survey;
use crate::Consumer;
use lifeboat_model::internal::config::{ConsumerConfig, StreamConfig};
use lifeboat_model::internal::{SubjectPattern, filter_subjects, parse_time_ns};

/// A consumer, and the sources that have it.
pub(super) struct Candidate<'a> {
    pub(super) consumer: &'a Consumer,
    /// Indexes of the sources, of which the first is the newest.
    pub(super) holders: &'a BTreeSet<usize>,
}

/// Why a consumer is left out.
#[derive(Debug)]
pub(super) enum Retirement<'a> {
    /// This newer, intact source would have it.
    AbsentFrom(&'a Path),
    /// A work queue can't have it beside this newer consumer.
    ReplacedBy(&'a str),
    /// The stream has as many newer consumers as it allows.
    AboveLimit,
}

impl Retirement<'_> {
    pub(super) fn describe(&self, name: &str, holder: &Path) -> String {
        let reason = match self {
            Self::AbsentFrom(newer) => format!("the newer {} lacks it", newer.display()),
            Self::ReplacedBy(newer) => format!("the newer consumer {newer} takes the same jobs"),
            Self::AboveLimit => String::from("newer ones use up max_consumers"),
        };
        format!(
            "consumer {name} is from {}, and is left out, because {reason}",
            holder.display()
        )
    }
}

/// Returns the consumers to leave out, by name. `surveys` has the newest source first.
pub(super) fn find_retired<'a>(
    mut candidates: Vec<Candidate<'a>>,
    surveys: &[&'a Survey],
    stream: &Map<String, Value>,
) -> BTreeMap<&'a str, Retirement<'a>> {
    candidates.sort_by_cached_key(|candidate| Reverse(candidate.last_seen(surveys)));
    let is_work_queue = StreamConfig::of(stream).is_work_queue();
    let limit = stream.get("max_consumers").and_then(Value::as_u64);
    let limit = limit.filter(|limit| *limit > 0).unwrap_or(u64::MAX);
    let mut kept = Vec::<&Candidate<'a>>::new();
    let mut retired = BTreeMap::new();
    for candidate in &candidates {
        // Consumers that one source has together have existed together.
        let mut rivals = kept
            .iter()
            .filter(|newer| newer.holders.is_disjoint(candidate.holders));
        let is_above_limit = kept.len() as u64 >= limit && rivals.clone().next().is_some();
        let successor =
            rivals.find(|newer| is_work_queue && overlap(newer.consumer, candidate.consumer));
        let retirement = if let Some(newer) = candidate.absent_from(surveys, stream) {
            Retirement::AbsentFrom(&newer.source.path)
        } else if let Some(successor) = successor {
            Retirement::ReplacedBy(&successor.consumer.name)
        } else if is_above_limit {
            Retirement::AboveLimit
        } else {
            kept.push(candidate);
            continue;
        };
        retired.insert(candidate.consumer.name.as_str(), retirement);
    }
    retired
}

/// The latest state of its stream, and the latest time, at which a consumer is known to have existed.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct LastSeen {
    age: Option<(u64, u64)>,
    time_ns: Option<i64>,
}

impl Candidate<'_> {
    fn last_seen(&self, surveys: &[&Survey]) -> LastSeen {
        let holders = self.holders.iter().map(|number| surveys[*number]);
        let manifests = holders
            .clone()
            .filter_map(|holder| holder.source.backup.manifest.as_ref());
        let times = manifests.map(|manifest| manifest.taken_at.as_str());
        let times = times.chain(self.consumer.created.as_deref());
        LastSeen {
            age: holders.map(Survey::age).max(),
            time_ns: times.filter_map(parse_time_ns).max(),
        }
    }

    /// Returns a source that is newer than all that have the consumer, and would have it if it still existed.
    fn absent_from<'a>(
        &self,
        surveys: &[&'a Survey],
        stream: &Map<String, Value>,
    ) -> Option<&'a Survey> {
        let replicas = StreamConfig::of(stream).replicas();
        let own_replicas = ConsumerConfig::of(&self.consumer.config).stated_replicas();
        let is_on_every_disk = !self.consumer.is_in_memory()
            && own_replicas.is_none_or(|count| count >= replicas)
            // A consumer without a durable name has one replica, unless the stream is a queue.
            && (self.consumer.is_durable() || replicas == 1);
        let would_have_it = |survey: &Survey| match &survey.source.backup.manifest {
            _ if survey.is_damaged() => false,
            _ if survey.source.is_store => is_on_every_disk,
            Some(manifest) => !manifest.without_consumers && manifest.missing.is_empty(),
            // Other tools can leave out consumers without a trace.
            None => false,
        };
        let age = self.last_seen(surveys).age;
        let mut newer = surveys.iter().filter(|survey| Some(survey.age()) > age);
        newer.find(|survey| would_have_it(survey)).copied()
    }
}

/// Whether a message can match the filters of both consumers.
fn overlap(first: &Consumer, second: &Consumer) -> bool {
    let patterns = |consumer: &Consumer| {
        let filters = filter_subjects(&consumer.config).filter(|filter| !filter.is_empty());
        Vec::from_iter(filters.filter_map(|filter| filter.parse::<SubjectPattern>().ok()))
    };
    let (first, second) = (patterns(first), patterns(second));
    first.is_empty()
        || second.is_empty()
        || first
            .iter()
            .any(|own| second.iter().any(|other| own.overlaps(other)))
}
