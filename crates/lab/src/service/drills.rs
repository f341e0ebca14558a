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
pub enum ServiceDrill {
    NoFault,
    Crash,
    FailedWork,
    DependencyOutage,
    MalformedMessage,
    Deployment,
    Backlog,
    SlowJob,
    PoisonMessage,
    LostPublish,
    RejectedPublish,
    LostAcknowledgement,
    LostDelivery,
    LostWorkerAcknowledgement,
    Delay,
    Disconnect,
    ShortOutage,
    KilledLeader,
    RollingRestart,
    FullRestart,
    LostDisk,
    Outage,
    DeletedConsumer,
    /// These three stand for several faults in one run.
    WorkFaults,
    NetworkFaults,
    ServerFaults,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    FailsWithoutFault,
    NotRequested,
    NoDependency,
    NoCalls,
    NoIdsInCalls,
    NoWorker,
    NoPublishes,
    NoKillCommand,
    LongAckWait(Duration),
    TooFewNodes,
    /// With the name of the stream.
    OneReplica(String),
}

impl ServiceDrill {
    pub const ALL: [Self; 23] = [
        Self::NoFault,
        Self::Crash,
        Self::FailedWork,
        Self::DependencyOutage,
        Self::MalformedMessage,
        Self::Deployment,
        Self::Backlog,
        Self::SlowJob,
        Self::PoisonMessage,
        Self::LostPublish,
        Self::RejectedPublish,
        Self::LostAcknowledgement,
        Self::LostDelivery,
        Self::LostWorkerAcknowledgement,
        Self::Delay,
        Self::Disconnect,
        Self::ShortOutage,
        Self::KilledLeader,
        Self::RollingRestart,
        Self::FullRestart,
        Self::LostDisk,
        Self::Outage,
        Self::DeletedConsumer,
    ];

    /// Most are also the name of a standard fault.
    pub fn name(self) -> &'static str {
        match self {
            Self::NoFault => "none",
            Self::Crash => "crash",
            Self::FailedWork => "failed-work",
            Self::DependencyOutage => "dependency-outage",
            Self::MalformedMessage => "malformed-message",
            Self::Deployment => "deployment",
            Self::Backlog => "backlog",
            Self::SlowJob => "slow-job",
            Self::PoisonMessage => "poison-message",
            Self::LostPublish => "lost-publish",
            Self::RejectedPublish => "rejected-publish",
            Self::LostAcknowledgement => "lost-acknowledgement",
            Self::LostDelivery => "lost-delivery",
            Self::LostWorkerAcknowledgement => "lost-worker-acknowledgement",
            Self::Delay => "delay",
            Self::Disconnect => "disconnect",
            Self::ShortOutage => "short-outage",
            Self::KilledLeader => "killed-leader",
            Self::RollingRestart => "rolling-restart",
            Self::FullRestart => "full-restart",
            Self::LostDisk => "lost-disk",
            Self::Outage => "outage",
            Self::DeletedConsumer => "deleted-consumer",
            Self::WorkFaults => "work-faults",
            Self::NetworkFaults => "network-faults",
            Self::ServerFaults => "server-faults",
        }
    }

    pub fn is_default(self) -> bool {
        ![Self::Outage, Self::DeletedConsumer].contains(&self)
    }

    /// `is_requested` is set if the user has named the drill.
    pub fn obstacle(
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
            dependency.or(unless(
                profile.used_dependencies().next().is_some(),
                Obstacle::NoCalls,
            ))
        };
        let ack_wait = || {
            unless(
                is_requested || profile.ack_wait <= MAX_ACK_WAIT,
                Obstacle::LongAckWait(profile.ack_wait),
            )
        };
        let cluster = || unless(service.nodes >= ELECTING_NODES, Obstacle::TooFewNodes);
        match self {
            Self::NoFault
            | Self::Disconnect
            | Self::ShortOutage
            | Self::Outage
            | Self::FullRestart
            | Self::WorkFaults
            | Self::NetworkFaults
            | Self::ServerFaults => None,
            Self::Crash => unless(!service.needs_kill_command(), Obstacle::NoKillCommand)
                .or(worker().filter(|_| !profile.forwards)),
            Self::FailedWork | Self::DependencyOutage => calls(),
            Self::PoisonMessage => calls()
                .or_else(worker)
                .or(unless(profile.has_ids_in_calls(), Obstacle::NoIdsInCalls)),
            Self::SlowJob => calls().or_else(worker).or_else(ack_wait),
            Self::Backlog => worker().or_else(ack_wait),
            Self::MalformedMessage
            | Self::Deployment
            | Self::LostDelivery
            | Self::DeletedConsumer => worker(),
            Self::LostWorkerAcknowledgement => {
                worker().or(unless(profile.acknowledges, Obstacle::NoWorker))
            }
            Self::LostPublish => publishes(),
            Self::RejectedPublish | Self::LostAcknowledgement => {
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
