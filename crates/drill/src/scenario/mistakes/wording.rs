//! Describes wrong keys and types in the words of the manual, with what to write instead.

use lifeboat_model::internal::{did_you_mean, most_similar};
use toml::de::DeValue;

use super::super::shape::{Field, Shape};
use super::example::{assignment, inline_table, written};
use lifeboat_spec::internal::is_stream_field;

/// The words of other tools, and ours.
const SYNONYMS: [(&str, &str); 15] = [
    ("command", "exec"),
    ("count", "messages"),
    ("crash", "kill"),
    ("delay", "run"),
    ("description", "about"),
    ("duration", "for"),
    ("num_replicas", "replicas"),
    ("remove_peer", "peer_remove"),
    ("restart", "start"),
    ("script", "exec"),
    ("servers", "nodes"),
    ("shell", "exec"),
    ("sleep", "run"),
    ("timeout", "within"),
    ("wait", "run"),
];

/// Objectives that have no field, and what to use instead.
const OTHER_WAYS: [(&str, &str); 2] = [("recovery_point", RECOVERY_POINT), ("rpo", RECOVERY_POINT)];
const RECOVERY_POINT: &str = "`lost` says what a drill may lose, and `lifeboat restore test --max-age` checks the age of a backup";

fn other_way(key: &str) -> Option<&'static str> {
    OTHER_WAYS
        .iter()
        .find_map(|(name, advice)| (*name == key).then_some(*advice))
}

/// The tables that the manual writes with a header.
const HEADERS: [&str; 8] = [
    "[cluster]",
    "[kubernetes]",
    "[recovery_cluster]",
    "[[stream]]",
    "[workload]",
    "[[app]]",
    "[[step]]",
    "[expect]",
];

/// A key of a scenario, and what it takes. The name of the whole file is empty.
#[derive(Clone, Copy)]
pub(super) struct Place<'a> {
    pub(super) name: &'a str,
    pub(super) shape: &'a Shape,
}

impl<'a> Place<'a> {
    pub(super) fn of(field: &'a Field) -> Self {
        Self {
            name: &field.name,
            shape: &field.shape,
        }
    }

    fn header(self) -> Option<&'static str> {
        // Steps have texts named `stream` and `app`.
        let is_table = matches!(self.shape, Shape::Table(_) | Shape::List(_));
        let mut headers = HEADERS.into_iter();
        headers.find(|header| is_table && header.trim_matches(['[', ']']) == self.name)
    }

    fn label(self) -> String {
        match self.name {
            "" => String::from("the scenario"),
            name => format!("`{}`", self.header().unwrap_or(name)),
        }
    }

    fn example(self) -> String {
        let required = self.shape.fields().iter().find(|field| field.is_required);
        match (self.header(), required) {
            (Some(header), Some(field)) => {
                format!("`{header}` with {}", Place::of(field).example())
            }
            (Some(header), None) => format!("`{header}`"),
            (None, _) => format!("`{}`", assignment(self.name, self.shape)),
        }
    }
}

/// Returns the field that an unknown key most likely stands for.
pub(super) fn meant_field<'a>(
    key: &str,
    candidates: impl Iterator<Item = &'a Field>,
) -> Option<&'a Field> {
    let candidates = Vec::from_iter(candidates);
    let named = |name: &str| candidates.iter().copied().find(|field| field.name == name);
    let key = key.to_lowercase();
    let synonym = SYNONYMS.iter().find(|(word, _)| *word == key);
    synonym.and_then(|(_, ours)| named(ours)).or_else(|| {
        let names = Vec::from_iter(candidates.iter().map(|field| &field.name));
        // `max_consumers` of a stream is no misspelling of `consumers`.
        let is_setting = is_stream_field(&key);
        named(&key).or(most_similar(&key, &names)
            .filter(|_| !is_setting && other_way(&key).is_none())
            .and_then(named))
    })
}

pub(super) fn unknown_field(
    table: Place<'_>,
    key: &str,
    value: &DeValue<'_>,
    meant: Option<&Field>,
) -> String {
    let config = table.shape.field("config").map(|field| &field.shape);
    let is_setting = matches!(config, Some(Shape::Map(_))) && is_stream_field(key);
    let names = Vec::from_iter(table.shape.fields().iter().map(|field| field.name.as_str()));
    let advice = if let Some(field) = meant {
        format!("did you mean {}?", Place::of(field).label())
    } else if let Some(advice) = other_way(key) {
        advice.to_owned()
    } else if is_setting {
        let value = written(value).unwrap_or_else(|| String::from("…"));
        format!("write this setting as `config = {{ {key} = {value} }}`")
    } else if names.is_empty() {
        format!("write {}", table.example())
    } else {
        format!("the fields are {}", names.join(", "))
    };
    format!("unknown field `{key}` in {}; {advice}", table.label())
}

