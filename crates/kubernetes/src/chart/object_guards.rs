//! Refuses the objects of a chart that reach beyond their namespace. What is not known to be safe is refused too.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::objects::{Objects, label};
use crate::error::Refusal;
use crate::json::{entries, is_set, items, text};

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
    for object in &objects.0 {
        let mut check = Check {
            objects,
            storage,
            label: label(object),
            refusals: &mut refusals,
        };
        check.object(object, namespace);
    }
    refusals
}

struct Check<'a> {
    objects: &'a Objects,
    storage: &'a Storage,
    label: String,
    refusals: &'a mut Vec<Refusal>,
}

impl Check<'_> {
    fn refuse(&mut self, field: &str, reason: impl Into<String>) {
        let refusal = Refusal::new(format!("{}: {field}", self.label), reason);
        if !self.refusals.contains(&refusal) {
            self.refusals.push(refusal);
        }
    }

    fn object(&mut self, object: &Value, namespace: &str) {
        let group = text(&object["apiVersion"])
            .rsplit_once('/')
            .unwrap_or_default()
            .0;
        let known = KINDS
            .iter()
            .find(|(own, kind, _)| *own == group && object["kind"] == *kind);
        let Some((_, kind, pod)) = known else {
            return self.refuse(
                "this kind",
                "could affect more than the namespace of the drill",
            );
        };
        let (metadata, spec) = (&object["metadata"], &object["spec"]);
        if is_set(&metadata["namespace"]) && metadata["namespace"] != namespace {
            self.refuse("metadata.namespace", "is not the namespace of the drill");
        }
        if entries(&metadata["annotations"]).any(|(key, _)| key.starts_with("external-dns.")) {
            self.refuse(
                "an annotation for external-dns",
                "could take over a host name",
            );
        }
        match *kind {
            "Service" => {
                if is_set(&spec["type"]) && spec["type"] != "ClusterIP" {
                    self.refuse(
                        &format!("type {}", text(&spec["type"])),
                        "leads out of the namespace, or into it",
                    );
                }
                if is_set(&spec["externalIPs"]) {
                    self.refuse("externalIPs", "could take the traffic of other servers");
                }
            }
            "PersistentVolumeClaim" => self.claim(object),
            _ => items(&spec["volumeClaimTemplates"])
                .iter()
                .for_each(|claim| self.claim(claim)),
        }
        if let Some(pod) = object.pointer(pod).filter(|_| !pod.is_empty()) {
            self.pod(pod);
        }
    }

    fn claim(&mut self, claim: &Value) {
        let spec = &claim["spec"];
        for field in ["volumeName", "selector", "dataSource", "dataSourceRef"] {
            if is_set(&spec[field]) {
                self.refuse(&format!("{field} of a claim"), EXISTING_VOLUME);
            }
        }
        let annotated =
            claim["metadata"]["annotations"]["volume.beta.kubernetes.io/storage-class"].as_str();
        let named = annotated.or(spec["storageClassName"].as_str());
        let class = named
            .or(self.storage.default_class.as_deref())
            .unwrap_or_default();
        if named == Some("") {
            self.refuse("the empty storageClassName", EXISTING_VOLUME);
        } else if let Some(volume) = self.storage.free_volumes.get(class) {
            let reason = format!(
                "could mount the existing volume {volume}; choose a class that has no free volumes"
            );
            self.refuse(&format!("the storage class `{class}`"), reason);
        }
    }

    fn pod(&mut self, pod: &Value) {
        for (field, reason) in POD_FIELDS {
            if pod.pointer(field).is_some_and(is_set) {
                self.refuse(&field[1..].replace('/', "."), reason);
            }
        }
        for volume in items(&pod["volumes"]) {
            for (kind, _) in entries(volume)
                .filter(|(kind, one)| !VOLUMES.contains(&kind.as_str()) && !one.is_null())
            {
                self.refuse(
                    &format!("the {kind} volume {}", text(&volume["name"])),
                    "could have existing data",
                );
            }
            if is_set(&volume["ephemeral"]) {
                self.claim(&volume["ephemeral"]["volumeClaimTemplate"]);
            }
            self.needs(
                "PersistentVolumeClaim",
                &volume["persistentVolumeClaim"],
                "claimName",
            );
            self.needs("ConfigMap", &volume["configMap"], "name");
            self.needs("Secret", &volume["secret"], "secretName");
        }
        for container in items(&pod["containers"])
            .iter()
            .chain(items(&pod["initContainers"]))
        {
            if is_set(&container["securityContext"]["privileged"]) {
                self.refuse("a privileged container", "could change its node");
            }
            if items(&container["ports"])
                .iter()
                .any(|port| is_set(&port["hostPort"]))
            {
                self.refuse("hostPort", "could take the traffic of other servers");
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
    }

    /// A new namespace has only what the chart creates, and what Kubernetes adds to each.
    fn needs(&mut self, kind: &str, reference: &Value, field: &str) {
        let name = text(&reference[field]);
        let exists = self.objects.has(kind, name) || name == "kube-root-ca.crt";
        if !name.is_empty() && !exists && !is_set(&reference["optional"]) {
            let reason = "is not created by the chart, and the drill uses no existing one";
            self.refuse(&format!("the {kind} {name}"), reason);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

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
