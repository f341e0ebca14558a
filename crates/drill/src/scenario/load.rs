//! Loads the text of a scenario. All names, numbers and times are checked before a drill starts.

use std::path::Path;

use schemars::{Schema, schema_for};
use serde::Deserialize as _;
use toml::Spanned;
use toml::de::{DeTable, Deserializer};

use super::file::{File, LabKnowledge, Scenario, Upgraded};
use super::{mistakes, short_form};
use crate::compat::scenario::Upgrade;
use lifeboat_spec::internal::{Diagnostic, Result, SpecError};

/// The JSON schema of scenario files.
pub fn schema() -> Schema {
    let mut schema = schema_for!(File);
    short_form::add_to_schema(&mut schema);
    schema
}

/// Loads the text of a scenario file.
///
/// # Errors
/// The first error, with line and column. Its message ends with a line for each further one.
pub fn load(path: &Path, text: &str) -> Result<Scenario, Diagnostic> {
    Loader::new(path, text).load()
}

/// Loads a scenario to which steps are still added.
pub fn load_unfinished(path: &Path, text: &str) -> Result<Scenario, Diagnostic> {
    let loader = Loader {
        is_unfinished: true,
        is_generated: !path.is_file(),
        ..Loader::new(path, text)
    };
    loader.load()
}

/// Like [`load_unfinished`], for the text that a lab records. The definitions are read only if they are not known yet.
pub(super) fn reload_unfinished(
    path: &Path,
    text: &str,
    known: LabKnowledge,
) -> Result<Scenario, Diagnostic> {
    let loader = Loader {
        is_unfinished: true,
        is_generated: true,
        known,
        ..Loader::new(path, text)
    };
    loader.load()
}

struct Loader<'a> {
    path: &'a Path,
    text: &'a str,
    is_unfinished: bool,
    /// The user has never seen the text, so a list of its wrong lines would not help.
    is_generated: bool,
    known: LabKnowledge,
}

impl<'a> Loader<'a> {
    fn new(path: &'a Path, text: &'a str) -> Self {
        Self {
            path,
            text,
            is_unfinished: false,
            is_generated: false,
            known: LabKnowledge::default(),
        }
    }

    fn load(mut self) -> Result<Scenario, Diagnostic> {
        let mut upgraded = None;
        let mut file = DeTable::parse(self.text)
            .map_err(SpecError::from)
            .and_then(deserialize);
        // Every word of an earlier release is an error in a current file.
        if file.is_err()
            && let Some(upgrade) = self.upgrade()?
        {
            upgraded = Some(Upgraded {
                text: upgrade.text(),
                has_old_words: upgrade.has_old_words,
            });
            file = deserialize(upgrade.document);
        }
        match file
            .and_then(|file| file.into_scenario(self.path, &mut self.known, self.is_unfinished))
        {
            Ok(scenario) => Ok(Scenario {
                upgraded,
                ..scenario
            }),
            Err(error) => Err(self.explain(error)),
        }
    }

    fn upgrade(&self) -> Result<Option<Upgrade<'a>>, Diagnostic> {
        Upgrade::of(self.text).map_err(|newer| {
            let error = SpecError {
                span: newer.span(),
                message: newer.get_ref().to_string(),
            };
            Diagnostic::of(self.path, self.text, error)
        })
    }

    /// Reports all mistakes in place of the first error.
    fn explain(mut self, error: SpecError) -> Diagnostic {
        let mistakes = mistakes::find(self.text, &mut |remainder| {
            let file = deserialize(remainder.document.clone())?;
            let is_unfinished = self.is_unfinished || remainder.lacks_steps;
            file.into_scenario(self.path, &mut self.known, is_unfinished)
                .map(drop)
        });
        let mut mistakes = mistakes.into_iter();
        let first = Diagnostic::of(self.path, self.text, mistakes.next().unwrap_or(error));
        if self.is_generated {
            first
        } else {
            first.followed_by(self.text, mistakes)
        }
    }
}

fn deserialize(mut document: Spanned<DeTable<'_>>) -> Result<File> {
    short_form::expand_steps(document.get_mut());
    Ok(File::deserialize(Deserializer::from(document))?)
}
