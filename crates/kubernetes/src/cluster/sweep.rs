//! Removes the namespaces of drills that were killed. It watches their heartbeats, so it depends on no clock, and finds the
//! drills of other machines too.

use std::collections::BTreeMap;
use std::time::Duration;

use lifeboat_wait::{Probe, pause_for, until};
use serde_json::{Value, json};

use super::context::{Context, PREFIX};
use super::namespace::{HEARTBEAT, HEARTBEAT_INTERVAL, LABEL, deletion};
use crate::error::{Error, Result};
use crate::json::{items, name_of};

const MISSED_HEARTBEATS: u32 = 4;
const DELETED_WITHIN: Duration = Duration::from_secs(180);

/// The namespaces of drills in a cluster.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Sweep {
    /// Those whose drills have ended.
    pub abandoned: Vec<String>,
    /// Those whose drills run.
    pub running: Vec<String>,
    /// The volumes of abandoned ones that their storage class retains.
    pub retained_volumes: Vec<String>,
}

/// A copy of such a namespace has another name than its label.
fn is_of_drill(namespace: &Value) -> bool {
    let (name, metadata) = (name_of(namespace), &namespace["metadata"]);
    let suffix = name.strip_prefix(PREFIX).unwrap_or_default();
    suffix.len() == 12
        && suffix.bytes().all(|byte| byte.is_ascii_alphanumeric())
        && metadata["labels"][LABEL] == name
        && metadata["annotations"][HEARTBEAT].is_string()
}

impl Context {
    /// Returns the metadata of each namespace of a drill.
    async fn namespaces(&self) -> Result<BTreeMap<String, Value>> {
        let list = self
            .list(&format!("/api/v1/namespaces?labelSelector={LABEL}"))
            .await?;
        let own = items(&list["items"]).iter().filter(|one| is_of_drill(one));
        Ok(own
            .map(|one| (name_of(one).to_owned(), one["metadata"].clone()))
            .collect())
    }

    /// Finds the abandoned namespaces, which takes 40 seconds. Unless it `is_dry_run`, it deletes them, and waits for that.
    ///
    /// # Errors
    /// If a request fails, or a namespace stays.
    pub async fn sweep(&self, is_dry_run: bool) -> Result<Sweep> {
        let is_deleted = |metadata: &Value| metadata["deletionTimestamp"].is_string();
        let (before, mut sweep) = (self.namespaces().await?, Sweep::default());
        if !before.values().all(is_deleted) {
            pause_for(HEARTBEAT_INTERVAL * MISSED_HEARTBEATS).await;
        }
        for (name, now) in self.namespaces().await? {
            let is_silent = before.get(&name).is_some_and(|earlier| {
                earlier["uid"] == now["uid"]
                    && earlier["annotations"][HEARTBEAT] == now["annotations"][HEARTBEAT]
            });
            if !is_silent && !is_deleted(&now) {
                sweep.running.push(name);
                continue;
            }
            sweep
                .retained_volumes
                .extend(self.retained_volumes(&name).await?);
            if !is_dry_run && !is_deleted(&now) {
                let (arguments, options) = deletion(
                    &name,
                    &json!({ "uid": now["uid"], "resourceVersion": now["resourceVersion"] }),
                );
                self.kubectl
                    .send(&arguments.each_ref().map(String::as_str), &options)
                    .await?;
            }
            sweep.abandoned.push(name);
        }
        if !is_dry_run {
            self.wait_deleted(&sweep.abandoned).await?;
        }
        Ok(sweep)
    }

    async fn wait_deleted(&self, names: &[String]) -> Result<()> {
        let deleted = until(DELETED_WITHIN, || async {
            match self.namespaces().await {
                Ok(all) => match names.iter().find(|name| all.contains_key(*name)) {
                    Some(name) => Probe::Pending(format!(
                        "namespace {name}; see `kubectl describe namespace {name}`"
                    )),
                    None => Probe::Ready(()),
                },
                Err(error) => Probe::Pending(error.to_string()),
            }
        });
        (deleted.await).map_err(|late| {
            Error::Release(format!("Kubernetes has not finished the deletion: {late}"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::context::new_name;

    #[test]
    fn new_namespace_is_recognized_and_its_copy_is_not() {
        let label = new_name();
        let namespace = |name: &str| {
            let (labels, annotations) = (json!({ LABEL: label }), json!({ HEARTBEAT: "1" }));
            json!({ "metadata": { "name": name, "labels": labels, "annotations": annotations } })
        };
        assert!(is_of_drill(&namespace(&label)));
        assert!(!is_of_drill(&namespace(&new_name())));
    }
}
