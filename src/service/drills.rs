//! The drills of a service, and why one does not fit.

use std::time::Duration;

use super::description::Service;
use super::profile::Profile;

/// Slow work has to outlast `ack_wait`.
const MAX_ACK_WAIT: Duration = Duration::from_secs(60);
/// Fewer servers elect no other leader.
const ELECTING_NODES: u8 = 3;

/// In the order of the report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ServiceDrill {
    NoFault,
    Crash,
    FailedWork,
    Deployment,
    Backlog,
    SlowJob,
    PoisonMessage,
    LostPublish,
    LostAcknowledgement,
    LostDelivery,
    LostWorkerAcknowledgement,
    Delay,
    Disconnect,
    KilledLeader,
    RollingRestart,
    FullRestart,
    LostDisk,
    Outage,
    DeletedConsumer,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Obstacle {
    FailsWithoutFault,
    NoDependency,
    NoCalls,
    NoWorker,
    NoPublishes,
    NoKillCommand,
    LongAckWait(Duration),
    TooFewNodes,
    /// With the name of the stream.
    OneReplica(String),
}

impl ServiceDrill {
    pub(crate) const ALL: [Self; 19] = [
        Self::NoFault,
        Self::Crash,
        Self::FailedWork,
        Self::Deployment,
        Self::Backlog,
        Self::SlowJob,
        Self::PoisonMessage,
        Self::LostPublish,
        Self::LostAcknowledgement,
        Self::LostDelivery,
        Self::LostWorkerAcknowledgement,
        Self::Delay,
        Self::Disconnect,
        Self::KilledLeader,
        Self::RollingRestart,
        Self::FullRestart,
        Self::LostDisk,
        Self::Outage,
        Self::DeletedConsumer,
    ];

    /// Apart from `none` and `crash`, it is also the name of a standard fault.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::NoFault => "none",
            Self::Crash => "crash",
            Self::FailedWork => "failed-work",
            Self::Deployment => "deployment",
            Self::Backlog => "backlog",
            Self::SlowJob => "slow-job",
            Self::PoisonMessage => "poison-message",
            Self::LostPublish => "lost-publish",
            Self::LostAcknowledgement => "lost-acknowledgement",
            Self::LostDelivery => "lost-delivery",
            Self::LostWorkerAcknowledgement => "lost-worker-acknowledgement",
            Self::Delay => "delay",
            Self::Disconnect => "disconnect",
            Self::KilledLeader => "killed-leader",
            Self::RollingRestart => "rolling-restart",
            Self::FullRestart => "full-restart",
            Self::LostDisk => "lost-disk",
            Self::Outage => "outage",
            Self::DeletedConsumer => "deleted-consumer",
        }
    }

    pub(crate) fn is_default(self) -> bool {
        ![Self::Outage, Self::DeletedConsumer].contains(&self)
    }

    /// `is_requested` is set if the user has named the drill.
    pub(crate) fn obstacle(
        self,
        service: &Service,
        profile: &Profile,
        is_requested: bool,
    ) -> Option<Obstacle> {
        let unless = |condition: bool, obstacle| (!condition).then_some(obstacle);
        let worker = || unless(profile.has_worker, Obstacle::NoWorker);
        let publishes = || unless(profile.publishes, Obstacle::NoPublishes);
        let traffic = || worker().filter(|_| !profile.publishes);
        let calls = || {
            let dependency = unless(!service.dependencies.is_empty(), Obstacle::NoDependency);
            dependency
                .or_else(worker)
                .or(unless(profile.calls > 0, Obstacle::NoCalls))
        };
        let ack_wait = || {
            unless(
                is_requested || profile.ack_wait <= MAX_ACK_WAIT,
                Obstacle::LongAckWait(profile.ack_wait),
            )
        };
        let cluster = || unless(service.nodes >= ELECTING_NODES, Obstacle::TooFewNodes);
        match self {
            Self::NoFault | Self::Disconnect | Self::Outage | Self::FullRestart => None,
            Self::Crash => unless(!service.needs_kill_command(), Obstacle::NoKillCommand)
                .or(worker().filter(|_| !profile.forwards)),
            Self::FailedWork | Self::PoisonMessage => calls(),
            Self::SlowJob => calls().or_else(ack_wait),
            Self::Backlog => worker().or_else(ack_wait),
            Self::Deployment | Self::LostDelivery | Self::DeletedConsumer => worker(),
            Self::LostWorkerAcknowledgement => {
                worker().or(unless(profile.acknowledges, Obstacle::NoWorker))
            }
            Self::LostPublish => publishes(),
            Self::LostAcknowledgement => {
                unless(profile.has_acknowledged_publishes, Obstacle::NoPublishes)
            }
            Self::Delay => traffic(),
            Self::KilledLeader | Self::RollingRestart => cluster(),
            Self::LostDisk => cluster().or(profile
                .unreplicated_stream
                .clone()
                .filter(|_| !is_requested)
                .map(Obstacle::OneReplica)),
        }
    }
}
