//! The namespace of a drill. It is deleted by its UID, so never another one of the same name.
//!
//! The checks of a chart do not see what scripts create with `kubectl`. So the namespace itself forbids the access to nodes,
//! the services that lead into it, and traffic to other namespaces.

use std::time::Duration;

use lifeboat_wait::pause_for;
use serde_json::{Value, json};

use super::context::Context;
use super::watchdog::Watchdog;
use crate::error::{Result, io_error};
use crate::json::text;

/// The label whose value is the name of the namespace.
pub(super) const LABEL: &str = "lifeboat-drill";
/// The annotation that changes as long as the drill runs.
pub(super) const HEARTBEAT: &str = "lifeboat-heartbeat";
pub(super) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);
/// The name of the service account, and of the other objects of the drill.
const OWN: &str = "lifeboat";

#[derive(Debug)]
pub(crate) struct Namespace {
    pub(crate) context: Context,
    pub(crate) name: String,
    uid: String,
    /// It deletes the namespace after an interruption. If that fails, a sweep finds it.
    watchdog: Watchdog,
}

/// Returns the arguments and the input of `kubectl` that delete a namespace only if it has these properties.
pub(super) fn deletion(name: &str, preconditions: &Value) -> ([String; 4], Value) {
    let path = format!("--raw=/api/v1/namespaces/{name}");
    let arguments = ["delete", &path, "--filename=-", "--request-timeout=20s"];
    let options =
        json!({ "apiVersion": "v1", "kind": "DeleteOptions", "preconditions": preconditions });
    (arguments.map(str::to_owned), options)
}

impl Namespace {
    /// It fails if the name is in use.
    pub(crate) async fn create(context: &Context, name: &str) -> Result<Self> {
        let labels = json!({
            LABEL: name,
            "app.kubernetes.io/managed-by": OWN,
            "pod-security.kubernetes.io/enforce": "baseline",
        });
        let metadata = json!({ "name": name, "labels": labels, "annotations": { HEARTBEAT: "0" } });
        let object = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": metadata });
        let kubectl = &context.kubectl;
        let command = kubectl.command(&deletion(name, &Value::Null).0);
        let mut watchdog =
            Watchdog::start(command.as_std()).map_err(io_error("starting a shell"))?;
        let created = kubectl
            .send(&["create", "--filename=-", "--output=json"], &object)
            .await?;
        let uid = text(&kubectl.parse(&created)?["metadata"]["uid"]).to_owned();
        watchdog.arm(&deletion(name, &json!({ "uid": uid })).1);
        Ok(Self {
            context: context.clone(),
            name: name.to_owned(),
            uid,
            watchdog,
        })
    }

    /// Adds the limits of the namespace, and returns a kubeconfig whose user has rights only there.
    pub(crate) async fn confine(&self) -> Result<Value> {
        let (name, kubectl) = (&self.name, &self.context.kubectl);
        let (metadata, rbac) = (
            json!({ "name": OWN, "namespace": name }),
            "rbac.authorization.k8s.io",
        );
        let none = json!({ "services.loadbalancers": 0, "services.nodeports": 0, "count/ingresses.networking.k8s.io": 0 });
        let own_pods = json!([{ "podSelector": {} }]);
        // A policy sees the port of the DNS pods, which is 5353 on OpenShift.
        let dns = [53, 5353]
            .map(|port| {
                ["UDP", "TCP"].map(|protocol| json!({ "port": port, "protocol": protocol }))
            })
            .concat();
        let objects = json!([
            { "apiVersion": "v1", "kind": "ResourceQuota", "metadata": metadata, "spec": { "hard": none } },
            { "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata, "spec": {
                "podSelector": {},
                "policyTypes": ["Ingress", "Egress"],
                "ingress": [{ "from": own_pods }],
                "egress": [{ "to": own_pods }, { "ports": dns }],
            } },
            { "apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata },
            { "apiVersion": format!("{rbac}/v1"), "kind": "RoleBinding", "metadata": metadata,
              "roleRef": { "apiGroup": rbac, "kind": "ClusterRole", "name": "admin" },
              "subjects": [{ "kind": "ServiceAccount", "name": OWN, "namespace": name }] },
        ]);
        let list = json!({ "apiVersion": "v1", "kind": "List", "items": objects });
        kubectl.send(&["create", "--filename=-"], &list).await?;
        let token = kubectl
            .run(&[
                "create",
                "token",
                OWN,
                "--namespace",
                name,
                "--duration=24h",
            ])
            .await?;
        Ok(json!({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{ "name": OWN, "cluster": self.context.cluster }],
            "users": [{ "name": OWN, "user": { "token": String::from_utf8_lossy(&token).trim() } }],
            "contexts": [{ "name": name, "context": { "cluster": OWN, "user": OWN, "namespace": name } }],
            "current-context": name,
        }))
    }

    /// Shows to sweeps that the drill runs. It returns only if something else has deleted the namespace.
    pub(crate) fn heartbeat(&self) -> impl Future<Output = ()> + Send + use<> {
        let (kubectl, name, uid) = (
            self.context.kubectl.clone(),
            self.name.clone(),
            self.uid.clone(),
        );
        async move {
            for beat in 1_u64.. {
                pause_for(HEARTBEAT_INTERVAL).await;
                let metadata =
                    json!({ "uid": uid, "annotations": { HEARTBEAT: beat.to_string() } });
                let patch = format!("--patch={}", json!({ "metadata": metadata }));
                let arguments = [
                    "patch",
                    "namespace",
                    &name,
                    "--type=merge",
                    &patch,
                    "--output=json",
                    "--request-timeout=5s",
                ];
                match kubectl.json(&arguments).await {
                    Ok(own) if own["metadata"]["deletionTimestamp"].is_string() => return,
                    Err(error) if error.to_string().contains("(NotFound)") => return,
                    Ok(_) | Err(_) => {}
                }
            }
        }
    }

    /// Begins the deletion, which Kubernetes completes.
    pub(crate) async fn delete(&mut self) -> Result<()> {
        let (arguments, options) = deletion(&self.name, &json!({ "uid": self.uid }));
        let deleted = self
            .context
            .kubectl
            .send(&arguments.each_ref().map(String::as_str), &options)
            .await;
        self.watchdog.dismiss();
        deleted.map(drop)
    }
}
