//! Keeps the data of the user's Secrets out of the overrides, which users commit.
//!
//! Helm replaces a list as a whole, so an override of `extraResources` repeats its entries. A Secret among them is removed, and is
//! then treated like one from outside the chart: a certificate switches TLS off, and a password gets a random stand-in.

use serde_json::{Map, Value};

use super::document::Override;
use super::official::Official;
use super::stand_ins::{EXTRA_RESOURCES, is_stand_in, stand_in};
use crate::cause::Part;
use crate::chart::objects::Template;
use crate::json::{entries, items, name_of};

impl Official<'_> {
    /// Removes a Secret whose data the overrides would repeat.
    pub(super) fn remove_copied_secret(&self) -> Option<Override> {
        if self.value(EXTRA_RESOURCES) == self.original_value(EXTRA_RESOURCES) {
            return None;
        }
        let secret = self.inspection.objects.of_kind("Secret").find(|secret| {
            let template = Template::of(secret);
            let is_listed = template.scope == self.scope && template.file == "extra-resources.yaml";
            is_listed && !is_stand_in(secret) && keys_of_data(secret).next().is_some()
        })?;
        Some(Override {
            untested: self.describe_stand_in("Secret", name_of(secret)),
            ..self.override_extra_resource(secret, &Part::Kind)?
        })
    }

    /// Adds the stand-in of a removed Secret that no pod needs, because scripts can read it.
    pub(super) fn replace_unused_secret(&self) -> Option<Override> {
        let objects = &self.inspection.objects;
        let mut originals = items(self.original_value(EXTRA_RESOURCES)).iter();
        let secret = originals.find(|object| {
            let name = name_of(object);
            let is_rendered = objects
                .of_kind("Secret")
                .any(|other| name_of(other) == name);
            let is_template = name.is_empty() || name.contains("{{");
            object["kind"] == "Secret" && !is_rendered && !is_template
        })?;
        let name = name_of(secret);
        let data: Map<String, Value> = keys_of_data(secret)
            .map(|key| (key.clone(), self.credential(name, key)))
            .collect();
        let mut object = stand_in("Secret", name);
        object["stringData"] = data.into();
        self.append(
            EXTRA_RESOURCES,
            &[object],
            &self.describe_stand_in("Secret", name),
        )
    }
}

fn keys_of_data(secret: &Value) -> impl Iterator<Item = &String> {
    let data = entries(&secret["data"]).chain(entries(&secret["stringData"]));
    data.map(|(key, _)| key)
}
