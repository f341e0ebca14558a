//! Draws random sequences. Each uses only some features, because features get in each other's way: a stream that is often
//! purged never reaches its limit.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use fastrand::Rng;
use semver::Version;
use serde_json::Value;

use crate::features::is_set;
use crate::operation::{CONSUMERS, COPY, Fields, Kind, Operation, is_header};
use crate::vocabulary::{FieldRow, VOCABULARY};

/// How much less often a rare feature is on.
const RARITY: f32 = 6.0;
/// Each sequence multiplies each weight by one of these, so that some sequences mostly consume, and others mostly delete.
const EMPHASES: [usize; 3] = [1, 1, 4];
/// The settings of users that refer to their own subjects and messages, or make answers depend on the time.
const UNUSABLE: [&str; 10] = [
    "subject_transform",
    "republish",
    "metadata",
    "max_age",
    "duplicate_window",
    "subject_delete_marker_ttl",
    "backoff",
    "inactive_threshold",
    "consumer_limits",
    "priority_groups",
];

/// The configurations of a user's stream and its consumers, which take the place of drawn ones.
#[derive(Debug, Clone)]
pub struct Template {
    pub stream: Fields,
    pub consumers: Vec<Fields>,
}

/// What all sequences of a worker have in common.
pub(crate) struct Generator {
    pub(crate) oldest: Version,
    pub(crate) interrupts: bool,
    pub(crate) templates: Arc<[Template]>,
}

struct Drawing<'a> {
    rng: Rng,
    /// Each kind, as often as its weight says.
    kinds: Vec<Kind>,
    fields: Vec<&'static FieldRow>,
    template: Option<&'a Template>,
    consumers: BTreeSet<&'static str>,
    has_copy: bool,
}

impl Generator {
    pub(crate) fn draw(&self, seed: u64) -> Vec<Operation> {
        let mut drawing = self.choose_features(Rng::with_seed(seed));
        let mut sequence = vec![drawing.create_stream()];
        for _ in 0..drawing.rng.usize(15..70) {
            sequence.extend(drawing.next());
        }

        if self.interrupts {
            let place = drawing.rng.usize(sequence.len() / 3..sequence.len()) + 1;
            sequence.insert(place, Operation::new(Kind::Interrupt));
            for _ in 0..drawing.rng.usize(0..3) {
                sequence.insert(
                    drawing.rng.usize(1..=place),
                    Operation::new(Kind::Checkpoint),
                );
            }
        }
        sequence.extend(drawing.final_reads());
        sequence
    }

    fn choose_features(&self, mut rng: Rng) -> Drawing<'_> {
        let template = rng.choice(&*self.templates);
        let share = 0.1 + rng.f32() * 0.4;
        let mut features = BTreeMap::from([(String::new(), true)]);
        let mut is_on = |feature: &String, since: Option<&Version>, share: f32| {
            let share = if VOCABULARY.rare.contains(feature) {
                share / RARITY
            } else {
                share
            };
            *features
                .entry(feature.clone())
                .or_insert_with(|| rng.f32() < share)
                && since.is_none_or(|since| *since <= self.oldest)
        };

        let mut operations = Vec::new();
        for row in &VOCABULARY.operations {
            if is_on(
                row.feature.as_ref().unwrap_or(&row.kind.to_string()),
                row.since.as_ref(),
                0.5,
            ) {
                operations.push(row);
            }
        }
        let fields = VOCABULARY.fields.iter().filter(|row| {
            is_on(
                row.feature.as_ref().unwrap_or(&row.name),
                row.since.as_ref(),
                share,
            )
        });
        let fields = fields.collect();

        let mut kinds = Vec::new();
        for row in operations {
            let emphasis = rng.choice(EMPHASES).unwrap_or(1);
            kinds.extend([row.kind].repeat(row.weight * emphasis));
        }
        Drawing {
            rng,
            kinds,
            fields,
            template,
            consumers: BTreeSet::new(),
            has_copy: false,
        }
    }
}

