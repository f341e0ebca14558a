//! A named context of the user's kubeconfig.

use lifeboat_harness::observed::new_password;
use serde_json::Value;

use crate::chart::{Bounds, Chart, Storage, Summary, render_chart};
use crate::error::{Error, Result};
use crate::json::{items, name_of, text};
use crate::tool::Tool;

/// The namespaces of drills have this prefix, and twelve hexadecimal digits.
pub(super) const PREFIX: &str = "lifeboat-";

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
    /// Finds `kubectl` and a context. It does not connect.
    ///
    /// # Errors
    /// If one of them is missing.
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
        let classes = items(&classes["items"]).iter();
        let defaults = (classes.clone()).filter(|one| {
            one["metadata"]["annotations"]["storageclass.kubernetes.io/is-default-class"] == "true"
        });
        let default = defaults.max_by_key(|one| text(&one["metadata"]["creationTimestamp"]));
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
