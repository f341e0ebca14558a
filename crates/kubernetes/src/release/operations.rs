//! What the steps of a drill do to a release. Each checks that it has happened.

use std::collections::BTreeSet;
use std::time::Duration;

use lifeboat_wait::{Probe, pause_for, until};

use super::pod::{Pod, Slot};
use super::readiness::{Goal, rolls_out};
use super::state::Release;
use crate::chart::{Chart, find_hidden_changes};
use crate::error::{Error, Result};
use crate::json::{name_of, setting, text};

const KILLED_WITHIN: Duration = Duration::from_secs(30);
/// How long a `StatefulSet` may take to create a claim again. Before Kubernetes 1.27, it does that only with a new pod.
const CLAIMED_WITHIN: Duration = Duration::from_secs(10);

impl Release {
    /// Deletes the pods with these ordinals, or all, at the same time, and waits until they are gone. Kubernetes creates them again.
    ///
    /// # Errors
    /// If a request fails, or a pod or a claim stays.
    pub async fn delete_pods(
        &self,
        ordinals: &[usize],
        with_volumes: bool,
        within: Duration,
    ) -> Result<()> {
        let existing = self.slots().into_iter().filter(|(_, slot)| slot.has_pod);
        let ordinals = match ordinals {
            [] => existing.map(|(ordinal, _)| ordinal).collect(),
            ordinals => ordinals.to_vec(),
        };
        if ordinals.is_empty() {
            return Err(Error::Failed(String::from("the release has no pod")));
        }
        let pods: Vec<Pod> = ordinals
            .iter()
            .map(|one| Ok(self.slot(*one)?.pod))
            .collect::<Result<_>>()?;
        let claims =
            BTreeSet::from_iter(pods.iter().flat_map(Pod::claims).filter(|_| with_volumes));
        let mut old_claims = self.claims().await?;
        old_claims.retain(|(name, _)| claims.contains(&**name));
        // A claim stays as long as its pod. Deleted later, it would already be that of the next pod.
        self.delete("persistentvolumeclaim", claims.iter().copied())
            .await?;
        self.delete("pod", pods.iter().map(|pod| &*pod.name))
            .await?;
        let is_old = |slot: &Slot| slot.has_pod && pods.iter().any(|old| old.uid == slot.pod.uid);
        self.wait_observed(within, |slot| {
            is_old(slot).then(|| format!("pod {} is still there", slot.pod.name))
        })
        .await?;
        if claims.is_empty() {
            return Ok(());
        }
        self.wait_for_claims(within, |now| {
            now.intersection(&old_claims)
                .next()
                .map(|(name, _)| name.clone())
        })
        .await?;
        let find_missing = |now: &Claims| {
            claims
                .iter()
                .find(|name| now.iter().all(|(own, _)| own != *name))
                .map(ToString::to_string)
        };
        if self
            .wait_for_claims(CLAIMED_WITHIN, find_missing)
            .await
            .is_err()
        {
            let slots = self.slots();
            let waiting = ordinals
                .iter()
                .filter_map(|one| slots.get(one))
                .filter(|slot| slot.has_pod && slot.pod.spec["nodeName"].is_null());
            self.delete("pod", waiting.map(|slot| &*slot.pod.name))
                .await?;
        }
        Ok(())
    }

    async fn delete(&self, kind: &str, names: impl Iterator<Item = &str>) -> Result<()> {
        let names = Vec::from_iter(names);
        if !names.is_empty() {
            self.kubectl
                .run(&[&["delete", kind, "--wait=false"], &names[..]].concat())
                .await?;
        }
        Ok(())
    }

    pub(super) async fn claims(&self) -> Result<Claims> {
        let claims = self.list("persistentvolumeclaims").await?;
        Ok(claims
            .iter()
            .map(|one| {
                (
                    name_of(one).to_owned(),
                    text(&one["metadata"]["uid"]).to_owned(),
                )
            })
            .collect())
    }

    /// Waits until `find` names no claim.
    async fn wait_for_claims(
        &self,
        within: Duration,
        find: impl Fn(&Claims) -> Option<String>,
    ) -> Result<()> {
        let met = until(within, || async {
            let seen = match self.claims().await.map(|claims| find(&claims)) {
                Ok(None) => return Probe::Ready(()),
                Ok(Some(name)) => format!("claim {name}"),
                Err(error) => error.to_string(),
            };
            pause_for(Duration::from_millis(300)).await;
            Probe::Pending(seen)
        });
        met.await
            .map_err(|late| Error::Failed(format!("the volumes were not deleted: {late}")))
    }

