//! Takes a wrong part out of a scenario, so that the rest can be checked without errors that only follow from it.

use std::ops::Range;

use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

/// Other parts use what these fields declare. Without `regions`, for example, each step on `east-1` would seem wrong.
const DECLARATIONS: [&str; 12] = [
    "definitions",
    "kubernetes",
    "recovery_cluster",
    "cluster.nodes",
    "cluster.regions",
    "cluster.disk",
    "app.name",
    "stream.name",
    "stream.subjects",
    "stream.mirror",
    "stream.sources",
    "stream.consumers",
];

/// What was taken out.
pub(super) enum Omission {
    Field,
    Steps,
    /// Nothing: the rest can't be checked until the user has corrected this part.
    Impossible,
}

pub(super) fn omit(scenario: &mut DeTable<'_>, place: &Range<usize>) -> Omission {
    if place.is_empty() {
        return Omission::Impossible;
    }
    if let Some(DeValue::Array(steps)) = scenario.get_mut("step").map(Spanned::get_mut)
        && let Some(index) = steps.iter().position(|step| contains(step, place.start))
    {
        *steps = without_step(steps, index);
        return Omission::Steps;
    }
    match remove_field(scenario, place.start) {
        Some(path) if path == "step" => Omission::Steps,
        Some(path) if !is_declaration(&path) => Omission::Field,
        Some(_) | None => Omission::Impossible,
    }
}

/// Adds the required fields that no other part depends on, if they are missing.
pub(super) fn add_placeholders(scenario: &mut DeTable<'_>) {
    let key = |name: &'static str| Spanned::new(0..0, name.into());
    let text = |text: &'static str| Spanned::new(0..0, DeValue::String(text.into()));
    scenario.entry(key("name")).or_insert(text("drill"));
    scenario.entry(key("about")).or_insert(text("A drill."));
    let empty = Spanned::new(0..0, DeValue::Table(DeTable::new()));
    if let DeValue::Table(expect) = scenario.entry(key("expect")).or_insert(empty).get_mut() {
        expect.entry(key("lost")).or_insert(text("nothing"));
    }
}

/// Whether a field is a declaration, is part of one, or contains one.
fn is_declaration(path: &str) -> bool {
    DECLARATIONS.iter().any(|declaration| {
        let mut pairs = declaration.split('.').zip(path.split('.'));
        pairs.all(|(declared, key)| declared == key)
    })
}

/// Also leaves out the later steps that use a name which an omitted step gives, such as `victim`.
fn without_step<'a>(steps: &DeArray<'a>, wrong: usize) -> DeArray<'a> {
    let mut lost_names = Vec::new();
    let mut kept = DeArray::new();
    for (index, step) in steps.iter().enumerate() {
        let parts = parts_of(step);
        let mut texts = parts.iter().filter_map(|part| part.get_ref().as_str());
        if index == wrong || texts.any(|text| lost_names.contains(&text)) {
            lost_names.extend(parts.iter().flat_map(|part| names_given_by(part.get_ref())));
        } else {
            kept.push(step.clone());
        }
    }
    kept
}

/// `exec` names its backup with `backup`, and all other steps use `as`.
fn names_given_by<'a>(fields: &'a DeValue<'_>) -> impl Iterator<Item = &'a str> {
    ["as", "backup"]
        .into_iter()
        .filter_map(|key| fields.get(key)?.get_ref().as_str())
}

/// A value, and all values inside it.
fn parts_of<'a, 'text>(value: &'a Spanned<DeValue<'text>>) -> Vec<&'a Spanned<DeValue<'text>>> {
    let fields = value
        .get_ref()
        .as_table()
        .into_iter()
        .flat_map(DeTable::values);
    let items = value.get_ref().as_array().into_iter().flatten();
    fields
        .chain(items)
        .flat_map(parts_of)
        .chain([value])
        .collect()
}

/// The span of a table with a header covers only that header, so its keys and values count too.
fn contains(value: &Spanned<DeValue<'_>>, offset: usize) -> bool {
    parts_of(value).into_iter().any(|part| {
        let mut keys = part
            .get_ref()
            .as_table()
            .into_iter()
            .flat_map(DeTable::keys);
        part.span().contains(&offset) || keys.any(|key| key.span().contains(&offset))
    })
}

/// Removes the innermost field at a byte of the file. Returns its path, such as `stream.replicas`.
fn remove_field(table: &mut DeTable<'_>, offset: usize) -> Option<String> {
    let mut fields = table.iter_mut();
    let (key, value) =
        fields.find(|(key, value)| key.span().contains(&offset) || contains(value, offset))?;
    let name = key.get_ref().to_string();
    if let Some(inner) = remove_inside(value.get_mut(), offset) {
        return Some(format!("{name}.{inner}"));
    }
    table.remove(name.as_str());
    Some(name)
}

fn remove_inside(value: &mut DeValue<'_>, offset: usize) -> Option<String> {
    if let DeValue::Table(table) = value {
        remove_field(table, offset)
    } else if let DeValue::Array(items) = value {
        items
            .iter_mut()
            .find_map(|item| remove_inside(item.get_mut(), offset))
    } else {
        None
    }
}
