//! Draws subjects, filters and consumers. The tree of subjects is small, so that filters often overlap, and often match nothing.

use fastrand::Rng;
use serde_json::{Value, json};

use super::ClusterPlan;
use crate::notation::merge;
use lifeboat_check::model::intersection;

const ROOT: &str = "orders";
/// A step publishes a `*` as `a`, `b` and `c`.
const SUBJECT_TOKENS: [&str; 5] = ["a", "a", "b", "*", "*"];
/// Only the workload publishes to `z`, if it runs.
const FILTER_TOKENS: [&str; 9] = ["a", "a", "a", "b", "b", "c", "*", "*", "z"];
const MAX_CONSUMERS: usize = 6;
/// A consumer with the policy `last_per_subject` needs a filter, so an update does not remove it.
const EVERYTHING: &str = ">";

#[derive(Debug)]
struct PlannedConsumer {
    name: String,
    /// All that it ever had.
    filters: Vec<String>,
    exists: bool,
    /// The step that last created or deleted it.
    since: Option<usize>,
}

/// The consumers of a random drill, and what its stream allows.
#[derive(Debug)]
pub struct SubjectPlan {
    random: Rng,
    /// Its consumers need distinct filters, and have to deliver and acknowledge everything.
    pub is_work_queue: bool,
    pub allows_rollups: bool,
    pub are_consumers_stopped: bool,
    consumers: Vec<PlannedConsumer>,
}

impl SubjectPlan {
    pub fn new(random: Rng) -> Self {
        Self {
            random,
            is_work_queue: false,
            allows_rollups: false,
            are_consumers_stopped: false,
            consumers: Vec::new(),
        }
    }

    fn choose(&mut self, values: &[&'static str]) -> &'static str {
        self.random.choice(values).copied().unwrap_or_default()
    }

    /// Returns the root with up to three of these tokens.
    fn path(&mut self, tokens: &[&'static str]) -> String {
        let depth = self.random.choice([1, 1, 2, 2, 3]).unwrap_or(1);
        let below = (0..depth).map(|_| self.choose(tokens));
        Vec::from_iter([ROOT].into_iter().chain(below)).join(".")
    }

    pub fn subject(&mut self) -> String {
        self.path(&SUBJECT_TOKENS)
    }

    pub fn filter(&mut self) -> String {
        self.path(&FILTER_TOKENS) + self.choose(&["", "", ".>"])
    }

    /// Returns at most this number of filters, which overlap neither each other nor the `taken` ones.
    pub fn filters(&mut self, most: usize, taken: &[String]) -> Vec<String> {
        let mut filters: Vec<String> = Vec::new();
        for _ in 0..most * 4 {
            // Real filters are often neighbours in the tree.
            let filter = match filters
                .last()
                .filter(|last| !last.ends_with('>') && self.random.bool())
            {
                Some(parent) => format!("{parent}.{}", self.choose(&["a", "*", ">"])),
                None => self.filter(),
            };
            if filters.len() < most
                && filters
                    .iter()
                    .chain(taken)
                    .all(|other| intersection(other, &filter).is_none())
            {
                filters.push(filter);
            }
        }
        filters
    }

    /// Draws the filters of a consumer as a field. Returns `None` if a work queue has no room for them.
    fn filter_field(&mut self, index: usize) -> Option<Value> {
        let others = self
            .consumers
            .iter()
            .enumerate()
            .filter(|(other, _)| self.is_work_queue && *other != index);
        let taken = Vec::from_iter(others.flat_map(|(_, other)| other.filters.iter().cloned()));
        let filters = match self.random.choice([0, 1, 1, 2, 2, 3, 5])? {
            0 if !self.is_work_queue => return Some(json!({ "filter_subject": EVERYTHING })),
            most => self.filters(most.max(1), &taken),
        };
        self.consumers[index].filters.extend_from_slice(&filters);
        match &filters[..] {
            [] => None,
            [filter] => Some(json!({ "filter_subject": filter })),
            _ => Some(json!({ "filter_subjects": filters })),
        }
    }

    /// Adds one of the variants to the fields. Adding none is four times as likely as each of them.
    fn vary(&mut self, fields: &mut Value, variants: &[Value]) {
        if let Some(index) = self.random.usize(..4 + variants.len()).checked_sub(4) {
            merge(fields, variants[index].clone());
        }
    }

    /// Adds a consumer, and returns its name and its fields. `step` creates it; otherwise the stream declares it.
    pub fn add_consumer(&mut self, step: Option<usize>) -> Option<(String, Value)> {
        let index = self.consumers.len();
        let name = format!("c{}", index + 1);
        self.consumers.push(PlannedConsumer {
            name: name.clone(),
            filters: Vec::new(),
            exists: true,
            since: step,
        });
        let Some(mut fields) = self.filter_field(index).filter(|_| index < MAX_CONSUMERS) else {
            self.consumers.pop();
            return None;
        };
        if fields["filter_subject"] == EVERYTHING {
            // The server has other code for a consumer without any filter.
            fields["filter_subject"] = json!("");
        } else if !self.is_work_queue {
            self.vary(
                &mut fields,
                &[
                    json!({ "deliver_policy": "new" }),
                    json!({ "deliver_policy": "last" }),
                    json!({ "deliver_policy": "last_per_subject" }),
                    json!({ "deliver_policy": "by_start_sequence", "opt_start_seq": 20 }),
                ],
            );
            self.vary(&mut fields, &[json!({ "ack_policy": "all" })]);
        }
        let limits = [
            json!({ "max_deliver": 2 }),
            json!({ "max_ack_pending": 20 }),
        ];
        self.vary(&mut fields, &limits);
        if self.random.u8(..5) == 0 {
            fields["deliver_subject"] = json!(format!("push.{name}"));
        }
        Some((name, fields))
    }
}

impl ClusterPlan {
    /// Returns `None` unless this is a drill of subjects whose stream is available.
    pub fn require_subjects(&mut self) -> Option<&mut SubjectPlan> {
        self.require_quorum()?;
        self.subjects.as_mut()
    }

    /// Returns the index of a random consumer that exists, or that was deleted. The next step needs it in that state.
    fn pick_consumer_index(&mut self, exists: bool) -> Option<usize> {
        let plan = self.require_subjects()?;
        let indexes =
            (0..plan.consumers.len()).filter(|index| plan.consumers[*index].exists == exists);
        let index = plan.random.choice(Vec::from_iter(indexes))?;
        let since = plan.consumers[index].since;
        self.needs.extend(since);
        Some(index)
    }

    pub fn pick_consumer(&mut self) -> Option<String> {
        let index = self.pick_consumer_index(true)?;
        Some(self.require_subjects()?.consumers[index].name.clone())
    }

    /// Returns a random consumer, and its new filters as a field.
    pub fn change_filters(&mut self) -> Option<(String, Value)> {
        let index = self.pick_consumer_index(true)?;
        let plan = self.require_subjects()?;
        Some((
            plan.consumers[index].name.clone(),
            plan.filter_field(index)?,
        ))
    }

    /// Lets the next step delete a random consumer, or create a deleted one again. Returns its name.
    pub fn set_consumer_exists(&mut self, exists: bool) -> Option<String> {
        let step = self.steps.len();
        let index = self.pick_consumer_index(!exists)?;
        let consumer = &mut self.require_subjects()?.consumers[index];
        consumer.exists = exists;
        consumer.since = Some(step);
        Some(consumer.name.clone())
    }
}
