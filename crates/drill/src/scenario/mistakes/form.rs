//! Compares the keys and types of a scenario with its [`Shape`].
//!
//! Where the meaning is evident, the document is corrected too. After `[[steps]]` or `nodes = "4"`, the steps can then
//! still be checked against four nodes.

use std::borrow::Cow;
use std::ops::Range;

use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

use super::super::shape::{Field, Shape};
use super::super::short_form::expand_step;
use super::wording::{self, Place};
use lifeboat_spec::internal::SpecError;

pub(super) fn check(scenario: &mut DeTable<'_>, shape: &Shape) -> Vec<SpecError> {
    let mut check = FormCheck::default();
    check.table(scenario, 0..0, Place { name: "", shape });
    check.mistakes
}

#[derive(Default)]
struct FormCheck {
    mistakes: Vec<SpecError>,
}

impl FormCheck {
    fn report(&mut self, span: Range<usize>, message: String) {
        self.mistakes.push(SpecError { span, message });
    }

    /// `shape` differs from that of the place for the items of a list.
    fn value(&mut self, value: &mut Spanned<DeValue<'_>>, shape: &Shape, place: Place<'_>) {
        let span = value.span();
        if fitting(shape, value.get_ref()).is_none() {
            let correction = correct(value, shape);
            self.report(
                span.clone(),
                wording::wrong_value(place, value.get_ref(), correction.as_ref()),
            );
            if let Some(correction) = correction {
                *value.get_mut() = correction;
            }
        }
        let Some(shape) = fitting(shape, value.get_ref()) else {
            return;
        };
        match (shape, value.get_mut()) {
            (Shape::List(shape), DeValue::Array(items)) => {
                items
                    .iter_mut()
                    .for_each(|item| self.value(item, shape, place));
            }
            (Shape::Map(shape), DeValue::Table(entries)) => {
                for (key, value) in entries.iter_mut() {
                    self.value(
                        value,
                        shape,
                        Place {
                            name: key.get_ref(),
                            shape,
                        },
                    );
                }
            }
            (Shape::Table(_), DeValue::Table(table)) => {
                self.table(table, span, Place { shape, ..place })
            }
            (Shape::Step(_), DeValue::Table(step)) => self.step(step, span, shape),
            _ => {}
        }
    }

    fn table(&mut self, table: &mut DeTable<'_>, span: Range<usize>, place: Place<'_>) {
        let unknown = table
            .keys()
            .filter(|key| place.shape.field(key.get_ref()).is_none());
        for key in Vec::from_iter(unknown.cloned()) {
            let meant = wording::meant_field(key.get_ref(), absent_fields(table, place.shape));
            let Some(value) = table.remove(&key) else {
                continue;
            };
            self.report(
                key.span(),
                wording::unknown_field(place, key.get_ref(), value.get_ref(), meant),
            );
            if let Some(field) = meant {
                table.insert(Spanned::new(key.span(), field.name.clone().into()), value);
            }
        }
        let missing =
            Vec::from_iter(absent_fields(table, place.shape).filter(|field| field.is_required));
        if !missing.is_empty() {
            self.report(span, wording::missing_fields(place, &missing));
        }
        self.fields(table, place.shape);
    }

    fn step(&mut self, step: &mut DeTable<'_>, span: Range<usize>, shape: &Shape) {
        expand_step(step);
        let mut keys = Vec::from_iter(step.keys());
        keys.sort_by_key(|key| key.span().start);
        let Some((first, others)) = keys.split_first() else {
            return self.report(span, wording::empty_step());
        };
        let Some(action) = shape.field(first.get_ref()) else {
            let message = wording::unknown_step(first.get_ref(), step[*first].get_ref(), shape);
            return self.report(first.span(), message);
        };
        for key in others {
            self.report(key.span(), wording::second_key(action, key.get_ref()));
        }
        if others.is_empty() {
            self.fields(step, shape);
        }
    }

    fn fields(&mut self, table: &mut DeTable<'_>, shape: &Shape) {
        for (key, value) in table.iter_mut() {
            if let Some(field) = shape.field(key.get_ref()) {
                self.value(value, &field.shape, Place::of(field));
            }
        }
    }
}

fn absent_fields<'a>(table: &DeTable<'_>, shape: &'a Shape) -> impl Iterator<Item = &'a Field> {
    shape
        .fields()
        .iter()
        .filter(|field| !table.contains_key(field.name.as_str()))
}

/// Returns the shape, or the one of its alternatives, that a value has. The content of lists and tables is not examined.
fn fitting<'a>(shape: &'a Shape, value: &DeValue<'_>) -> Option<&'a Shape> {
    let fits = match shape {
        Shape::Any => true,
        Shape::Flag => value.is_bool(),
        Shape::Number => {
            let number = value.as_integer();
            number
                .is_some_and(|number| u64::from_str_radix(number.as_str(), number.radix()).is_ok())
        }
        Shape::Text(_) => value.is_str(),
        Shape::Word(words) => words.iter().any(|word| value.as_str() == Some(word)),
        Shape::List(_) => value.is_array(),
        Shape::Table(_) | Shape::Map(_) | Shape::Step(_) => value.is_table(),
        Shape::Either(shapes) => return shapes.iter().find_map(|shape| fitting(shape, value)),
    };
    fits.then_some(shape)
}

/// Returns what a value evidently means: without its quotes, or with one pair of brackets more or less.
fn correct<'a>(value: &Spanned<DeValue<'a>>, shape: &Shape) -> Option<DeValue<'a>> {
    let correction = match (shape, value.get_ref()) {
        (Shape::Flag, DeValue::String(text)) => match &*text.to_lowercase() {
            "true" | "yes" => DeValue::Boolean(true),
            "false" | "no" => DeValue::Boolean(false),
            _ => return None,
        },
        (Shape::Number, DeValue::String(Cow::Borrowed(text))) => {
            DeValue::parse(text).ok()?.into_inner()
        }
        (Shape::List(item), single) if fitting(item, single).is_some() => {
            DeValue::Array(DeArray::from_iter([value.clone()]))
        }
        (_, DeValue::Array(items)) if items.len() == 1 => items.first()?.get_ref().clone(),
        _ => return None,
    };
    fitting(shape, &correction).is_some().then_some(correction)
}
