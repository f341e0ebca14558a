//! A named context of the user's kubeconfig.

use std::time::Duration;

use lifeboat_harness::internal::new_password;
use serde_json::Value;

use crate::chart::{Bounds, Chart, Storage, Summary, render_chart};
use crate::error::{Error, Result};
use crate::json::{items, name_of, text};
use crate::tool::Tool;

/// The namespaces of drills have this prefix, and twelve hexadecimal digits.
pub(super) const PREFIX: &str = "lifeboat-";

/// The time to enter a device code in a browser.
const LOGIN_WITHIN: Duration = Duration::from_mins(5);
const DEFAULT_CLASS_ANNOTATIONS: [&str; 2] = [
    "storageclass.kubernetes.io/is-default-class",
    "storageclass.beta.kubernetes.io/is-default-class",
];

/// Sends the first request of a context. Later requests ignore the user's `kuberc`, so this one has to fail if that file
/// forbids the plugin.
async fn log_in(kubectl: &Tool, context: &str) -> Result<()> {
    // A default output in `kuberc` would conflict with `--raw`.
    let request = ["get", "--raw=/version", "--output="];
    let outcome = kubectl.run_attended(&request, LOGIN_WITHIN).await;
    outcome.map_err(|error| Error::Failed(format!("the login to context `{context}` failed: {error}; check that kubectl works with this context")))
}

fn default_class(classes: &[Value]) -> Option<&Value> {
    let is_default = |class: &&Value| {
        DEFAULT_CLASS_ANNOTATIONS
            .iter()
            .any(|key| class["metadata"]["annotations"][key] == "true")
    };
    classes
        .iter()
        .filter(is_default)
        .max_by_key(|class| text(&class["metadata"]["creationTimestamp"]))
}

pub(crate) fn new_name() -> String {
    format!("{PREFIX}{}", &new_password()[..12])
}

/// A cluster, and the user's login for it.
#[derive(Debug, Clone)]
pub struct Context {
    pub(crate) kubectl: Tool,
    /// How to reach the API server, without a login.
    pub(super) cluster: Value,
}

impl Context {
    /// Finds `kubectl` and a context. It connects only if the context has a login plugin, which can then prompt the user.
    ///
    /// # Errors
    /// If one of them is missing, or the login fails.
    pub async fn find(name: &str) -> Result<Self> {
        let advice = "`kubectl config get-contexts` lists them";
        // For kubectl, an empty name is the current context.
        if name.trim().is_empty() {
            return Err(Error::Input(format!(
                "the name of the context is empty; {advice}"
            )));
        }
        let kubectl = Tool::find("kubectl")?.with_argument(format!("--context={name}"));
        let config = kubectl
            .json(&["config", "view", "--minify", "--flatten", "--output=json"])
            .await;
        let config =
            config.map_err(|error| Error::Input(format!("context `{name}`: {error}; {advice}")))?;
        let cluster = config["clusters"][0]["cluster"].clone();
        if text(&cluster["server"]).is_empty() {
            return Err(Error::Input(format!(
                "context `{name}` has no server; {advice}"
            )));
        }
        if config["users"][0]["user"]["exec"].is_object() {
            log_in(&kubectl, name).await?;
        }
        Ok(Self { kubectl, cluster })
    }

    /// Returns the address of the API server.
    pub fn address(&self) -> &str {
        text(&self.cluster["server"])
    }

    /// Checks a chart, and what its claims would get in this cluster. It changes nothing.
    ///
    /// # Errors
    /// Those of [`check_chart`](crate::check_chart), and if the cluster does not respond.
    pub async fn check(&self, chart: &Chart) -> Result<Summary> {
        let bounds = Bounds {
            namespace: new_name(),
            storage: self.storage().await?,
        };
        let (server, logins) = render_chart(chart, &bounds).await?;
        Ok(Summary::of(&server, &logins))
    }

    pub(crate) async fn list(&self, path: &str) -> Result<Value> {
        self.kubectl
            .json(&["get", "--request-timeout=30s", "--raw", path])
            .await
    }

    pub(crate) async fn storage(&self) -> Result<Storage> {
        let (classes, volumes) = tokio::try_join!(
            self.list("/apis/storage.k8s.io/v1/storageclasses"),
            self.list("/api/v1/persistentvolumes")
        )?;
        let default = default_class(items(&classes["items"]));
        let classes = items(&classes["items"]).iter();
        let free = items(&volumes["items"])
            .iter()
            .filter(|one| one["spec"]["claimRef"].is_null());
        let class_of = |volume: &Value| text(&volume["spec"]["storageClassName"]).to_owned();
        Ok(Storage {
            default_class: default.map(|one| name_of(one).to_owned()),
            free_volumes: free
                .map(|one| (class_of(one), name_of(one).to_owned()))
                .collect(),
            retaining: (classes.filter(|one| one["reclaimPolicy"] == "Retain"))
                .map(|one| name_of(one).to_owned())
                .collect(),
        })
    }

    /// Returns the volumes of a namespace that stay after it.
    pub(crate) async fn retained_volumes(&self, namespace: &str) -> Result<Vec<String>> {
        let volumes = self.list("/api/v1/persistentvolumes").await?;
        let retained = items(&volumes["items"]).iter().filter(|one| {
            one["spec"]["claimRef"]["namespace"] == namespace
                && one["spec"]["persistentVolumeReclaimPolicy"] == "Retain"
        });
        Ok(retained.map(|one| name_of(one).to_owned()).collect())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn beta_annotation_marks_the_default_class() {
        let annotations = json!({ "storageclass.beta.kubernetes.io/is-default-class": "true" });
        let classes = [
            json!({ "metadata": { "name": "old", "annotations": annotations } }),
            json!({ "metadata": { "name": "other" } }),
        ];
        assert_eq!(default_class(&classes).map(name_of), Some("old"));
    }
}
