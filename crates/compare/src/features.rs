//! Finds the features that a sequence needs, and those that a team's configurations and headers show.

use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::{Value, json};

use crate::operation::{COPY, Fields, Kind, Operation, is_header};
use crate::pattern::{ingredients, name_of};
use crate::vocabulary::{Feature, VOCABULARY};

/// From this `max_bytes` on, the vocabulary uses the limit only to get small blocks.
const SMALL_BLOCKS_BYTES: usize = 60_000;
/// A stored message needs at most this much more than its payload.
const OVERHEAD_BYTES: usize = 200;

/// The names of features.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Features(BTreeSet<&'static str>);

impl Feature {
    pub fn all() -> &'static [Self] {
        &VOCABULARY.features
    }

    pub fn named(name: &str) -> Option<&'static Self> {
        let mut all = Self::all().iter();
        all.find(|feature| feature.name.eq_ignore_ascii_case(name))
    }

    /// Returns the headers that can show a feature.
    pub fn headers() -> impl Iterator<Item = &'static str> {
        let fields = VOCABULARY.fields_of(Kind::Publish);
        fields
            .filter(|field| is_header(field))
            .collect::<BTreeSet<_>>()
            .into_iter()
    }

    fn of(ingredient: &str) -> Option<&'static Self> {
        Self::all()
            .iter()
            .find(|feature| feature.is.has(ingredient))
    }
}

impl FromIterator<&'static Feature> for Features {
    fn from_iter<T: IntoIterator<Item = &'static Feature>>(features: T) -> Self {
        Self(features.into_iter().map(|feature| &*feature.name).collect())
    }
}

impl Features {
    /// Leaves out the names that no feature has.
    pub fn named<'a>(names: impl IntoIterator<Item = &'a str>) -> Self {
        names.into_iter().filter_map(Feature::named).collect()
    }

    pub fn of_stream(config: &Fields) -> Self {
        Self::of_config(Kind::CreateStream, config)
    }

    pub fn of_consumer(config: &Fields) -> Self {
        Self::of_config(Kind::CreateConsumer, config)
    }

    /// `link` is the field `mirror` of a stream.
    pub fn of_mirror(link: &Fields) -> Self {
        Self::of_config(Kind::CreateMirror, link)
    }

    /// `link` is one of the `sources` of a stream.
    pub fn of_source(link: &Fields) -> Self {
        Self::of_config(Kind::CreateSource, link)
    }

    pub fn of_header(name: &str) -> Self {
        Self::of_sequence(&[Operation::new(Kind::Publish).with(name, true)])
    }

    /// What client libraries send for any bucket or object store.
    pub fn of_buckets() -> Self {
        let all = Feature::all().iter();
        all.filter(|feature| feature.of_buckets).collect()
    }

    fn of_config(kind: Kind, config: &Fields) -> Self {
        let mut fields = config.clone();
        fields.retain(|_, value| is_set(value));
        Self::of_ingredients(&[Operation { kind, fields }])
    }

    /// A `max_bytes` that the messages don't reach only makes the blocks small, as they are in any large stream.
    pub(crate) fn of_sequence(sequence: &[Operation]) -> Self {
        let publishes = sequence
            .iter()
            .filter(|operation| operation.kind.publishes());
        let sizes = publishes.map(|publish| {
            let size = publish.number("size").unwrap_or(0) + OVERHEAD_BYTES;
            size * publish.number("count").unwrap_or(1)
        });
        let published: usize = sizes.sum();

        let mut sequence = sequence.to_vec();
        for operation in &mut sequence {
            if has_small_blocks(operation) && operation.number("max_bytes") > Some(published) {
                operation.fields.shift_remove("max_bytes");
            }
        }
        Self::of_ingredients(&sequence)
    }

    fn of_ingredients(sequence: &[Operation]) -> Self {
        let ingredients = ingredients(sequence).into_iter();
        ingredients.filter_map(|name| Feature::of(&name)).collect()
    }

    pub fn iter(&self) -> impl Iterator<Item = &'static Feature> {
        self.0.iter().filter_map(|name| Feature::named(name))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn has(&self, name: &str) -> bool {
        self.0.contains(name)
    }

    pub fn add(&mut self, other: &Self) {
        self.0.extend(&other.0);
    }

    #[must_use]
    pub fn without(&self, other: &Self) -> Self {
        Self(&self.0 - &other.0)
    }

    /// Removes the operations and fields of all other features.
    pub(crate) fn restrict(&self, sequence: &mut Vec<Operation>) {
        let allows = |ingredient: &str| {
            Feature::of(ingredient).is_none_or(|feature| self.has(&feature.name))
        };
        sequence.retain(|operation| allows(&operation.kind.to_string()));
        if !sequence
            .iter()
            .any(|operation| operation.kind.creates_copy())
        {
            sequence.retain(|operation| operation.text("stream") != Some(COPY));
        }
        for operation in sequence {
            let (kind, has_small_blocks) = (operation.kind, has_small_blocks(operation));
            operation.fields.retain(|field, value| {
                allows(&name_of(kind, field, value)) || has_small_blocks && field == "max_bytes"
            });
        }
    }
}

