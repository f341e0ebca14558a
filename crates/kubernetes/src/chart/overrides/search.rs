//! Adds one override after another, and renders the chart after each.

use serde_json::{Value, json};

use super::document::{Override, Overrides};
use super::official::{Official, find_official_set};
use super::settings::find_orphans;
use crate::cause::{Cause, Part};
use crate::chart::bounds::{Bounds, Inspection};
use crate::chart::objects::Template;
use crate::chart::server::{MountedFiles, Server};
use crate::chart::source::{Chart, Values};
use crate::error::{Error, Refusal, Result};
use crate::json::{at, descendants, keys_of};

/// The most renderings in each stage of a search.
const MAX_RENDERINGS: usize = 100;

pub(in crate::chart) struct Search<'a> {
    chart: &'a Chart,
    bounds: &'a Bounds,
    overrides: Overrides,
    /// The source of the stand-in passwords.
    seed: &'a str,
    /// The chart with the overrides so far.
    inspection: Inspection,
    /// Why the chart has rejected a known override.
    obstacle: Option<Error>,
    /// The settings that refer to nothing even without overrides.
    mistakes: Vec<&'static str>,
}

impl<'a> Search<'a> {
    pub(in crate::chart) fn new(
        chart: &'a Chart,
        bounds: &'a Bounds,
        values: Values,
        inspection: Inspection,
        seed: &'a str,
    ) -> Self {
        let complete_server = inspection
            .server
            .as_ref()
            .filter(|server| server.unset_variables.is_empty());
        Self {
            chart,
            bounds,
            seed,
            mistakes: complete_server.map(find_orphans).unwrap_or_default(),
            overrides: Overrides::new(values),
            inspection,
            obstacle: None,
        }
    }

    pub(in crate::chart) fn is_official(&self) -> bool {
        find_official_set(&self.inspection.objects).is_some()
    }

    /// `causes` are the JSON pointers of the values that are known to cause refusals, outer ones first.
    pub(in crate::chart) async fn run(&mut self, causes: &[String]) {
        self.try_guesses(self.guesses(causes)).await;
        self.obstacle = self.apply_known_overrides().await.err();
    }

    async fn inspect(&self, overrides: &Overrides) -> Result<Inspection> {
        self.chart
            .inspect(&overrides.values.given, self.bounds)
            .await
    }

    async fn apply_known_overrides(&mut self) -> Result<()> {
        for _ in 0..MAX_RENDERINGS {
            let official = Official::find(&self.inspection, &self.overrides, self.seed);
            let Some(change) =
                official.and_then(|official| next_override(&official, &self.mistakes))
            else {
                break;
            };
            let overrides = self.overrides.with(change);
            self.inspection = self.inspect(&overrides).await?;
            self.overrides = overrides;
        }
        Ok(())
    }

    /// Returns the pointers of the values that could be switched off, inner ones first.
    fn guesses(&self, causes: &[String]) -> Vec<String> {
        let values = &self.overrides.values.effective;
        let is_in_list = |pointer: &str| {
            pointer
                .match_indices('/')
                .any(|(end, _)| at(values, &pointer[..end]).is_array())
        };
        let switches = descendants(values)
            .into_iter()
            .filter(|(pointer, value)| **value == true && !is_in_list(pointer));
        let mut pointers: Vec<_> = switches.map(|(pointer, _)| pointer).collect();
        match find_official_set(&self.inspection.objects) {
            Some(set) => pointers
                .retain(|pointer| !pointer.starts_with(&format!("{}/", Template::of(set).scope))),
            None => pointers.extend_from_slice(causes),
        }
        pointers.reverse();
        pointers
    }

    async fn try_guesses(&mut self, pointers: Vec<String>) {
        let values = &self.overrides.values.effective;
        let guesses: Vec<_> = pointers
            .iter()
            .flat_map(|pointer| ways_to_clear(values, pointer))
            .collect();
        for guess in guesses.into_iter().take(MAX_RENDERINGS) {
            if self.inspection.refusals.is_empty() {
                break;
            }
            let overrides = self.overrides.with(guess);
            if let Ok(inspection) = self.inspect(&overrides).await
                && is_progress(&self.inspection, &inspection)
            {
                self.inspection = inspection;
                self.overrides = overrides;
            }
        }
    }

    /// Returns the overrides if the guards accept the chart with them.
    pub(in crate::chart) fn solution(&self) -> Option<&Overrides> {
        self.inspection
            .refusals
            .is_empty()
            .then_some(&self.overrides)
    }

