//! What a side has answered, without the parts that differ from run to run, and where two sides disagree.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::client::Request;
use crate::operation::Operation;

pub(crate) const ERROR: &str = "error";
/// The error of an operation after which a side does not respond, or that Lifeboat could not carry out.
pub(crate) const FAILED: &str = "failed";
/// The error of an operation that was not sent, because no server would respond.
pub(crate) const SKIPPED: &str = "skipped";
/// The status of a request that no stream listens to.
const NO_RESPONDERS: &str = "503";
pub(crate) const SEQUENCES: &str = "sequences";
pub(crate) const CONTENT: &str = "content";

/// The answer to one operation.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Answer {
    /// What is compared, by names such as `sequences` or `state.bytes`.
    pub facts: BTreeMap<String, Value>,
    /// Words that are not compared, such as those of an error. Releases change them freely.
    pub remark: String,
    #[serde(skip)]
    pub(crate) requests: Vec<Request>,
}

/// The most serious one comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Rank {
    Messages,
    Errors,
    Counters,
}

/// A fact on which the sides disagree.
#[derive(Debug, Clone, Serialize)]
pub struct Mismatch {
    pub rank: Rank,
    /// The operation and the fact, such as `fetch.sequences`.
    pub answer: String,
    pub values: [Value; 2],
    pub remarks: [String; 2],
    /// The index of the operation.
    #[serde(skip)]
    pub(crate) place: usize,
}

impl Answer {
    pub(crate) fn set(&mut self, fact: &str, value: impl Into<Value>) {
        self.facts.insert(fact.to_owned(), value.into());
    }

    /// Adds a value to a list.
    pub(crate) fn push(&mut self, fact: &str, value: impl Into<Value>) {
        match self.facts.get_mut(fact) {
            Some(Value::Array(values)) => values.push(value.into()),
            Some(_) | None => self.set(fact, [value.into()]),
        }
    }

    pub(crate) fn reject(&mut self, code: impl Into<Value>, remark: &str) {
        self.set(ERROR, code);
        remark.clone_into(&mut self.remark);
    }

    pub fn error(&self) -> Option<&Value> {
        self.facts.get(ERROR)
    }

    pub fn sequences(&self) -> Option<&Value> {
        self.facts.get(SEQUENCES)
    }

    /// Whether the operation names a subject or a consumer that does not exist.
    pub(crate) fn has_no_target(&self) -> bool {
        let status = self.error().and_then(Value::as_str);
        status.is_some_and(|status| status == SKIPPED || status.starts_with(NO_RESPONDERS))
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.error().is_some_and(|error| error == FAILED)
    }

    /// Whether it is the answer that the side with this index has given in a mismatch.
    pub(crate) fn equals_side(&self, mismatch: &Mismatch, index: usize) -> bool {
        let value = self.value_of(mismatch);
        // A rejected request has no messages or counters either.
        let is_rejected = value.is_null() && self.facts.contains_key(ERROR);
        value == mismatch.values[index] && !is_rejected
    }

    /// Returns what it says of the fact of a mismatch.
    fn value_of(&self, mismatch: &Mismatch) -> Value {
        let (_, fact) = mismatch.answer.split_once('.').unwrap_or_default();
        self.facts.get(fact).cloned().unwrap_or_default()
    }

    /// An error explains other sequences, and these explain everything else.
    pub fn differing_facts<'a>(&'a self, other: &'a Self) -> Vec<&'a str> {
        let differs = |fact: &&str| self.facts.get(*fact) != other.facts.get(*fact);
        if let Some(cause) = [ERROR, SEQUENCES, CONTENT].into_iter().find(differs) {
            return vec![cause];
        }
        let facts = BTreeSet::from_iter(
            self.facts
                .keys()
                .chain(other.facts.keys())
                .map(String::as_str),
        );
        facts.into_iter().filter(differs).collect()
    }
}

impl Mismatch {
    /// For the tests of reports.
    pub fn new(rank: Rank, answer: &str, values: [Value; 2]) -> Self {
        Self {
            rank,
            answer: answer.to_owned(),
            values,
            remarks: Default::default(),
            place: 0,
        }
    }

    pub(crate) fn repeats(&self, other: &Self) -> bool {
        self.place == other.place && self.answer == other.answer && self.values == other.values
    }
}

/// Returns the mismatches up to the one after which the sides have different data.
pub(crate) fn mismatches(
    sequence: &[Operation],
    left: &[Answer],
    right: &[Answer],
) -> Vec<Mismatch> {
    let mut found = Vec::new();
    for (place, (operation, (left, right))) in
        sequence.iter().zip(left.iter().zip(right)).enumerate()
    {
        for fact in left.differing_facts(right) {
            let rank = match fact {
                SEQUENCES | CONTENT => Rank::Messages,
                ERROR => Rank::Errors,
                _ => Rank::Counters,
            };
            found.push(Mismatch {
                rank,
                answer: format!("{}.{fact}", operation.kind),
                values: [left, right]
                    .map(|answer| answer.facts.get(fact).cloned().unwrap_or_default()),
                remarks: [left, right].map(|answer| answer.remark.clone()),
                place,
            });
            if rank != Rank::Counters && !operation.kind.only_reads() {
                return found;
            }
        }
    }
    found
}
