//! Refuses the objects of a chart that reach beyond their namespace. What is not known to be safe is refused too.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::objects::{Objects, label};
use crate::cause::{Cause, Part, Reference};
use crate::error::Refusal;
use crate::json::{at, below, entries, is_set, items, text};

/// The kinds that affect only their namespace, each after its group, and the path of their pods.
const KINDS: [(&str, &str, &str); 14] = [
    ("", "ConfigMap", ""),
    ("", "PersistentVolumeClaim", ""),
    ("", "Pod", "/spec"),
    ("", "Secret", ""),
    ("", "Service", ""),
    ("", "ServiceAccount", ""),
    ("apps", "Deployment", "/spec/template/spec"),
    ("apps", "StatefulSet", "/spec/template/spec"),
    ("batch", "CronJob", "/spec/jobTemplate/spec/template/spec"),
    ("batch", "Job", "/spec/template/spec"),
    ("networking.k8s.io", "NetworkPolicy", ""),
    ("policy", "PodDisruptionBudget", ""),
    ("rbac.authorization.k8s.io", "Role", ""),
    ("rbac.authorization.k8s.io", "RoleBinding", ""),
];
const VOLUMES: [&str; 8] = [
    "name",
    "configMap",
    "downwardAPI",
    "emptyDir",
    "ephemeral",
    "persistentVolumeClaim",
    "projected",
    "secret",
];
const POD_FIELDS: [(&str, &str); 7] = [
    ("/hostNetwork", "shares the network of a node"),
    ("/hostPID", "shares the processes of a node"),
    ("/hostIPC", "shares the memory of a node"),
    ("/hostAliases", "could lead routes to other servers"),
    ("/dnsConfig/searches", "could lead routes to other servers"),
    (
        "/dnsConfig/nameservers",
        "could lead routes to other servers",
    ),
    ("/priorityClassName", "could evict other pods"),
];
/// The capabilities that the pod security standard `baseline` allows.
const CAPABILITIES: [&str; 13] = [
    "AUDIT_WRITE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "KILL",
    "MKNOD",
    "NET_BIND_SERVICE",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_CHROOT",
];
const TAKES_TRAFFIC: &str = "could take the traffic of other servers";
const EXISTING_VOLUME: &str = "could mount an existing volume";

/// What a cluster does with claims.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Storage {
    pub(crate) default_class: Option<String>,
    /// An existing volume of each class that has one without a claim. A new claim would get it.
    pub(crate) free_volumes: BTreeMap<String, String>,
    /// The classes whose volumes stay after their claims.
    pub(crate) retaining: BTreeSet<String>,
}

pub(super) fn check_objects(objects: &Objects, namespace: &str, storage: &Storage) -> Vec<Refusal> {
    let mut refusals = Vec::new();
    for (index, object) in objects.0.iter().enumerate() {
        let mut check = Check {
            objects,
            storage,
            index,
            object,
            refusals: &mut refusals,
        };
        check.object(namespace);
    }
    refusals
}

/// Its methods take the JSON pointer of a part of the object.
struct Check<'a> {
    objects: &'a Objects,
    storage: &'a Storage,
    index: usize,
    object: &'a Value,
    refusals: &'a mut Vec<Refusal>,
}

fn removal(pointer: String) -> Part {
    Part::Field {
        pointer,
        replacement: None,
    }
}