fn has_small_blocks(operation: &Operation) -> bool {
    matches!(operation.kind, Kind::CreateStream | Kind::UpdateStream)
        && operation.number("max_bytes") >= Some(SMALL_BLOCKS_BYTES)
}

/// Servers report each field, also those that the user has left out.
pub(crate) fn is_set(value: &Value) -> bool {
    let unset = [
        json!(null),
        json!(false),
        json!(0),
        json!(-1),
        json!(""),
        json!([]),
        json!({}),
    ];
    !unset.contains(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(features: &Features) -> Vec<&str> {
        features.0.iter().copied().collect()
    }

    #[test]
    fn each_ingredient_has_a_feature_or_is_plain() {
        let version = semver::Version::new(2, 15, 1);
        let sequences = (0..3000).flat_map(|seed| crate::player::draw(version.clone(), seed));
        let mut unknown = ingredients(&sequences.collect::<Vec<_>>());
        let found: Features = unknown
            .iter()
            .filter_map(|name| Feature::of(name))
            .collect();
        unknown.retain(|name| Feature::of(name).is_none() && !VOCABULARY.plain.has(name));

        assert_eq!(unknown, BTreeSet::new());
        assert_eq!(found, Feature::all().iter().collect());
    }

    #[test]
    fn the_defaults_of_a_server_are_no_features() {
        let config = json!({
            "retention": "limits", "storage": "file", "discard": "old", "compression": "none", "max_msgs": -1, "max_age": 0,
            "max_bytes": 1_000_000, "duplicate_window": 120, "allow_direct": true, "sealed": false, "consumer_limits": {},
        });
        let features = Features::of_stream(config.as_object().unwrap());
        assert_eq!(names(&features), ["max_bytes"]);
    }

    #[test]
    fn a_limit_of_bytes_is_needed_only_if_it_evicts() {
        let sequence = |count: usize| {
            let publish = Operation::new(Kind::Publish).with("size", 33_000);
            [
                Operation::new(Kind::CreateStream).with("max_bytes", 127_000),
                publish.with("count", count),
                Operation::new(Kind::Purge).with("keep", 1),
            ]
        };
        assert_eq!(names(&Features::of_sequence(&sequence(3))), ["purge"]);
        assert_eq!(
            names(&Features::of_sequence(&sequence(4))),
            ["max_bytes", "purge"]
        );
    }

    #[test]
    fn a_restricted_sequence_has_only_the_given_features() {
        let own = Features::named(["purge", "nak", "max_bytes"]);
        let mut found = Features::default();
        for seed in 0..300 {
            let mut sequence = crate::player::draw(semver::Version::new(2, 15, 1), seed);
            own.restrict(&mut sequence);
            found.add(&Features::of_sequence(&sequence));
        }
        assert_eq!(found, own);
    }
}