    /// Ends a server without a shutdown. Kubernetes starts it again in the same pod.
    ///
    /// # Errors
    /// If its image has no program that can send the signal, or the server survives.
    pub async fn kill(&self, ordinal: usize) -> Result<()> {
        let Slot { pod, .. } = self.slot(ordinal)?;
        let container = pod.running_container();
        let container = container
            .ok_or_else(|| Error::Failed(format!("the server of pod {} does not run", pod.name)))?;
        let pid_file = text(setting(&self.server.config, &["pid_file", "pidfile"]));
        let stop = format!("--signal=stop={pid_file}");
        // The first process of a container ignores a SIGKILL from inside. Go ends a program at once after a SIGABRT too.
        let command = match pod.spec["shareProcessNamespace"] == true {
            true => vec!["nats-server", stop.trim_end_matches('=')],
            false => vec!["sh", "-c", "kill -ABRT 1"],
        };
        // The command can end with its container.
        let sent = self
            .kubectl
            .run(
                &[
                    &[
                        "exec",
                        &pod.name,
                        "--container",
                        &self.server.container,
                        "--",
                    ],
                    &command[..],
                ]
                .concat(),
            )
            .await;
        let is_open = |slot: &Slot| {
            let is_own = slot.has_pod && slot.pod.uid == pod.uid;
            (is_own && slot.pod.exit_code_of(container).is_none()).then(String::new)
        };
        self.wait_observed(KILLED_WITHIN, is_open).await.map_err(|_| {
            let cause = sent.err().map_or_else(String::new, |error| format!(": {error}"));
            Error::Failed(format!("the server of pod {} survived `{}`{cause}; that needs `sh` in its image, or shareProcessNamespace", pod.name, command.join(" ")))
        })?;
        let now = self.slot(ordinal).ok();
        match now.and_then(|slot| slot.pod.exit_code_of(container)) {
            Some(code) if code != 0 => Ok(()),
            _ => Err(Error::Failed(format!(
                "something else has stopped the server of pod {} before it was killed",
                pod.name
            ))),
        }
    }

    /// Sets the number of pods, and waits until their servers run.
    ///
    /// # Errors
    /// If a request fails, or they do not.
    pub async fn scale(&self, pods: usize, within: Duration) -> Result<()> {
        let set = self.stateful_set().await?;
        self.kubectl
            .run(&[
                "scale",
                "statefulset",
                name_of(&set),
                &format!("--replicas={pods}"),
            ])
            .await?;
        self.wait_for(Goal::Running, within).await
    }

    /// Replaces the pods one at a time, and waits until all are ready.
    ///
    /// # Errors
    /// If the `StatefulSet` would not do that, or the pods do not become ready.
    pub async fn restart_rollout(&self, within: Duration) -> Result<()> {
        let set = self.stateful_set().await?;
        if !rolls_out(&set) {
            return Err(Error::Failed(String::from(
                "the updateStrategy of the StatefulSet does not replace all pods; use `delete_pod` for each",
            )));
        }
        self.kubectl
            .run(&["rollout", "restart", "statefulset", name_of(&set)])
            .await?;
        self.wait_for(Goal::Ready, within).await
    }

    /// Upgrades the release, and waits until its pods are ready. Returns whether all pods were replaced.
    ///
    /// # Errors
    /// If the chart is refused or rejected, or the pods do not become ready.
    pub async fn upgrade(&self, chart: &Chart, within: Duration) -> Result<bool> {
        let before = BTreeSet::from_iter(self.slots().into_values().map(|slot| slot.pod.uid));
        let hidden = Box::pin(find_hidden_changes(&self.chart, chart, self.namespace())).await?;
        self.hidden_changes.lock().await.extend(hidden);
        self.run_helm("upgrade", chart, within).await?;
        self.wait_for(Goal::Ready, within).await?;
        Ok(self
            .slots()
            .values()
            .all(|slot| !slot.has_pod || !before.contains(&slot.pod.uid)))
    }
}

/// The name and the UID of each claim.
pub(super) type Claims = BTreeSet<(String, String)>;
