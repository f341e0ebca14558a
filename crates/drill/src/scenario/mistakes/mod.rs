//! Finds all mistakes of a scenario that could not be loaded. Nothing here decides whether a scenario is valid.
//!
//! The loader stops at the first mistake, and describes wrong types in the words of serde. So the search has three stages:
//!
//! 1. `syntax` parses the text, and reads a value without quotes as a text.
//! 2. `form` compares the keys and types with the schema. It corrects what is evident, such as `nodes = "3"`.
//! 3. The loader checks names and values. After each error, `omission` takes the wrong part out, and the loader runs again.

mod example;
mod form;
mod omission;
mod syntax;
#[cfg(test)]
mod tests;
mod wording;

use std::sync::LazyLock;

use schemars::schema_for;
use toml::Spanned;
use toml::de::DeTable;

use super::file::File;
use super::shape::Shape;
use crate::compat::scenario::Upgrade;
use lifeboat_spec::internal::{Result, SpecError};
use omission::Omission;

/// The most parts that are taken out. Each costs a pass over the whole file.
const MAX_OMISSIONS: usize = 40;

static FILE: LazyLock<Shape> = LazyLock::new(|| Shape::of(&schema_for!(File)));

/// A scenario without the mistakes that were found so far.
pub(super) struct Remainder<'a> {
    pub(super) document: Spanned<DeTable<'a>>,
    /// If set, the absence of a step is no mistake of the user.
    pub(super) lacks_steps: bool,
}

/// Returns the mistakes in the order of the file.
pub(super) fn find(
    text: &str,
    load: &mut dyn FnMut(&Remainder<'_>) -> Result<()>,
) -> Vec<SpecError> {
    let parsed = syntax::parse(text);
    let Some(document) = parsed.document else {
        return parsed.mistakes;
    };
    let upgrade = Upgrade::of(text).ok().flatten();
    let mut document = upgrade.map_or(document, |upgrade| upgrade.document);
    let mut mistakes = form::check(document.get_mut(), &FILE);
    mistakes.extend(parsed.mistakes);
    mistakes.extend(errors_of_loader(document, load));
    mistakes.sort_by_key(|mistake| mistake.span.start);
    // `wipe = yes` lacks no quotes, so the first message about a value is enough.
    mistakes.dedup_by(|later, first| later.span == first.span && !later.span.is_empty());
    mistakes
}

fn errors_of_loader(
    document: Spanned<DeTable<'_>>,
    load: &mut dyn FnMut(&Remainder<'_>) -> Result<()>,
) -> Vec<SpecError> {
    let mut errors = Vec::new();
    let mut remainder = Remainder {
        document,
        lacks_steps: false,
    };
    for _ in 0..MAX_OMISSIONS {
        omission::add_placeholders(remainder.document.get_mut());
        // These were reported already, or follow from an omission.
        let wrong_forms = form::check(remainder.document.get_mut(), &FILE);
        let place = match wrong_forms.first() {
            Some(mistake) => mistake.span.clone(),
            None => {
                let Err(error) = load(&remainder) else { break };
                let place = error.span.clone();
                errors.push(at_action(error, remainder.document.get_ref()));
                place
            }
        };
        match omission::omit(remainder.document.get_mut(), &place) {
            Omission::Field => {}
            Omission::Steps => remainder.lacks_steps = true,
            Omission::Impossible => break,
        }
    }
    errors
}

/// Moves an error about a whole step from its header to the line with its action.
fn at_action(error: SpecError, scenario: &DeTable<'_>) -> SpecError {
    let steps = scenario
        .get("step")
        .and_then(|steps| steps.get_ref().as_array());
    let step = steps
        .into_iter()
        .flatten()
        .find(|step| step.span() == error.span);
    match step.and_then(|step| step.get_ref().as_table()?.keys().next()) {
        Some(action) => SpecError {
            span: action.span(),
            ..error
        },
        None => error,
    }
}