pub(super) fn missing_fields(table: Place<'_>, missing: &[&Field]) -> String {
    let list = |describe: fn(Place<'_>) -> String| {
        Vec::from_iter(missing.iter().map(|field| describe(Place::of(field)))).join(" and ")
    };
    let names = list(|field| field.label());
    let examples = list(|field| field.example());
    format!(
        "{} needs {names}; add, for example, {examples}",
        table.label()
    )
}

pub(super) fn wrong_value(
    place: Place<'_>,
    value: &DeValue<'_>,
    correction: Option<&DeValue<'_>>,
) -> String {
    let name = place.name;
    if place.header().is_some() {
        return format!(
            "`{name}` is written as a table; begin it with {}",
            place.example()
        );
    }
    // The correction of one item is not that of the whole list.
    let is_item = matches!(place.shape, Shape::List(_)) && value.is_array();
    let advice = match correction.filter(|_| !is_item).and_then(written) {
        Some(correction) => format!("write `{name} = {correction}`"),
        None => format!("for example, {}", place.example()),
    };
    let hint = value
        .as_str()
        .map(|word| did_you_mean(word, words_of(place.shape)));
    format!(
        "`{name}` takes {}; {advice}{}",
        describe(place.shape),
        hint.unwrap_or_default()
    )
}

pub(super) fn empty_step() -> String {
    String::from("this step is empty; add, for example, `kill = \"n1\"`")
}

pub(super) fn unknown_step(key: &str, value: &DeValue<'_>, steps: &Shape) -> String {
    // Other tools name the step in a value: `action = "kill"`.
    let named = value.as_str().and_then(|name| steps.field(name));
    let advice = match named.or_else(|| meant_field(key, steps.fields().iter())) {
        Some(step) => format!(
            "did you mean `{}`? For example, {}",
            step.name,
            Place::of(step).example()
        ),
        None => String::from(
            "a step looks like `kill = \"n1\"`, and `lifeboat lab --help` lists the steps",
        ),
    };
    format!("unknown step `{key}`; {advice}")
}

/// Describes a key that follows the action of a step.
pub(super) fn second_key(action: &Field, key: &str) -> String {
    let name = &action.name;
    if action.shape.field(key).is_none() {
        return format!(
            "a step has one action, and this step has `{name}`; write `[[step]]` before `{key}`, or remove the line"
        );
    }
    let fields = action.shape.fields().iter();
    let example = inline_table(fields.filter(|field| field.is_required || field.name == key));
    format!("`{key}` belongs inside the braces of `{name}`; for example, `{name} = {example}`")
}

fn describe(shape: &Shape) -> String {
    match shape {
        Shape::Any => String::from("a value"),
        Shape::Flag => String::from("`true` or `false`"),
        Shape::Number => String::from("a whole number"),
        Shape::Text(kind) if kind.starts_with(['a', 'e', 'i', 'o']) => {
            format!("an {kind} in quotes")
        }
        Shape::Text(kind) => format!("a {kind} in quotes"),
        Shape::Word(words) => format!("one of \"{}\"", words.join("\", \"")),
        Shape::List(_) => String::from("a list"),
        Shape::Table(fields) if fields.is_empty() => String::from("empty braces"),
        Shape::Table(_) | Shape::Map(_) | Shape::Step(_) => String::from("fields in braces"),
        Shape::Either(shapes) => Vec::from_iter(shapes.iter().map(describe)).join(", or "),
    }
}

/// The words that a field or its items can be.
fn words_of(shape: &Shape) -> &[String] {
    match shape {
        Shape::Word(words) => words,
        Shape::List(item) => words_of(item),
        Shape::Either(shapes) => shapes.first().map_or(&[], words_of),
        Shape::Any
        | Shape::Flag
        | Shape::Number
        | Shape::Text(_)
        | Shape::Table(_)
        | Shape::Map(_)
        | Shape::Step(_) => &[],
    }
}
