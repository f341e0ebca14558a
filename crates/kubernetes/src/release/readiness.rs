//! Waits for the pods that the `StatefulSet` asks for.

use std::time::Duration;

use lifeboat_wait::{Probe, until};
use serde_json::Value;

use super::pod::Slot;
use super::state::Release;
use crate::error::{Error, Result};
use crate::json::text;

/// The reasons for which a container of a new release will never start.
const HOPELESS: [&str; 4] = [
    "ImagePullBackOff",
    "ErrImageNeverPull",
    "InvalidImageName",
    "CreateContainerConfigError",
];
const MAX_RESTARTS: u64 = 3;

/// What to wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Goal {
    /// There are as many pods as the `StatefulSet` asks for, and their servers respond.
    Running,
    /// They are also ready, and no rollout is under way.
    Ready,
    /// Like `Ready`, but a pod that can't start ends the wait.
    Installed,
}

/// Whether Kubernetes replaces all pods after a change.
pub(super) fn rolls_out(set: &Value) -> bool {
    let strategy = &set["spec"]["updateStrategy"];
    strategy["type"] != "OnDelete"
        && strategy["rollingUpdate"]["partition"].as_u64().unwrap_or(0) == 0
}

fn only_set(sets: Vec<Value>) -> Result<Value, String> {
    let [set] = <[Value; 1]>::try_from(sets).map_err(|sets| {
        format!(
            "the namespace has {} StatefulSets with servers; a drill follows one",
            sets.len()
        )
    })?;
    Ok(set)
}

/// Says why a pod does not meet a goal.
fn obstacle(slot: &Slot, set: &Value, goal: Goal) -> Option<String> {
    let pod = &slot.pod;
    let state = if !slot.has_pod || pod.is_terminating {
        "is being replaced"
    } else if let Some(obstacle) = &pod.obstacle {
        return Some(format!("pod {}: {obstacle}", pod.name));
    } else if !slot.has_server {
        "has no server that responds"
    } else if goal == Goal::Running {
        return None;
    } else if !pod.is_ready {
        "is not ready"
    } else if rolls_out(set) && pod.revision != text(&set["status"]["updateRevision"]) {
        "waits for its update"
    } else {
        return None;
    };
    Some(format!("pod {} {state}", pod.name))
}

impl Release {
    /// Requests the `StatefulSet`s with servers. Scripts can have deleted, renamed or added one.
    pub(super) async fn stateful_sets(&self) -> Result<Vec<Value>> {
        Ok(self.with_servers(&self.list("statefulsets").await?))
    }

    pub(super) async fn stateful_set(&self) -> Result<Value> {
        only_set(self.stateful_sets().await?).map_err(Error::Failed)
    }

    /// Waits until the pods meet a goal.
    ///
    /// # Errors
    /// [`Error::Release`] if they do not, and [`Error::Failed`] if that is unknown.
    pub async fn wait_for(&self, goal: Goal, within: Duration) -> Result<()> {
        let met = until(within, || async {
            let watched = self.with_servers(&self.sets.borrow());
            let mut obstacle = self.find_obstacles(watched, goal);
            // The watch may not have seen the last change yet.
            if obstacle.is_none() {
                obstacle = (self.stateful_sets().await).map_or_else(
                    |error| Some(error.to_string()),
                    |sets| self.find_obstacles(sets, goal),
                );
            }
            match obstacle {
                None => Probe::Ready(Ok(())),
                Some(seen) if goal == Goal::Installed && self.is_hopeless() => {
                    Probe::Ready(Err(seen))
                }
                Some(seen) => Probe::Pending(seen),
            }
        });
        let seen = match met.await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(seen)) => format!("the pods do not start: {seen}"),
            Err(late) => format!("the pods are not ready: {late}"),
        };
        let unknown = |error| Error::Failed(format!("the state of the pods is unknown: {error}"));
        self.stateful_sets().await.map_err(unknown)?;
        let cause = self.last_words(&seen).await;
        Err(Error::Release(seen + &cause))
    }

    fn is_hopeless(&self) -> bool {
        self.slots().values().any(|Slot { pod, .. }| {
            let obstacle = pod.obstacle.as_deref().unwrap_or_default();
            pod.restarts() >= MAX_RESTARTS
                || HOPELESS.iter().any(|reason| obstacle.starts_with(reason))
        })
    }

    fn find_obstacles(&self, sets: Vec<Value>, goal: Goal) -> Option<String> {
        let set = match only_set(sets) {
            Ok(set) => set,
            Err(reason) => return Some(reason),
        };
        if set["status"]["observedGeneration"] != set["metadata"]["generation"] {
            return Some(String::from("Kubernetes has not begun the change"));
        }
        let wanted =
            usize::try_from(set["spec"]["replicas"].as_u64().unwrap_or(1)).unwrap_or(usize::MAX);
        let (slots, own) = (self.slots(), format!("{}-", text(&set["metadata"]["name"])));
        let mut obstacles = Vec::from_iter(
            (0..wanted.min(lifeboat_harness::MAX_NODES + 1)).filter_map(|ordinal| {
                match slots
                    .get(&ordinal)
                    .filter(|slot| slot.pod.name == format!("{own}{ordinal}"))
                {
                    Some(slot) => obstacle(slot, &set, goal),
                    None => Some(format!("pod {own}{ordinal} does not exist")),
                }
            }),
        );
        let surplus = slots.range(wanted..).filter(|(_, slot)| slot.has_pod);
        obstacles.extend(surplus.map(|(_, slot)| format!("pod {} still exists", slot.pod.name)));
        (!obstacles.is_empty()).then(|| obstacles.join("; "))
    }

    /// Waits until the observed pods meet a condition, which describes what it sees otherwise.
    pub(super) async fn wait_observed(
        &self,
        within: Duration,
        find_obstacle: impl Fn(&Slot) -> Option<String>,
    ) -> Result<()> {
        let met = until(within, || async {
            self.slots()
                .values()
                .find_map(&find_obstacle)
                .map_or(Probe::Ready(()), Probe::Pending)
        });
        met.await.map_err(|late| Error::Failed(late.to_string()))
    }
}
