//! Keeps known differences out of new sequences. After a difference, the sides have other data, so a frequent one would hide
//! all that follow it.
//!
//! The ingredients of a sequence have names such as `purge`, `purge.keep` and `create_stream.retention=interest`.

use std::collections::BTreeSet;

use fastrand::Rng;
use serde::Deserialize;
use serde_json::Value;

use crate::answer::{Mismatch, Rank};
use crate::names::Names;
use crate::operation::{Kind, Operation};
use crate::vocabulary::VOCABULARY;

/// Nearly every sequence has these, so they tell no differences apart.
const COMMON: &str =
    "create_stream publish interrupt read_all* *.subject *.count *.consumer fetch.batch ack.skip";

const EXAMPLES_OF_A_COUNTER: usize = 3;

/// Both fields have names with wildcards, separated by spaces.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Pattern {
    /// A sequence fits if it has an ingredient from each entry.
    needs: Vec<Names>,
    /// If this is set, such a sequence runs, and these answers are ignored. Otherwise, it loses an ingredient.
    ignores: Option<Names>,
}

pub(crate) type Ingredients = BTreeSet<String>;

impl Pattern {
    /// Returns the pattern of a shrunk sequence.
    pub(crate) fn of(sequence: &[Operation], mismatch: &Mismatch) -> Self {
        let common = Names::from(COMMON.to_owned());
        let all = ingredients(sequence);
        let needs = Vec::from_iter(
            all.iter()
                .filter(|name| !common.has(name))
                .map(|name| Names::only(name)),
        );

        let is_harmless = mismatch.rank == Rank::Counters || needs.is_empty();
        Self {
            ignores: is_harmless.then(|| Names::only(&mismatch.answer)),
            needs,
        }
    }

    /// Returns what a search avoids once it has this many differences in the answer. A counter that is calculated in a
    /// new way differs in many combinations, and shrinking them all would leave no time for messages.
    pub(crate) fn after(examples: usize, sequence: &[Operation], mismatch: &Mismatch) -> Self {
        let mut pattern = Self::of(sequence, mismatch);
        if mismatch.rank == Rank::Counters && examples >= EXAMPLES_OF_A_COUNTER {
            pattern.needs.clear();
        }
        pattern
    }

    pub(crate) fn fits(&self, ingredients: &Ingredients) -> bool {
        self.needs
            .iter()
            .all(|names| ingredients.iter().any(|ingredient| names.has(ingredient)))
    }

    pub(crate) fn ignores(&self, ingredients: &Ingredients, mismatch: &Mismatch) -> bool {
        self.ignores.is_some() && self.explains(ingredients, mismatch)
    }

    pub(crate) fn explains(&self, ingredients: &Ingredients, mismatch: &Mismatch) -> bool {
        self.ignores
            .as_ref()
            .is_none_or(|answers| answers.has(&mismatch.answer))
            && self.fits(ingredients)
    }
}

/// Removes a random need of each pattern that fits, so that each ingredient is still tried in other combinations.
pub(crate) fn avoid(patterns: &[Pattern], sequence: &mut Vec<Operation>, rng: &mut Rng) {
    let mut present = None;
    for pattern in patterns.iter().filter(|pattern| pattern.ignores.is_none()) {
        if pattern.fits(present.get_or_insert_with(|| ingredients(sequence)))
            && let Some(names) = rng.choice(&pattern.needs)
        {
            sequence.retain(|operation| !names.has(&operation.kind.to_string()));
            for operation in sequence.iter_mut() {
                operation
                    .fields
                    .retain(|field, value| !names.has(&name_of(operation.kind, field, value)));
            }
            present = None;
        }
    }
}

pub(crate) fn ingredients(sequence: &[Operation]) -> Ingredients {
    let names = sequence.iter().flat_map(|operation| {
        let fields = operation
            .fields
            .iter()
            .map(|(field, value)| name_of(operation.kind, field, value));
        fields.chain([operation.kind.to_string()])
    });
    names.collect()
}

pub(crate) fn name_of(kind: Kind, field: &str, value: &Value) -> String {
    match value.as_str().filter(|_| VOCABULARY.has_choices(field)) {
        Some(choice) => format!("{kind}.{field}={choice}"),
        None => format!("{kind}.{field}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mismatch(rank: Rank, answer: &str) -> Mismatch {
        Mismatch::new(rank, answer, Default::default())
    }

    fn sequence(kind: Kind) -> [Operation; 3] {
        [Kind::CreateStream, Kind::Publish, kind].map(Operation::new)
    }

    #[test]
    fn a_difference_explains_only_sequences_with_its_rare_ingredients() {
        let stored = mismatch(Rank::Messages, "read_all.sequences");
        let pattern = Pattern::after(10, &sequence(Kind::Purge), &stored);

        assert!(pattern.explains(&ingredients(&[Operation::new(Kind::Purge)]), &stored));
        assert!(!pattern.explains(&ingredients(&sequence(Kind::DeleteMessage)), &stored));
    }

    #[test]
    fn a_counter_is_ignored_everywhere_after_three_differences_but_hides_no_messages() {
        let bytes = mismatch(Rank::Counters, "stream_info.state.bytes");
        let after = |examples| Pattern::after(examples, &sequence(Kind::Purge), &bytes);
        let other = ingredients(&sequence(Kind::DeleteMessage));

        assert!(!after(2).explains(&other, &bytes));
        assert!(after(3).explains(&other, &bytes));
        assert!(!after(3).explains(&other, &mismatch(Rank::Messages, "read_all.sequences")));
    }

    #[test]
    fn a_sequence_loses_either_need_of_a_pattern_but_not_both() {
        let patterns =
            [
                toml::from_str(r#"needs = ["*.retention=interest", "purge delete_message"]"#)
                    .unwrap(),
            ];
        let outcomes = |retention: &str| {
            Vec::from_iter(BTreeSet::from_iter((0..20).map(|seed| {
                let mut sequence = vec![
                    Operation::new(Kind::CreateStream).with("retention", retention),
                    Operation::new(Kind::Purge),
                ];
                avoid(&patterns, &mut sequence, &mut Rng::with_seed(seed));
                Vec::from_iter(sequence.iter().map(ToString::to_string)).join("; ")
            })))
        };
        assert_eq!(
            outcomes("interest"),
            [
                r#"create_stream retention="interest""#,
                "create_stream; purge"
            ]
        );
        assert_eq!(
            outcomes("limits"),
            [r#"create_stream retention="limits"; purge"#]
        );
    }
}
