//! Overrides for the files that the server configuration includes. No value reaches into such a file, so it stays or goes whole.

use std::path::{Component, Path, PathBuf};

use lifeboat_harness::internal::read_config;
use serde_json::Value;

use super::document::Override;
use super::official::{Official, removal};
use super::settings::{PATCH, TLS_FILES};
use crate::chart::config_guards::OPERATOR_KEYS;
use crate::chart::server::{MountedFiles, server_container};
use crate::json::{descendants, entries, items, text};

const CONFIG_DIRECTORY: &str = "/etc/nats-config";

impl Official<'_> {
    /// Removes an included file that production gets from elsewhere, or that has settings which a drill has to change.
    pub(super) fn override_include(&self, files: &MountedFiles) -> Option<Override> {
        let is_removed = |pointer: &str| items(self.value(PATCH)).contains(&removal(pointer));
        let (pointer, name) = self.includes().into_iter().find(|(pointer, name)| {
            !is_removed(pointer) && self.is_obstacle(pointer, name, files)
        })?;
        self.append(
            PATCH,
            &[removal(&pointer)],
            &format!("all settings in the included file {name}"),
        )
    }

    /// A mistyped name or a syntax error is none, because the user has to see it.
    fn is_obstacle(&self, pointer: &str, name: &str, files: &MountedFiles) -> bool {
        let path = resolve(name);
        let Some(file) = files.find(&path.to_string_lossy()) else {
            return !self.is_in_own_volume(&path);
        };
        let config = read_config(&file, &|_| None).unwrap_or_default();
        let (block, _) = pointer.rsplit_once('/').unwrap_or_default();
        descendants(&config)
            .iter()
            .skip(1)
            .any(|(inner, value)| needs_change(&format!("{block}{inner}"), value, files))
    }

    /// Whether the chart creates all files of the volume at a path.
    fn is_in_own_volume(&self, path: &Path) -> bool {
        let objects = &self.inspection.objects;
        let pod = &self.set["spec"]["template"]["spec"];
        let mount = items(&server_container(pod)["volumeMounts"])
            .iter()
            .filter(|mount| path.starts_with(text(&mount["mountPath"])))
            .max_by_key(|mount| text(&mount["mountPath"]).len());
        items(&pod["volumes"])
            .iter()
            .filter(|volume| mount.is_some_and(|mount| mount["name"] == volume["name"]))
            .any(|volume| {
                let sources = [
                    ("ConfigMap", &volume["configMap"]["name"]),
                    ("Secret", &volume["secret"]["secretName"]),
                ];
                // A controller or a job fills an empty one.
                sources
                    .iter()
                    .any(|(kind, name)| !objects.data(kind, text(name)).is_empty())
            })
    }

    /// Returns the name of each included file, after its pointer in the server configuration.
    fn includes(&self) -> Vec<(String, &str)> {
        let mut blocks = vec![(String::new(), self.value("/config/merge"))];
        let enabled =
            entries(self.value("/config")).filter(|(_, section)| section["enabled"] == true);
        blocks.extend(enabled.map(|(name, section)| (format!("/{name}"), &section["merge"])));
        blocks.extend(
            items(self.value(PATCH))
                .iter()
                .map(|patch| (text(&patch["path"]).to_owned(), &patch["value"])),
        );
        let mut includes = Vec::new();
        for (parent, block) in blocks {
            let texts = descendants(block)
                .into_iter()
                .filter_map(|(pointer, value)| {
                    Some((format!("{parent}{pointer}"), value.as_str()?))
                });
            includes.extend(texts.filter(|(pointer, _)| pointer.ends_with("$include")));
        }
        includes
    }
}

/// Returns the path of an included file. Servers take even an absolute name as relative to their configuration.
fn resolve(name: &str) -> PathBuf {
    let mut path = PathBuf::from(CONFIG_DIRECTORY);
    for part in Path::new(name).components() {
        match part {
            Component::Normal(part) => path.push(part),
            Component::ParentDir => drop(path.pop()),
            Component::RootDir | Component::CurDir | Component::Prefix(_) => {}
        }
    }
    path
}

/// Whether a drill has to change the setting at a pointer of the server configuration.
fn needs_change(pointer: &str, value: &Value, files: &MountedFiles) -> bool {
    let pointer = pointer.to_lowercase();
    let keys: Vec<_> = pointer.split('/').skip(1).collect();
    match keys[..] {
        ["accounts" | "authorization" | "gateway" | "tls"]
        | ["accounts", _, "users"]
        | ["authorization", "users" | "user" | "token" | "auth_callout"]
        | ["leafnodes" | "leaf", "remotes", _] => true,
        [.., "tls", key] => TLS_FILES.contains(&key) && files.find(text(value)).is_none(),
        [key] => OPERATOR_KEYS.contains(&key),
        _ => false,
    }
}
