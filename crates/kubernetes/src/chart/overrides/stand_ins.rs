//! Creates the objects that the pods of the official chart need, and that production gets from elsewhere.

use nkeys::{KeyPair, KeyPairType};
use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};

use super::document::Override;
use super::official::{Official, removal};
use super::settings::PATCH;
use crate::cause::Reference;
use crate::chart::server::{Server, server_container};
use crate::json::{descendants, entries, items, keys_of, text};

pub(super) const EXTRA_RESOURCES: &str = "/extraResources";
const LABEL: &str = "lifeboat-stand-in";
/// The settings for which a random value is as good as the real one.
const CREDENTIALS: [&str; 12] = [
    "user",
    "username",
    "password",
    "pass",
    "token",
    "nkey",
    "no_auth_user",
    "system_account",
    "key",
    "ek",
    "encryption_key",
    "prev_key",
];

/// Returns an object without data.
pub(super) fn stand_in(kind: &str, name: &str) -> Value {
    json!({ "apiVersion": "v1", "kind": kind, "metadata": { "name": name, "labels": { LABEL: "true" } } })
}

pub(super) fn is_stand_in(object: &Value) -> bool {
    object["metadata"]["labels"][LABEL] == "true"
}

impl Official<'_> {
    /// A public user key is also a valid name, password and encryption key.
    pub(super) fn credential(&self, object: &str, key: &str) -> Value {
        let bytes = Sha256::digest(format!("{}/{object}/{key}", self.seed));
        let pair = KeyPair::new_from_raw(KeyPairType::User, bytes.into());
        pair.expect("any 32 bytes are a key").public_key().into()
    }

    pub(super) fn override_reference(&self, reference: &Reference) -> Option<Override> {
        let Reference { kind, name } = reference;
        let authority = self.value("/tlsCA");
        if (authority["secretName"] == *name || authority["configMapName"] == *name)
            && let Some(change) = self.disable("/tlsCA", "your certificate authority")
        {
            return Some(change);
        }
        // The client in nats-box would reject a random login.
        for (pointer, value) in descendants(self.value("/natsBox/contexts")) {
            if pointer.ends_with("/secretName") && value == name {
                return self.replace(
                    &format!("/natsBox/contexts{pointer}"),
                    "".into(),
                    "the login of nats-box",
                );
            }
        }
        let mut object = stand_in(kind, name);
        match *kind {
            // The pods keep the reference, so that later values can supply the real Secret.
            "Secret" if self.is_pull_secret(reference) => {
                object["type"] = "kubernetes.io/dockerconfigjson".into();
                object["stringData"] = self.needed_data("secret", name).into();
                object["stringData"][".dockerconfigjson"] = r#"{"auths":{}}"#.into();
            }
            "Secret" => object["stringData"] = self.needed_data("secret", name).into(),
            "ConfigMap" => object["data"] = self.needed_data("configMap", name).into(),
            "PersistentVolumeClaim" => {
                let requests = json!({ "storage": "1Gi" });
                object["spec"] = json!({ "accessModes": ["ReadWriteOnce"], "resources": { "requests": requests } });
            }
            _ => {}
        }
        self.append(
            EXTRA_RESOURCES,
            &[object],
            &self.describe_stand_in(kind, name),
        )
    }

    /// Says what a drill does not test because of a stand-in.
    pub(super) fn describe_stand_in(&self, kind: &str, name: &str) -> String {
        if kind == "Secret" && self.pulls_with(name) {
            format!(
                "the pull Secret {name}, whose stand-in has no login; for private images, add a Secret with the label \
                 `{LABEL}: \"true\"` to extraResources"
            )
        } else {
            format!("the real {kind} {name}, for which the drill has a stand-in")
        }
    }

    pub(super) fn is_pull_secret(&self, reference: &Reference) -> bool {
        reference.kind == "Secret" && self.pulls_with(&reference.name)
    }

    fn pulls_with(&self, name: &str) -> bool {
        let parts = self.inspection.objects.0.iter().flat_map(descendants);
        let mut secrets = parts.flat_map(|(_, part)| items(&part["imagePullSecrets"]));
        secrets.any(|secret| secret["name"] == name)
    }

    /// Returns the keys that pods read. `field` is `secret` or `configMap`.
    fn needed_data(&self, field: &str, name: &str) -> Map<String, Value> {
        let is_named = |source: &Value| source["name"] == name || source["secretName"] == name;
        let mut data = Map::new();
        for (_, part) in self.inspection.objects.0.iter().flat_map(descendants) {
            let variable = &part[format!("{field}KeyRef")];
            if is_named(variable) {
                let key = text(&variable["key"]);
                data.insert(key.to_owned(), self.credential(name, key));
            } else if is_named(&part[field]) {
                for file in items(&part[field]["items"]) {
                    data.entry(text(&file["key"])).or_insert_with(|| "".into());
                }
            }
        }
        let container = server_container(&self.set["spec"]["template"]["spec"]);
        for source in items(&container["envFrom"]) {
            if is_named(&source[format!("{field}Ref")]) {
                let unset = self
                    .inspection
                    .server
                    .iter()
                    .flat_map(|server| &server.unset_variables);
                let keys =
                    unset.filter_map(|variable| variable.strip_prefix(text(&source["prefix"])));
                data.extend(keys.map(|key| (key.to_owned(), self.credential(name, key))));
            }
        }
        data
    }

    /// Removes a setting such as `max_payload: $LIMIT`, which has got a random credential as its value.
    pub(super) fn override_unknown_setting(&self, server: &Server) -> Option<Override> {
        let stand_ins = items(self.value(EXTRA_RESOURCES))
            .iter()
            .filter(|object| is_stand_in(object));
        let data = stand_ins
            .flat_map(|object| entries(&object["stringData"]).chain(entries(&object["data"])));
        let random: Vec<_> = data
            .map(|(_, value)| value)
            .filter(|value| *value != "")
            .collect();
        let (pointer, _) = descendants(&server.config)
            .into_iter()
            .find(|(pointer, value)| {
                let key = keys_of(pointer).pop().unwrap_or_default().to_lowercase();
                random.contains(value) && !CREDENTIALS.contains(&key.as_str())
            })?;
        let untested = format!(
            "the setting {}, whose value the chart does not have",
            keys_of(&pointer).join(".")
        );
        // A patch would also remove the users of the drill from these places.
        let empty = match pointer.as_str() {
            "/accounts" | "/authorization" => json!({}),
            _ if pointer.ends_with("/users") => json!([]),
            _ => return self.append(PATCH, &[removal(&pointer)], &untested),
        };
        self.replace(&format!("/config/merge{pointer}"), empty, &untested)
    }
}
