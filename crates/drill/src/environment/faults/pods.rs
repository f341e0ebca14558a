//! The faults of a release on Kubernetes.

use std::time::Duration;

use crate::environment::context::DrillContext;
use crate::environment::operation::Operation;
use crate::environment::step_error::{Outcome, not_run};
use crate::history::Event;
use crate::spec::{PODS_WITHIN, Within};

/// How long pods may take at the end of a drill whose step has failed.
const AFTER_FAILURE: Duration = Duration::from_secs(10);

impl DrillContext<'_> {
    /// Changes the pods of these nodes, or all pods, and records that as a fault.
    pub(crate) async fn change_release(
        &self,
        fault: &str,
        nodes: &[String],
        operation: Operation,
        within: Option<Within>,
    ) -> Outcome {
        let (cluster, release) = (self.cluster(), self.clusters.release());
        let release = release.ok_or_else(|| not_run("the drill has no release"))?;
        let ordinal = |name: &String| {
            cluster
                .index_of(name)
                .ok_or_else(|| not_run(format!("{name} has no pod yet")))
        };
        let ordinals = nodes.iter().map(ordinal).collect::<Outcome<Vec<_>>>()?;
        let node = match nodes {
            [] => super::names_of(&cluster.nodes()),
            nodes => nodes.join(", "),
        };
        self.record(Event::FaultStarted {
            fault: fault.to_owned(),
            node: node.clone(),
        });
        let within = within.map_or(PODS_WITHIN, |within| *within);
        if let Some(note) = release
            .change(cluster, (operation, &ordinals), within)
            .await?
        {
            self.note(note);
        }
        self.record(Event::FaultInjected { node });
        Ok(())
    }

    /// Waits for the rollouts and restarts that the last steps have begun. The clients of the drill bypass the service, so they
    /// would not notice that a pod never becomes ready.
    pub(crate) async fn wait_for_pods(&self) {
        let Some((release, spec)) = self
            .clusters
            .release()
            .zip(self.setup.cluster.release.as_ref())
        else {
            return;
        };
        self.recorder
            .listener
            .stage("waiting until all pods are ready");
        let has_succeeded = self.intent.lock().is_finished();
        let within = if has_succeeded {
            spec.within
        } else {
            AFTER_FAILURE
        };
        if let Err(error) = release.wait_ready(self.cluster(), within).await {
            let reason = format!("after the last step, {}", error.reason());
            match has_succeeded {
                true => self.record(Event::DrillAborted { reason }),
                false => self.note(reason),
            }
        }
    }

    /// Records the servers that have panicked. Kubernetes has started them again.
    pub(crate) fn record_pod_exits(&self) {
        let (panics, restarts) = self
            .clusters
            .release()
            .map(|release| release.exits())
            .unwrap_or_default();
        restarts.into_iter().for_each(|text| self.note(text));
        for (node, text) in panics {
            self.record(Event::ServerPanicked { node, text });
        }
    }
}
