//! Collects overrides, and writes them as YAML with comments.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::chart::source::Values;
use crate::chart::stamp::{Stamp, UNTESTED};
use crate::json::{at, entry, is_set, items, keys_of};

const HEADER: &str = "\
# Values for drills only. Never deploy them. They follow your own values, and switch off
# what could reach beyond the namespace of a drill, or what a drill can't use.
# `lifeboat drill overrides` rewrites this file. Put your own overrides into an earlier one.
";
const COPIES: &str = "# Helm replaces a list as a whole, so this list repeats your entries, except for the data of Secrets.";

pub(super) struct Override {
    /// The JSON pointer of the value.
    pub(super) pointer: String,
    pub(super) value: Value,
    /// What the drill therefore does not test, such as `gateways`.
    pub(super) untested: String,
}

#[derive(Clone, Default)]
struct Entry {
    value: Value,
    untested: Vec<String>,
}

#[derive(Clone)]
pub(in crate::chart) struct Overrides {
    /// The effective values without the overrides.
    pub(super) original: Value,
    /// The values with the overrides.
    pub(super) values: Values,
    entries: BTreeMap<String, Entry>,
}

impl Overrides {
    pub(super) fn new(values: Values) -> Self {
        Self {
            original: values.effective.clone(),
            values,
            entries: BTreeMap::new(),
        }
    }

    pub(super) fn with(&self, change: Override) -> Self {
        let mut next = self.clone();
        let keys = keys_of(&change.pointer);
        for values in [&mut next.values.given, &mut next.values.effective] {
            *entry(values, keys.iter().map(String::as_str)) = change.value.clone();
        }
        next.entries
            .retain(|inner, _| !inner.starts_with(&format!("{}/", change.pointer)));
        let entry = next.entries.entry(change.pointer).or_default();
        entry.value = change.value;
        // A line break in a name would end the comment.
        let untested = change.untested.replace(
            |letter: char| letter.is_control() || letter.is_whitespace(),
            " ",
        );
        if !entry.untested.contains(&untested) {
            entry.untested.push(untested);
        }
        next
    }

    /// Whether they repeat entries of the user's lists, which can be secret.
    pub(super) fn has_copies(&self) -> bool {
        self.entries
            .iter()
            .any(|(pointer, entry)| self.is_copy(pointer, entry))
    }

    /// Returns the values that an earlier file has to set, so that Helm replaces maps instead of merging them.
    pub(super) fn resets(&self) -> Option<Value> {
        let mut resets = Value::Null;
        for (pointer, Entry { value, .. }) in &self.entries {
            if value.is_object() && at(&self.original, pointer).is_object() {
                *entry(&mut resets, keys_of(pointer).iter().map(String::as_str)) = Value::Null;
            }
        }
        resets.is_object().then_some(resets)
    }

    fn is_copy(&self, pointer: &str, entry: &Entry) -> bool {
        !items(&entry.value).is_empty() && is_set(at(&self.original, pointer))
    }

    pub(in crate::chart) fn to_file(&self, stamp: &Stamp) -> String {
        format!("{HEADER}{stamp}\n\n{}\n", self.to_yaml())
    }

    pub(super) fn to_yaml(&self) -> String {
        let mut lines = Vec::new();
        let mut open_maps = Vec::new();
        for (pointer, entry) in &self.entries {
            let mut parents = keys_of(pointer);
            let key = parents.pop().unwrap_or_default();
            let shared = parents
                .iter()
                .zip(&open_maps)
                .take_while(|(parent, open)| parent == open)
                .count();
            for (depth, parent) in parents.iter().enumerate().skip(shared) {
                lines.push(format!("{}{}:", "  ".repeat(depth), quote(parent)));
            }
            let indent = "  ".repeat(parents.len());
            lines.extend(
                self.lines_of(pointer, &quote(&key), entry)
                    .iter()
                    .map(|line| format!("{indent}{line}")),
            );
            open_maps = parents;
        }
        lines.join("\n")
    }

    fn lines_of(&self, pointer: &str, key: &str, entry: &Entry) -> Vec<String> {
        let mut lines: Vec<_> = entry
            .untested
            .iter()
            .map(|text| format!("{UNTESTED}{text}."))
            .collect();
        if self.is_copy(pointer, entry) {
            lines.push(COPIES.to_owned());
        }
        match items(&entry.value) {
            [] => lines.push(format!("{key}: {}", entry.value)),
            elements => {
                lines.push(format!("{key}:"));
                lines.extend(elements.iter().map(|element| format!("  - {element}")));
            }
        }
        lines
    }
}

fn quote(key: &str) -> String {
    const RESERVED: [&str; 10] = [
        "", "y", "n", "yes", "no", "on", "off", "true", "false", "null",
    ];
    let is_word = key.chars().all(|letter| letter.is_ascii_alphabetic());
    if is_word && !RESERVED.contains(&key.to_lowercase().as_str()) {
        key.to_owned()
    } else {
        Value::from(key).to_string()
    }
}
