//! The values of the official chart, from version 1.0 on. Each of its objects has a list `patch` of JSON patches.

use serde_json::{Value, json};

use super::document::{Override, Overrides};
use crate::chart::bounds::Inspection;
use crate::chart::objects::{Objects, Template};
use crate::json::{at, items};

/// Returns the `StatefulSet` of the official chart. An alias changes the name of a chart, but not those of its templates.
pub(super) fn find_official_set(objects: &Objects) -> Option<&Value> {
    objects.of_kind("StatefulSet").find(|set| {
        let scope = Template::of(set).scope;
        [
            "stateful-set.yaml",
            "config-map.yaml",
            "headless-service.yaml",
        ]
        .iter()
        .all(|file| {
            let mut templates = objects.0.iter().map(Template::of);
            templates.any(|template| template.scope == scope && template.file == *file)
        })
    })
}

/// One rendering of the official chart. Its methods take JSON pointers into the values of that chart.
pub(super) struct Official<'a> {
    pub(super) inspection: &'a Inspection,
    pub(super) set: &'a Value,
    pub(super) scope: String,
    pub(super) seed: &'a str,
    values: &'a Value,
    /// The values without the overrides.
    original: &'a Value,
}

impl<'a> Official<'a> {
    pub(super) fn find(
        inspection: &'a Inspection,
        overrides: &'a Overrides,
        seed: &'a str,
    ) -> Option<Self> {
        let set = find_official_set(&inspection.objects)?;
        let scope = Template::of(set).scope;
        Some(Self {
            inspection,
            set,
            values: at(&overrides.values.effective, &scope),
            original: at(&overrides.original, &scope),
            scope,
            seed,
        })
    }

    pub(super) fn value(&self, pointer: &str) -> &'a Value {
        at(self.values, pointer)
    }

    pub(super) fn original_value(&self, pointer: &str) -> &'a Value {
        at(self.original, pointer)
    }

    /// Returns nothing if that would change nothing.
    pub(super) fn replace(&self, pointer: &str, value: Value, untested: &str) -> Option<Override> {
        (*self.value(pointer) != value).then(|| Override {
            pointer: format!("{}{pointer}", self.scope),
            value,
            untested: untested.to_owned(),
        })
    }

    /// Returns nothing unless the values have enabled the feature.
    pub(super) fn disable(&self, feature: &str, untested: &str) -> Option<Override> {
        let switch = format!("{feature}/enabled");
        self.replace(&switch, false.into(), untested)
            .filter(|_| self.value(&switch) == true)
    }

    pub(super) fn append(
        &self,
        list: &str,
        elements: &[Value],
        untested: &str,
    ) -> Option<Override> {
        let all = [items(self.value(list)), elements].concat();
        self.replace(list, all.into(), untested)
            .filter(|_| !elements.is_empty())
    }
}

pub(super) fn removal(pointer: &str) -> Value {
    json!({ "op": "remove", "path": pointer })
}

pub(super) fn replacement(pointer: &str, value: &Value) -> Value {
    json!({ "op": "replace", "path": pointer, "value": value })
}
