//! Finds the server in a rendered chart, and reads its configuration as a pod would.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};
use std::{fs, io};

use lifeboat_harness::internal::read_config;
use serde_json::Value;

use super::objects::{Objects, label};
use crate::error::Refusal;
use crate::json::{is_set, items, name_of, setting, text};

/// The arguments of a server that change nothing but its log.
const HARMLESS: [&str; 6] = ["D", "V", "DV", "debug", "trace", "T"];

/// The `StatefulSet` of a release.
#[derive(Debug, Clone)]
pub(crate) struct Server {
    pub(crate) stateful_set: String,
    pub(crate) container: String,
    pub(crate) pods: usize,
    /// All settings, after includes and variables. A variable without a value gives null.
    pub(crate) config: Value,
    pub(super) unset_variables: BTreeSet<String>,
    /// The storage classes of its claims. The default class has no name.
    pub(crate) classes: Vec<Option<String>>,
}

impl Server {
    /// Finds the server among the objects of a running release.
    pub(crate) fn of_objects(objects: Vec<Value>, namespace: &str) -> Result<Self, Refusal> {
        Self::find(&Objects(objects), namespace)
    }

    pub(super) fn find(objects: &Objects, namespace: &str) -> Result<Self, Refusal> {
        let sets = Vec::from_iter(objects.of_kind("StatefulSet"));
        let [set] = sets[..] else {
            let reason = format!("has {} StatefulSets; a drill needs one", sets.len());
            return Err(Refusal::new("the chart", reason));
        };
        let refuse = |reason: String| Refusal::new(label(set), reason);
        if is_set(&set["spec"]["ordinals"]["start"]) {
            return Err(refuse(String::from(
                "has ordinals that do not start at 0, which drills do not support",
            )));
        }
        let pod = &set["spec"]["template"]["spec"];
        let container = server_container(pod);
        let variables = variables(objects, container, name_of(set), namespace);
        let path = config_path(container).map_err(refuse)?;
        let root = MountedFiles::write(objects, set);
        let root =
            root.map_err(|error| refuse(format!("has files that can't be read: {error}")))?;
        let file = root.find(path);
        let file = file.ok_or_else(|| {
            refuse(format!(
                "reads {path}, which no ConfigMap or Secret of the chart has"
            ))
        })?;
        let unset_variables = RefCell::new(BTreeSet::new());
        let look_up = |name: &str| {
            if !variables.contains_key(name) {
                unset_variables.borrow_mut().insert(name.to_owned());
            }
            variables.get(name).cloned()
        };
        let config = read_config(&file, &look_up).map_err(|error| {
            let error = error
                .to_string()
                .replace(&*root.0.path().to_string_lossy(), "");
            refuse(format!("has an invalid configuration: {error}"))
        })?;
        let claims = items(&set["spec"]["volumeClaimTemplates"]).iter();
        let pods = set["spec"]["replicas"].as_u64().unwrap_or(1);
        Ok(Self {
            stateful_set: name_of(set).to_owned(),
            container: text(&container["name"]).to_owned(),
            pods: usize::try_from(pods).unwrap_or(usize::MAX),
            config,
            unset_variables: unset_variables.into_inner(),
            classes: claims
                .map(|one| one["spec"]["storageClassName"].as_str().map(str::to_owned))
                .collect(),
        })
    }

    /// Returns the port that one of these settings has, alone or after a host.
    fn port(&self, names: &[&str]) -> Option<u16> {
        let value = setting(&self.config, names);
        let number = value
            .as_u64()
            .or_else(|| text(value).rsplit(':').next()?.parse().ok());
        u16::try_from(number?).ok().filter(|port| *port > 0)
    }

    pub(crate) fn client_port(&self) -> u16 {
        self.port(&["port", "listen"]).unwrap_or(4222)
    }

    pub(crate) fn monitor_port(&self) -> Option<u16> {
        self.port(&["http_port", "monitor_port", "http"])
    }

    pub(crate) fn is_clustered(&self) -> bool {
        setting(&self.config, &["cluster"]).is_object()
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        let names = ["key", "ek", "encryption_key", "tpm"];
        crate::json::settings(setting(&self.config, &["jetstream"]), &names)
            .next()
            .is_some()
    }
}

pub(super) fn server_container(pod: &Value) -> &Value {
    let containers = items(&pod["containers"]);
    let named = containers
        .iter()
        .find(|container| container["name"] == "nats");
    named.or(containers.first()).unwrap_or(&Value::Null)
}

/// A private copy of the files that the chart gives to a server.
pub(super) struct MountedFiles(tempfile::TempDir);

impl MountedFiles {
    pub(super) fn write(objects: &Objects, set: &Value) -> io::Result<Self> {
        let pod = &set["spec"]["template"]["spec"];
        let root = tempfile::tempdir_in(lifeboat_harness::temp_dir())?;
        write_mounts(objects, pod, server_container(pod), root.path())?;
        Ok(Self(root))
    }

    /// Returns the copy of a file of the container.
    pub(super) fn find(&self, path: &str) -> Option<PathBuf> {
        let file = self
            .0
            .path()
            .join(path.trim_start_matches('/'))
            .canonicalize()
            .ok()?;
        (file.is_file() && file.starts_with(self.0.path().canonicalize().ok()?)).then_some(file)
    }
}

