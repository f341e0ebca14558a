//! Lets short faults share one start of the service and its servers.
//!
//! A flawless run counts for all its faults. After any other, each fault runs alone, which shows the one that matters.

use super::drills::ServiceDrill;

/// Each has the name of its run, and takes less time than the default `ack_wait`. `delay` comes first, because a drill waits less after the other faults.
const GROUPS: [(ServiceDrill, &[ServiceDrill]); 3] = {
    use ServiceDrill as Drill;
    [
        (
            Drill::ServerFaults,
            &[Drill::KilledLeader, Drill::FullRestart, Drill::LostDisk],
        ),
        (
            Drill::NetworkFaults,
            &[
                Drill::Delay,
                Drill::LostPublish,
                Drill::RejectedPublish,
                Drill::LostAcknowledgement,
                Drill::LostDelivery,
                Drill::LostWorkerAcknowledgement,
                Drill::Disconnect,
                Drill::ShortOutage,
            ],
        ),
        (
            Drill::WorkFaults,
            &[
                Drill::DependencyOutage,
                Drill::MalformedMessage,
                Drill::Deployment,
            ],
        ),
    ]
};
/// They wait for `ack_wait` or for many starts, so they begin first.
const LONG_DRILLS: [ServiceDrill; 4] = [
    ServiceDrill::Outage,
    ServiceDrill::Backlog,
    ServiceDrill::SlowJob,
    ServiceDrill::Crash,
];

/// The faults of one run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    pub drill: ServiceDrill,
    pub faults: Vec<ServiceDrill>,
    pub(crate) has_real_timers: bool,
}

impl Batch {
    pub fn single(drill: ServiceDrill) -> Self {
        Self {
            drill,
            faults: vec![drill],
            has_real_timers: false,
        }
    }

    pub fn with_real_timers(drill: ServiceDrill) -> Self {
        Self {
            has_real_timers: true,
            ..Self::single(drill)
        }
    }

    pub fn is_shared(&self) -> bool {
        self.faults.len() > 1
    }

    /// Returns the runs in the order in which they should start.
    pub fn combine(drills: &[ServiceDrill]) -> Vec<Self> {
        let groups = GROUPS.into_iter().map(|(drill, members)| Self {
            drill,
            faults: members
                .iter()
                .copied()
                .filter(|member| drills.contains(member))
                .collect(),
            has_real_timers: false,
        });
        let mut batches: Vec<_> = groups.filter(Self::is_shared).collect();
        let is_left =
            |drill: &ServiceDrill| batches.iter().all(|batch| !batch.faults.contains(drill));
        let others: Vec<_> = drills
            .iter()
            .copied()
            .filter(is_left)
            .map(Self::single)
            .collect();
        batches.extend(others);
        batches.sort_by_key(|batch| !LONG_DRILLS.contains(&batch.drill));
        batches
    }
}
