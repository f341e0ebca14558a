//! The faults that test a service, and the messages that they can hit.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use lifeboat_check::history::CallFault;

/// A message between an application and a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum MessageKind {
    /// A message to a stream
    Publish,
    /// The stream's acknowledgement of a publish
    Acknowledgement,
    /// A message from a consumer to its worker
    Delivery,
    /// The worker's acknowledgement of a delivery
    WorkerAcknowledgement,
    /// The server's response to a worker's acknowledgement
    Confirmation,
}

/// A standard fault, which hits the traffic of a service and then ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Fault {
    /// The first publish to each stream does not arrive
    LostPublish,
    /// The first acknowledgement of each stream does not arrive
    LostAcknowledgement,
    /// The first delivery of each consumer does not arrive
    LostDelivery,
    /// The first acknowledgement to each consumer does not arrive, nor does the first confirmation
    LostWorkerAcknowledgement,
    /// A connection stalls for three seconds
    Delay,
    /// All connections end, and consumers that expire within a minute are gone
    Disconnect,
    /// The leader of a stream crashes, and returns after the election
    KilledLeader,
    /// The servers restart one after the other
    RollingRestart,
    /// All servers crash and restart
    FullRestart,
    /// The leader of a stream crashes, and returns with an empty disk
    LostDisk,
    /// The service gets SIGKILL when a message is delivered, and starts again
    CrashAfterDelivery,
    /// The same when it calls a dependency, which does not get the call
    CrashBeforeCall,
    /// The same when a dependency responds
    CrashAfterCall,
    /// The same when a stream acknowledges a message of the service
    CrashAfterPublish,
    /// The same when the service acknowledges a message; the acknowledgement does not arrive
    CrashBeforeAcknowledgement,
    /// The same, but the acknowledgement arrives
    CrashAfterAcknowledgement,
    /// A second instance starts, and the first one gets SIGTERM while it works
    Deployment,
    /// The dependencies are slow, so that messages wait for longer than `ack_wait`
    Backlog,
    /// A second instance starts, and one call to a dependency outlasts `ack_wait`
    SlowJob,
    /// A call and all later ones to its dependency fail, until the worker responds or gives up
    FailedWork,
    /// The calls to the dependencies always fail for one message
    PoisonMessage,
    /// The servers refuse connections for three minutes
    Outage,
    /// The durable consumers of the service are deleted
    DeletedConsumer,
    /// One call to a dependency fails
    FailedCall,
    /// One call to a dependency takes effect, and its connection ends in place of the response
    LostResponse,
    /// A dependency closes its connections, and refuses new ones for three seconds
    DependencyOutage,
    /// The service gets a message that ends after a few bytes
    MalformedMessage,
    /// Each stream rejects its first publish, as if it were full
    RejectedPublish,
}

impl Fault {
    /// Whether it acts through the `dependencies` of an application.
    pub fn needs_dependency(self) -> bool {
        self.effect_on_call().is_some()
            || matches!(self, Self::PoisonMessage | Self::DependencyOutage)
    }

    /// Whether it needs a service that the drill starts.
    pub fn acts_on_service(self) -> bool {
        SERVICE_FAULTS.contains(&self) || self.needs_dependency() || self == Self::MalformedMessage
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other faults hit no single call"
    )]
    pub fn effect_on_call(self) -> Option<CallFault> {
        match self {
            Self::FailedCall => Some(CallFault::SingleFailure),
            Self::LostResponse => Some(CallFault::LostResponse),
            Self::FailedWork => Some(CallFault::LastingFailure),
            Self::CrashBeforeCall => Some(CallFault::KillBefore),
            Self::CrashAfterCall => Some(CallFault::KillAfter),
            Self::SlowJob => Some(CallFault::Slowness),
            _ => None,
        }
    }
}

/// The faults of a service that the drill starts as an `[[app]]`. Those from [`Fault::Outage`] on are in neither list.
pub const SERVICE_FAULTS: &[Fault] = &[
    Fault::CrashAfterDelivery,
    Fault::CrashBeforeCall,
    Fault::CrashAfterCall,
    Fault::CrashAfterPublish,
    Fault::CrashBeforeAcknowledgement,
    Fault::CrashAfterAcknowledgement,
    Fault::Deployment,
    Fault::Backlog,
    Fault::SlowJob,
    Fault::FailedWork,
    Fault::PoisonMessage,
];

/// The faults of the network and the servers, for `RunningDrill::during`.
pub const FAULTS: &[Fault] = &[
    Fault::LostPublish,
    Fault::LostAcknowledgement,
    Fault::LostDelivery,
    Fault::LostWorkerAcknowledgement,
    Fault::Delay,
    Fault::Disconnect,
    Fault::KilledLeader,
    Fault::RollingRestart,
    Fault::FullRestart,
    Fault::LostDisk,
];

impl fmt::Display for MessageKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}