/// Returns the file after `--config`. Other arguments could add routes that no file shows.
fn config_path(container: &Value) -> Result<&str, String> {
    let mut command = items(&container["command"]).iter().map(text);
    if let Some(program) = command
        .next()
        .filter(|one| one.rsplit('/').next() != Some("nats-server"))
    {
        return Err(format!(
            "starts `{program}` in place of nats-server, so its configuration is unknown"
        ));
    }
    let (mut words, mut path) = (
        command.chain(items(&container["args"]).iter().map(text)),
        None,
    );
    while let Some(word) = words.next() {
        let (flag, value) = word
            .split_once('=')
            .map_or((word, None), |(flag, value)| (flag, Some(value)));
        match flag.trim_start_matches('-') {
            "c" | "config" => path = value.or_else(|| words.next()),
            name if HARMLESS.contains(&name) => {}
            _ => {
                return Err(format!(
                    "passes `{flag}` to the server; a drill checks only its configuration file"
                ));
            }
        }
    }
    path.ok_or_else(|| {
        String::from("passes no --config to the server, so its configuration is unknown")
    })
}

/// Returns the environment of the first pod, as far as the chart defines it.
fn variables(
    objects: &Objects,
    container: &Value,
    set: &str,
    namespace: &str,
) -> BTreeMap<String, String> {
    let mut all = BTreeMap::new();
    for source in items(&container["envFrom"]) {
        for (kind, field) in [("ConfigMap", "configMapRef"), ("Secret", "secretRef")] {
            let data = objects.data(kind, text(&source[field]["name"])).into_iter();
            all.extend(
                data.map(|(key, value)| (format!("{}{key}", text(&source["prefix"])), value)),
            );
        }
    }
    for variable in items(&container["env"]) {
        let source = &variable["valueFrom"];
        let of_key = |kind, field: &str| {
            objects
                .data(kind, text(&source[field]["name"]))
                .remove(text(&source[field]["key"]))
        };
        let value = match text(&source["fieldRef"]["fieldPath"]) {
            _ if source.is_null() => Some(
                all.iter()
                    .fold(text(&variable["value"]).to_owned(), |own, (name, value)| {
                        own.replace(&format!("$({name})"), value)
                    }),
            ),
            "metadata.name" => Some(format!("{set}-0")),
            "metadata.namespace" => Some(namespace.to_owned()),
            "status.podIP" => Some(String::from("localhost")),
            _ => {
                of_key("Secret", "secretKeyRef").or_else(|| of_key("ConfigMap", "configMapKeyRef"))
            }
        };
        let name = text(&variable["name"]).to_owned();
        all.remove(&name);
        all.extend(value.map(|value| (name, value)));
    }
    all
}

/// Returns a path of a container below a directory, unless it leaves that.
fn inside(root: &Path, path: impl AsRef<Path>) -> Option<PathBuf> {
    let mut parts = path.as_ref().components();
    parts.try_fold(root.to_owned(), |path, part| match part {
        Component::Normal(name) => Some(path.join(name)),
        Component::RootDir | Component::CurDir => Some(path),
        Component::ParentDir | Component::Prefix(_) => None,
    })
}

/// Writes the files that a container gets from `ConfigMap`s and `Secret`s.
fn write_mounts(objects: &Objects, pod: &Value, container: &Value, root: &Path) -> io::Result<()> {
    let mut mounts = Vec::from_iter(items(&container["volumeMounts"]));
    mounts.sort_by_key(|mount| text(&mount["mountPath"]).len());
    for mount in mounts {
        let volume = items(&pod["volumes"])
            .iter()
            .find(|one| one["name"] == mount["name"]);
        let sources = volume
            .into_iter()
            .flat_map(|one| std::iter::once(one).chain(items(&one["projected"]["sources"])));
        for (name, content) in sources.flat_map(|source| files_of(objects, source)) {
            let Ok(relative) = Path::new(&name).strip_prefix(text(&mount["subPath"])) else {
                continue;
            };
            let file = inside(root, Path::new(text(&mount["mountPath"])).join(relative));
            let file =
                file.ok_or_else(|| io::Error::other(format!("{name} has `..` in its path")))?;
            fs::create_dir_all(file.parent().unwrap_or(root))?;
            fs::write(file, content)?;
        }
    }
    Ok(())
}

fn files_of(objects: &Objects, volume: &Value) -> BTreeMap<String, String> {
    let (kind, source) = match volume["configMap"].is_null() {
        true => ("Secret", &volume["secret"]),
        false => ("ConfigMap", &volume["configMap"]),
    };
    let data = objects.data(
        kind,
        source["secretName"]
            .as_str()
            .unwrap_or(text(&source["name"])),
    );
    match items(&source["items"]) {
        [] => data,
        chosen => (chosen.iter())
            .filter_map(|one| {
                Some((
                    text(&one["path"]).to_owned(),
                    data.get(text(&one["key"]))?.clone(),
                ))
            })
            .collect(),
    }
}