    pub(in crate::chart) fn advice(&self) -> String {
        match self.solution() {
            Some(overrides) if overrides.has_copies() => String::from(
                "`lifeboat drill init NEW_DIRECTORY --helm-chart CHART --values FILE...` writes the overrides for these values. List that file last.",
            ),
            Some(overrides) => match overrides.resets() {
                None => format!(
                    "The release is accepted with these overrides. Save them in a file, and list that file after your values:\n\n{}",
                    overrides.to_yaml()
                ),
                Some(resets) => format!(
                    "The release is accepted with these overrides. Helm empties a map only after a null, so save them in two files, and list both after your values:\n\n# First file\n{resets}\n\n# Second file\n{}",
                    overrides.to_yaml()
                ),
            },
            None => {
                let mut lines = vec![String::from("No override was found for:")];
                lines.extend(
                    self.inspection
                        .refusals
                        .iter()
                        .map(|refusal| self.locate(refusal)),
                );
                lines.extend(
                    self.obstacle
                        .iter()
                        .map(|error| format!("An override has failed: {error}")),
                );
                lines.push(String::from(
                    "Remove the cause in a copy of your values; Helm often passes a null on instead of removing the value. If a template of your own chart is the cause, give it a switch such as `enabled: true`.",
                ));
                lines.join("\n")
            }
        }
    }

    fn locate(&self, refusal: &Refusal) -> String {
        let mut line = format!("  {}", refusal.place);
        if let Cause::Object(index, _) = *refusal.cause {
            line = format!(
                "{line} (templates/{})",
                Template::of(&self.inspection.objects.0[index]).file
            );
        }
        line
    }
}

/// A patch fails if a later override removes its target, or moves it in a list. So whole features come before their parts.
fn next_override(official: &Official<'_>, mistakes: &[&str]) -> Option<Override> {
    let Inspection {
        objects,
        server,
        refusals,
    } = official.inspection;
    let files = MountedFiles::write(objects, official.set).ok()?;
    let of_objects = |is_due: fn(&Part) -> bool| {
        refusals.iter().find_map(|refusal| match &*refusal.cause {
            Cause::Object(index, part) if is_due(part) => {
                official.override_object(&objects.0[*index], part, &refusal.place)
            }
            Cause::Object(..) | Cause::Setting(_) | Cause::NoJetStream | Cause::Other => None,
        })
    };
    let of_settings = || {
        let server = server.as_ref()?;
        let refused = refusals.iter().find_map(|refusal| match *refusal.cause {
            Cause::Setting(feature) => official.override_setting(server, feature),
            Cause::Object(..) | Cause::NoJetStream | Cause::Other => None,
        });
        refused
            .or_else(|| official.override_listener_tls(server, &files))
            .or_else(|| official.override_unknown_setting(server))
    };
    of_objects(|part| matches!(part, Part::Kind | Part::Namespace))
        .or_else(|| official.remove_copied_secret())
        .or_else(|| official.disable_features())
        .or_else(|| official.override_include(&files))
        .or_else(of_settings)
        .or_else(|| of_objects(|part| matches!(part, Part::Reference(_))))
        .or_else(|| of_objects(|_| true))
        .or_else(|| official.override_orphans(server.as_ref()?, mistakes))
        .or_else(|| official.replace_unused_secret())
}

fn ways_to_clear(values: &Value, pointer: &str) -> Vec<Override> {
    let name = keys_of(pointer).join(".");
    let current = at(values, pointer);
    let replacements = match current {
        Value::Bool(is_on) => vec![json!(!is_on)],
        Value::String(_) if pointer.ends_with("/type") => vec![json!("ClusterIP")],
        Value::String(_) => vec![json!(""), Value::Null],
        Value::Array(_) => vec![json!([]), Value::Null],
        Value::Object(_) => vec![Value::Null, json!({})],
        Value::Null | Value::Number(_) => vec![Value::Null],
    };
    let untested = if current.is_object() || current.is_array() {
        format!("everything in {name}; to keep a part, edit a copy of your values instead")
    } else {
        format!("your value of {name}")
    };
    let to_override = |value| Override {
        pointer: pointer.to_owned(),
        value,
        untested: untested.clone(),
    };
    replacements.into_iter().map(to_override).collect()
}

/// A chart can pass a null on to the server, which reads it as a text and rejects it.
fn count_nulls(server: &Server) -> usize {
    descendants(&server.config)
        .iter()
        .filter(|(_, value)| *value == "null")
        .count()
}

/// Whether a guess has ended a refusal or removed a surplus `StatefulSet`, and has kept the servers and their volumes.
fn is_progress(before: &Inspection, after: &Inspection) -> bool {
    let sets = |inspection: &Inspection| inspection.objects.of_kind("StatefulSet").count();
    let has_ended = before.refusals.iter().any(|refusal| !after.has(refusal));
    // A feature that is switched off can take its Secret with it, and a server that is found shows its settings.
    let is_tolerable = |refusal: &Refusal| {
        before.has(refusal)
            || matches!(*refusal.cause, Cause::Object(_, Part::Reference(_)))
            || (before.server.is_none() && matches!(*refusal.cause, Cause::Setting(_)))
    };
    if find_official_set(&after.objects).is_some() && sets(after) < sets(before) {
        return true;
    }
    let keeps_servers = before.server.iter().zip(&after.server).all(|(old, new)| {
        count_nulls(new) <= count_nulls(old)
            && old.pods == new.pods
            && old.classes.len() == new.classes.len()
    });
    has_ended && keeps_servers && after.refusals.iter().all(is_tolerable)
}
