//! The live status of a drill: its current step, cluster, load and latest fault.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::environment::{LoadCounters, Throughput};
use crate::report::{align_lines, cluster_lines, workload_lines};
use lifeboat_check::history::{Event, Observation};

/// The most lines below the first.
const MAX_DETAILS: usize = 12;

/// The state of a running drill.
#[derive(Debug, Default)]
pub(super) struct LiveStatus {
    activity: String,
    cluster: Observation,
    counters: Option<Arc<LoadCounters>>,
    throughput: Throughput,
    fault: Option<LatestFault>,
}

/// The latest fault, and how long the recovery took.
#[derive(Debug)]
struct LatestFault {
    description: String,
    started: Instant,
    /// The stream that recovered last, and the time since the fault.
    recovery: Option<(String, Duration)>,
}

impl LiveStatus {
    pub(super) fn set_activity(&mut self, text: &str) {
        text.clone_into(&mut self.activity);
    }

    pub(super) fn activity(&self) -> &str {
        &self.activity
    }

    pub(super) fn set_counters(&mut self, counters: &Arc<LoadCounters>) {
        self.counters.get_or_insert_with(|| Arc::clone(counters));
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other events are shown as steps and notes"
    )]
    pub(super) fn update(&mut self, event: &Event, now: Instant) {
        match event {
            Event::ClusterObserved { seen } => self.cluster.clone_from(seen),
            Event::FaultStarted { fault, node } => {
                self.fault = Some(LatestFault {
                    description: format!("{fault} {node}"),
                    started: now,
                    recovery: None,
                });
            }
            Event::Recovered { stream } => {
                if let Some(fault) = &mut self.fault {
                    let after = now.duration_since(fault.started);
                    fault.recovery = Some((stream.clone(), after));
                }
            }
            _ => {}
        }
    }

    /// Returns the first line, and the details below it. Without details, the first line contains the most important
    /// ones.
    pub(super) fn lines(&mut self, now: Instant, has_details: bool) -> (String, Vec<String>) {
        let mut details = if has_details {
            self.details(now)
        } else {
            Vec::new()
        };
        details.truncate(MAX_DETAILS);
        if details.is_empty() {
            (self.summary(now), details)
        } else {
            (self.activity.clone(), details)
        }
    }

    /// Returns the lines below the current step. Empty until the cluster was observed.
    fn details(&mut self, now: Instant) -> Vec<String> {
        if self.cluster.nodes.is_empty() {
            return Vec::new();
        }
        let mut rows = cluster_lines(&self.cluster);
        if let Some(counters) = &self.counters {
            rows.extend(workload_lines(&self.throughput.sample(now, counters)));
        }
        if let Some(fault) = &self.fault {
            rows.push(("fault", fault.describe(now)));
        }
        align_lines(&rows, "    ")
    }

    /// Returns the status in one line, for when several drills run.
    fn summary(&mut self, now: Instant) -> String {
        let mut parts = Vec::new();
        if let Some(fault) = &self.fault {
            let since = now.duration_since(fault.started).as_secs_f64();
            parts.push(format!("fault + {since:.1} s"));
        }
        if let Some(counters) = &self.counters {
            let load = self.throughput.sample(now, counters);
            parts.push(format!("{:.0}/s", load.acknowledged_per_second));
        }
        parts.push(self.activity.clone());
        parts.join(" · ")
    }
}

impl LatestFault {
    fn describe(&self, now: Instant) -> String {
        let since = now.duration_since(self.started).as_secs_f64();
        let recovery = self.recovery.as_ref().map(|(stream, after)| {
            let after = after.as_secs_f64();
            format!(", {stream} in sync after {after:.1} s")
        });
        format!(
            "{} {since:.1} s ago{}",
            self.description,
            recovery.unwrap_or_default()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use lifeboat_check::history::{NodeObservation, NodeStatus};

    #[test]
    fn shows_cluster_load_and_latest_fault() {
        let (mut status, started) = (LiveStatus::default(), Instant::now());
        status.set_activity("4/5 wait for 3 replicas of ORDERS");
        assert_eq!(status.details(started), [""; 0]);
        let seen = Observation {
            nodes: vec![NodeObservation {
                node: String::from("n1"),
                state: NodeStatus::Stopped,
                leads_meta: false,
            }],
            streams: Vec::new(),
        };
        status.update(&Event::ClusterObserved { seen }, started);
        status.set_counters(&Arc::default());
        let (fault, node) = (String::from("kill"), String::from("n1"));
        status.update(&Event::FaultStarted { fault, node }, started);
        let stream = String::from("ORDERS");
        let recovered = started + Duration::from_secs(2);
        status.update(&Event::Recovered { stream }, recovered);
        let now = started + Duration::from_millis(3500);
        let details = status.details(now);
        assert_eq!(details.len(), 4);
        assert_eq!(details[0], "    nodes     n1 stopped");
        assert_eq!(
            details[3],
            "    fault     kill n1 3.5 s ago, ORDERS in sync after 2.0 s"
        );
        let summary = status.summary(now);
        assert_eq!(
            summary,
            "fault + 3.5 s · 0/s · 4/5 wait for 3 replicas of ORDERS"
        );
    }
}