impl Drawing<'_> {
    fn create_stream(&mut self) -> Operation {
        match self.template {
            Some(template) => self.adopt(Kind::CreateStream, &template.stream),
            None => self.fill(Kind::CreateStream),
        }
    }

    /// Returns `None` if the drawn kind makes no sense at this point.
    fn next(&mut self) -> Option<Operation> {
        let kind = *self.rng.choice(&self.kinds)?;
        if kind == Kind::CreateConsumer
            || kind.needs_consumer() && self.consumers.is_empty() && self.rng.u8(..4) == 0
        {
            return self.create_consumer();
        }
        if kind.creates_copy() && std::mem::replace(&mut self.has_copy, true) {
            return None;
        }

        let operation = match matches!(kind, Kind::UpdateStream | Kind::UpdateConsumer) {
            true => self.change(kind)?,
            false => self.fill(kind),
        };
        if !kind.needs_consumer() {
            return Some(operation);
        }
        let consumer = *self.rng.choice(&self.consumers)?;
        if kind == Kind::DeleteConsumer {
            self.consumers.remove(consumer);
        }
        Some(operation.with("consumer", consumer))
    }

    fn create_consumer(&mut self) -> Option<Operation> {
        let name = CONSUMERS
            .into_iter()
            .find(|name| self.consumers.insert(name))?;
        let config = self
            .template
            .and_then(|template| self.rng.choice(&template.consumers));
        let operation = match config {
            Some(config) => self.adopt(Kind::CreateConsumer, config),
            // Clients also create consumers that no definition shows, such as the watchers of a bucket.
            None => self.fill(Kind::CreateConsumer),
        };
        Some(operation.with("consumer", name))
    }

    fn fill(&mut self, kind: Kind) -> Operation {
        let mut operation = Operation::new(kind);
        for row in self.rows(kind) {
            if self.rng.u8(..100) < row.chance.unwrap_or(50) {
                self.set(row, &mut operation.fields);
            }
        }

        // Servers search the text of the headers, so their order can matter.
        let fields = operation.fields.into_iter();
        let (mut headers, others): (Vec<_>, Vec<_>) =
            fields.partition(|(field, _)| is_header(field));
        self.rng.shuffle(&mut headers);
        operation.fields = others.into_iter().chain(headers).collect();
        operation
    }

    /// With a template, only the settings that it uses change.
    fn change(&mut self, kind: Kind) -> Option<Operation> {
        let mut rows = self.rows(kind);
        if let Some(template) = self.template {
            rows.retain(|row| {
                template
                    .consumers
                    .iter()
                    .chain([&template.stream])
                    .any(|config| setting(config, &row.name).is_some())
            });
        }
        let row = self.rng.choice(rows)?;
        let mut operation = Operation::new(kind);
        self.set(row, &mut operation.fields);
        Some(operation)
    }

    fn adopt(&mut self, kind: Kind, config: &Fields) -> Operation {
        let mut operation = Operation::new(kind);
        for row in VOCABULARY
            .fields
            .iter()
            .filter(|row| row.of.contains(&kind))
        {
            match setting(config, &row.name) {
                Some(_) if row.name == "deliver_subject" || !VOCABULARY.has_choices(&row.name) => {
                    self.set(row, &mut operation.fields)
                }
                Some(value) => operation = operation.with(&row.name, value.clone()),
                None => {}
            }
        }
        for row in self.rows(kind) {
            if row.overrides_templates {
                self.set(row, &mut operation.fields);
            }
        }
        operation
    }

    fn rows(&self, kind: Kind) -> Vec<&'static FieldRow> {
        self.fields
            .iter()
            .copied()
            .filter(|row| row.of.contains(&kind))
            .collect()
    }

    fn set(&mut self, row: &FieldRow, fields: &mut Fields) {
        fields.retain(|field, _| !row.without.contains(field));
        fields.extend(row.with.clone());
        fields.extend(
            self.rng
                .choice(row.values())
                .map(|value| (row.name.clone(), value.clone())),
        );
    }

    fn final_reads(&self) -> Vec<Operation> {
        let mut reads = vec![
            Operation::new(Kind::ReadAll),
            Operation::new(Kind::StreamInfo).with("subjects_filter", ">"),
        ];
        reads.extend(
            self.has_copy
                .then(|| Operation::new(Kind::ReadAll).with("stream", COPY)),
        );
        for consumer in &self.consumers {
            reads.extend(
                [Kind::ConsumerInfo, Kind::Fetch]
                    .map(|kind| Operation::new(kind).with("consumer", *consumer)),
            );
        }
        reads
    }
}

/// Returns a field of a user's configuration, if it is set and usable.
fn setting<'a>(config: &'a Fields, field: &str) -> Option<&'a Value> {
    config
        .get(field)
        .filter(|value| is_set(value) && !UNUSABLE.contains(&field))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn operations(oldest: Version, templates: Vec<Template>) -> Vec<Operation> {
        let generator = Generator {
            oldest,
            interrupts: false,
            templates: templates.into(),
        };
        assert_eq!(generator.draw(1), generator.draw(1));
        (0..2000).flat_map(|seed| generator.draw(seed)).collect()
    }

    #[test]
    fn a_field_is_drawn_if_both_sides_know_it() {
        for oldest in [Version::new(2, 10, 26), Version::new(2, 15, 1)] {
            let operations = operations(oldest.clone(), Vec::new());
            for row in VOCABULARY
                .fields
                .iter()
                .filter(|row| oldest.minor > 10 || row.since.is_some())
            {
                let is_drawn = operations.iter().any(|operation| {
                    let value = operation.fields.get(&row.name);
                    row.of.contains(&operation.kind)
                        && value.is_some_and(|value| row.values().contains(value))
                });
                assert_eq!(is_drawn, oldest.minor > 10, "{} on {oldest}", row.name);
            }
        }
    }

    #[test]
    fn a_template_supplies_the_settings_but_not_the_subjects() {
        let fields = |value| serde_json::from_value(value).unwrap();
        let template = Template {
            stream: fields(
                json!({ "name": "ORDERS", "subjects": ["orders.>"], "max_msgs": 77, "max_bytes": -1 }),
            ),
            consumers: vec![fields(json!({ "filter_subject": "orders.eu" }))],
        };
        for operation in operations(Version::new(2, 15, 1), vec![template]) {
            let text = operation.to_string();
            assert!(!text.contains("orders"), "{text}");
            assert_eq!(
                operation.kind == Kind::CreateStream,
                text.starts_with("create_stream max_msgs=77")
            );
        }
    }
}
