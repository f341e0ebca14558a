//! The faults of a release on Kubernetes.

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::{Duration, Instant};

use futures_util::future::{join_all, maybe_done};
use lifeboat_wait::pause_for;

use crate::environment::context::DrillContext;
use crate::environment::observation::is_on_no_server;
use crate::environment::operation::Operation;
use crate::environment::step_error::{Outcome, not_run};
use crate::environment::workload::Publisher;
use crate::history::{Event, OutsideOperation, Presence};
use crate::model::is_stream_full;
use lifeboat_spec::internal::PODS_WITHIN;

/// How long pods may take at the end of a drill whose step has failed.
const AFTER_FAILURE: Duration = Duration::from_secs(10);
const WRITTEN_WITHIN: Duration = Duration::from_secs(45);
const ROUND: Duration = Duration::from_secs(1);
const STOPS_INTERVAL: Duration = Duration::from_millis(50);

impl DrillContext<'_> {
    /// Changes the pods of these nodes, or all pods, and records that as a fault.
    pub(crate) async fn change_release(
        &self,
        fault: &str,
        nodes: &[String],
        operation: Operation,
        within: Option<Duration>,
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
        self.track_stores().await;
        // Helm renders and applies a chart for seconds, during which all servers still work.
        let (is_upgrade, mut serving) = (
            matches!(operation, Operation::Upgrade(_)),
            self.serving_pods(),
        );
        let within = within.unwrap_or(PODS_WITHIN);
        let mut change = pin!(maybe_done(
            release.change(cluster, operation, &ordinals, within)
        ));
        if is_upgrade && !serving.is_empty() {
            tokio::select! {
                _ = self.next_stops(&mut serving) => {}
                () = &mut change => {}
            }
        }
        self.record(Event::FaultStarted {
            fault: fault.to_owned(),
            node: node.clone(),
        });
        change.as_mut().await;
        if let Some(note) = change.take_output().transpose()?.flatten() {
            self.note(note);
        }
        self.record(Event::FaultInjected { node });
        self.track_stores().await;
        Ok(())
    }

    /// Completes what the steps have begun, and checks what the clients of the drill would not notice, because they bypass
    /// the service.
    pub(crate) async fn finish_release(&self) {
        let Some((release, spec)) = self
            .clusters
            .release()
            .zip(self.setup.cluster.release.as_ref())
        else {
            return;
        };
        (self.recorder.listener).stage("waiting until all pods are ready");
        if !self.intent.lock().is_finished() {
            let waited = release.wait_ready(self.cluster(), AFTER_FAILURE).await;
            waited.unwrap_or_else(|error| self.note(error.reason().to_owned()));
            if let Some(reason) = release.jetstream_error().await {
                self.note(reason);
            }
            return;
        }
        let finished = async {
            release.wait_ready(self.cluster(), spec.within).await?;
            if let Some(reason) = release.find_outdated_pod().await? {
                self.note(format!("{reason}, so the rollout is restarted"));
                self.change_release("restart", &[], Operation::Restart, Some(spec.within))
                    .await?;
            }
            if let Some(harm) = release.find_harm(&spec.may_change).await? {
                return Err(not_run(harm));
            }
            let checks = self.publishers.iter().map(|one| self.check_writes(one));
            join_all(checks).await.into_iter().collect::<Outcome>()
        };
        if let Err(error) = finished.await {
            let mut reason = format!("after the last step, {}", error.reason());
            if let Some(cause) = release
                .jetstream_error()
                .await
                .filter(|cause| !reason.contains(cause))
            {
                reason = format!("{reason}; {cause}");
            }
            self.record(Event::DrillAborted { reason });
        }
    }

    /// Checks that a stream still takes the messages of the workload, or is full. New limits of the servers can reject them,
    /// and still let the small probe at the end through.
    async fn check_writes(&self, publisher: &Publisher) -> Outcome {
        let name = publisher.stream();
        let intended = self.intent.lock().intended(self.stream(name)?);
        let is_due = intended.is_some_and(|one| {
            one.presence == Presence::Present && one.has_quorum && one.accepts_messages
        });
        // The final read reports a stream that is gone.
        if !is_due || is_on_no_server(self.cluster(), name).await {
            return Ok(());
        }
        let (mode, began) = (publisher.mode(), Instant::now());
        let _earlier = publisher.take_last_failure();
        let mut failure = None;
        while began.elapsed() < WRITTEN_WITHIN {
            let acknowledged = (publisher.publish_many(mode, mode.messages().into(), ROUND)).await;
            failure = publisher.take_last_failure().or(failure);
            if acknowledged > 0 || failure.as_deref().is_some_and(is_stream_full) {
                return Ok(());
            }
        }
        Err(not_run(format!(
            "{name} has acknowledged no message of the workload within {WRITTEN_WITHIN:?}; the last error: {}",
            failure.as_deref().unwrap_or("none")
        )))
    }

    /// Returns the name and the container of each server of a release that runs, and is not being shut down.
    pub(crate) fn serving_pods(&self) -> BTreeSet<(String, String)> {
        (self.clusters.release()).map_or_else(BTreeSet::new, |release| release.serving())
    }

    /// Records each server that begins to stop as a fault, until it is dropped. A script does not announce its faults.
    pub(crate) async fn observe_stops(&self) -> ! {
        let mut before = self.serving_pods();
        if self.clusters.release().is_none() {
            std::future::pending::<()>().await;
        }
        loop {
            for node in self.next_stops(&mut before).await {
                self.record(Event::FaultStarted {
                    fault: String::from("stop"),
                    node: node.clone(),
                });
                self.record(Event::FaultInjected { node });
            }
            self.track_stores().await;
        }
    }

    /// Notices when a release has lost the files of all its servers.
    pub(crate) async fn track_stores(&self) {
        if let Some(release) = self.clusters.release() {
            let now = release.stores().await;
            let are_lost = self.outside.lock().stores.update(now);
            for stream in self.followed_streams().into_iter().filter(|_| are_lost) {
                let operation = OutsideOperation::Gone;
                self.record(Event::Outside { stream, operation });
            }
        }
    }

    /// Waits until servers begin to stop, and returns their names. It keeps `serving` up to date.
    async fn next_stops(&self, serving: &mut BTreeSet<(String, String)>) -> Vec<String> {
        loop {
            pause_for(STOPS_INTERVAL).await;
            let before = std::mem::replace(serving, self.serving_pods());
            let stopped = Vec::from_iter(before.difference(serving).map(|one| one.0.clone()));
            if !stopped.is_empty() {
                return stopped;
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
