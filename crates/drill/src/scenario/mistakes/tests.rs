//! The schema, the examples and the loader agree. `tests/cli/scenario_mistakes.rs` has the messages.

use serde::Deserialize as _;
use toml::de::{DeTable, Deserializer};

use super::super::shape::Shape;
use super::{FILE, File, example, form};
use crate::scenario::Catalog;

#[test]
fn no_built_in_drill_has_a_wrong_form() {
    for source in Catalog::built_in().unwrap().all() {
        let mut document = DeTable::parse(&source.text).unwrap();
        assert_eq!(
            form::check(document.get_mut(), &FILE),
            [],
            "{}",
            source.scenario.name
        );
    }
}

/// Writes a value with every field and every kind of step, from the examples.
fn with_all_fields(name: &str, shape: &Shape) -> String {
    let fields_of = |shape: &Shape| {
        Vec::from_iter(
            shape
                .fields()
                .iter()
                .map(|field| with_all_fields(&field.name, &field.shape)),
        )
    };
    if let Shape::Table(_) = shape {
        format!("{name} = {{ {} }}", fields_of(shape).join(", "))
    } else if let Shape::List(item) = shape
        && !item.fields().is_empty()
    {
        let separator = if name == "step" { " }, { " } else { ", " };
        format!("{name} = [{{ {} }}]", fields_of(item).join(separator))
    } else {
        example::assignment(name, shape)
    }
}

#[test]
fn the_example_of_every_field_can_be_read() {
    let lines = FILE
        .fields()
        .iter()
        .map(|field| with_all_fields(&field.name, &field.shape));
    let text = Vec::from_iter(lines).join("\n");
    assert!(
        text.contains(r#"kill = { node = "n1", as = "victim", wipe = true }"#),
        "{text}"
    );
    File::deserialize(Deserializer::parse(&text).unwrap()).unwrap();
}