impl Check<'_> {
    fn refuse(&mut self, part: Part, field: &str, reason: &str) {
        let place = format!("{}: {field}", label(self.object));
        if self.refusals.iter().all(|refusal| refusal.place != place) {
            self.refusals
                .push(Refusal::new(place, reason).caused_by(Cause::Object(self.index, part)));
        }
    }

    fn refuse_if_set(&mut self, pointer: String, field: &str, reason: &str) {
        if is_set(at(self.object, &pointer)) {
            self.refuse(removal(pointer), field, reason);
        }
    }

    /// Returns the pointers of the elements of a list.
    fn elements(&self, parent: &str, list: &str) -> Vec<String> {
        let length = items(&at(self.object, parent)[list]).len();
        (0..length)
            .map(|index| format!("{parent}/{list}/{index}"))
            .collect()
    }

    fn object(&mut self, namespace: &str) {
        let object = self.object;
        let group = text(&object["apiVersion"])
            .rsplit_once('/')
            .unwrap_or_default()
            .0;
        let known = KINDS
            .iter()
            .find(|(own, kind, _)| *own == group && object["kind"] == *kind);
        let Some((_, kind, pod)) = known else {
            return self.refuse(
                Part::Kind,
                "this kind",
                "could affect more than the namespace of the drill",
            );
        };
        let (metadata, spec) = (&object["metadata"], &object["spec"]);
        if is_set(&metadata["namespace"]) && metadata["namespace"] != namespace {
            self.refuse(
                Part::Namespace,
                "metadata.namespace",
                "is not the namespace of the drill",
            );
        }
        match *kind {
            "Service" => {
                if is_set(&spec["type"]) && spec["type"] != "ClusterIP" {
                    self.refuse(
                        Part::ServiceType,
                        &format!("type {}", text(&spec["type"])),
                        "leads out of the namespace, or into it",
                    );
                }
                self.refuse_if_set("/spec/externalIPs".into(), "externalIPs", TAKES_TRAFFIC);
            }
            "PersistentVolumeClaim" => self.claim(""),
            "ServiceAccount" => self.pull_secrets(""),
            _ => {
                for claim in self.elements("/spec", "volumeClaimTemplates") {
                    self.claim(&claim);
                }
            }
        }
        for (key, _) in entries(&metadata["annotations"]) {
            if key.starts_with("external-dns.") {
                self.refuse(
                    removal(below("/metadata/annotations", key)),
                    "an annotation for external-dns",
                    "could take over a host name",
                );
            }
        }
        if !pod.is_empty() {
            self.pod(pod);
        }
    }

    fn claim(&mut self, claim: &str) {
        for field in ["volumeName", "selector", "dataSource", "dataSourceRef"] {
            self.refuse_if_set(
                format!("{claim}/spec/{field}"),
                &format!("{field} of a claim"),
                EXISTING_VOLUME,
            );
        }
        let mut pointer =
            format!("{claim}/metadata/annotations/volume.beta.kubernetes.io~1storage-class");
        if !at(self.object, &pointer).is_string() {
            pointer = format!("{claim}/spec/storageClassName");
        }
        let named = at(self.object, &pointer).as_str();
        let class = named
            .or(self.storage.default_class.as_deref())
            .unwrap_or_default();
        if named == Some("") {
            self.refuse(
                removal(pointer),
                "the empty storageClassName",
                EXISTING_VOLUME,
            );
        } else if let Some(volume) = self.storage.free_volumes.get(class) {
            let reason = format!(
                "could mount the existing volume {volume}; choose a class that has no free volumes"
            );
            self.refuse(
                removal(pointer),
                &format!("the storage class `{class}`"),
                &reason,
            );
        }
    }

    fn pod(&mut self, pod: &str) {
        for (field, reason) in POD_FIELDS {
            self.refuse_if_set(
                format!("{pod}{field}"),
                &field[1..].replace('/', "."),
                reason,
            );
        }
        self.needs("ServiceAccount", at(self.object, pod), "serviceAccountName");
        self.pull_secrets(pod);
        for volume in self.elements(pod, "volumes") {
            self.volume(&volume);
        }
        for list in ["containers", "initContainers"] {
            for container in self.elements(pod, list) {
                self.container(&container);
            }
        }
    }

    fn pull_secrets(&mut self, owner: &str) {
        for secret in items(&at(self.object, owner)["imagePullSecrets"]) {
            self.needs("Secret", secret, "name");
        }
    }

    fn volume(&mut self, pointer: &str) {
        let volume = at(self.object, pointer);
        let name = text(&volume["name"]);
        for (kind, source) in entries(volume) {
            if !VOLUMES.contains(&kind.as_str()) && !source.is_null() {
                let part = Part::Field {
                    pointer: pointer.to_owned(),
                    replacement: Some(json!({ "name": name, "emptyDir": {} })),
                };
                self.refuse(
                    part,
                    &format!("the {kind} volume {name}"),
                    "could have existing data",
                );
            }
        }
        if is_set(&volume["ephemeral"]) {
            self.claim(&format!("{pointer}/ephemeral/volumeClaimTemplate"));
        }
        self.needs(
            "PersistentVolumeClaim",
            &volume["persistentVolumeClaim"],
            "claimName",
        );
        self.needs("ConfigMap", &volume["configMap"], "name");
        self.needs("Secret", &volume["secret"], "secretName");
        for source in items(&volume["projected"]["sources"]) {
            self.needs("ConfigMap", &source["configMap"], "name");
            self.needs("Secret", &source["secret"], "name");
        }
    }

    fn container(&mut self, pointer: &str) {
        let container = at(self.object, pointer);
        self.refuse_if_set(
            format!("{pointer}/securityContext/privileged"),
            "a privileged container",
            "could change its node",
        );
        for added in self.elements(&format!("{pointer}/securityContext/capabilities"), "add") {
            let name = text(at(self.object, &added));
            if !CAPABILITIES.contains(&name) {
                self.refuse(
                    removal(added),
                    &format!("the capability {name}"),
                    "is forbidden by the pod security standard `baseline`",
                );
            }
        }
        for port in self.elements(pointer, "ports") {
            self.refuse_if_set(format!("{port}/hostPort"), "hostPort", TAKES_TRAFFIC);
        }
        for variable in items(&container["env"]) {
            self.needs("Secret", &variable["valueFrom"]["secretKeyRef"], "name");
            self.needs(
                "ConfigMap",
                &variable["valueFrom"]["configMapKeyRef"],
                "name",
            );
        }
        for source in items(&container["envFrom"]) {
            self.needs("Secret", &source["secretRef"], "name");
            self.needs("ConfigMap", &source["configMapRef"], "name");
        }
    }

    /// A new namespace has only what the chart creates, and what Kubernetes adds to each.
    fn needs(&mut self, kind: &'static str, reference: &Value, field: &str) {
        let name = text(&reference[field]);
        let is_built_in = matches!(
            (kind, name),
            ("ConfigMap", "kube-root-ca.crt") | ("ServiceAccount", "default")
        );
        let exists = is_built_in || self.objects.has(kind, name);
        if !name.is_empty() && !exists && !is_set(&reference["optional"]) {
            let reason = "is not created by the chart, and the drill uses no existing one";
            let part = Part::Reference(Reference {
                kind,
                name: name.to_owned(),
            });
            self.refuse(part, &format!("the {kind} {name}"), reason);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused_places(pod: &Value) -> Vec<String> {
        let object =
            json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "p" }, "spec": pod });
        let refusals = check_objects(&Objects(vec![object]), "drill", &Storage::default());
        refusals.into_iter().map(|refusal| refusal.place).collect()
    }

    #[test]
    fn refuses_pods_that_reach_their_node() {
        let container = |privileged| json!([{ "securityContext": { "privileged": privileged } }]);
        let confined = json!({ "containers": container(false) });
        assert_eq!(refused_places(&confined), [""; 0]);
        for (pod, field) in [
            (json!({ "containers": container(true) }), "privileged"),
            (json!({ "initContainers": container(true) }), "privileged"),
            (json!({ "hostNetwork": true }), "hostNetwork"),
            (json!({ "volumes": [{ "hostPath": {} }] }), "hostPath"),
        ] {
            let places = refused_places(&pod);
            assert!(places.concat().contains(field), "{pod}: {places:?}");
        }
    }
}
