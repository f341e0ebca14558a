//! The processes of an application, and their calls to its dependencies.

use serde::{Deserialize, Serialize};

/// The start or the end of one process group of an application. The first one has the number 1.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstanceEvent {
    pub instance: u32,
    pub change: InstanceChange,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum InstanceChange {
    /// It starts beside another instance, or in its place.
    Started,
    /// A fault has sent SIGKILL.
    Killed,
    /// A fault has sent SIGTERM.
    Terminated,
    /// It has ended by itself, and the application continues with another instance.
    Exited { reason: String },
}

/// A call to a dependency that a fault has hit. A call is a request together with its response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DependencyCall {
    pub instance: u32,
    pub dependency: String,
    pub fate: CallFate,
    /// What it asks for, such as `INSERT bills`. Not set if that can't be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub words: Option<String>,
}

/// What a fault does to one call of an order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CallFault {
    SingleFailure,
    /// The later calls to the same dependency fail too, until the worker has responded or given up.
    LastingFailure,
    /// The call takes effect, and its connection ends in place of the response.
    LostResponse,
    KillBefore,
    KillAfter,
    Slowness,
}

/// A call that the step `each_call` has hit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReachedCall {
    pub dependency: String,
    /// See [`DependencyCall::words`].
    pub words: Option<String>,
    /// Whether the service makes such calls without an order too, so that the fault can have hit one of those.
    pub is_polled: bool,
    pub fault: CallFault,
}

/// How much of the work of its orders an application has shown to the proxy of a dependency.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DependencyUse {
    /// No call belonged to an order.
    #[default]
    Bypassed,
    /// No call contained the ID of its order, as with TLS.
    WithoutIds,
    WithIds,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CallFate {
    RequestWithheld,
    ResponseWithheld,
    Delayed,
    Failed,
    ResponseLost,
}

impl CallFate {
    /// Whether the caller gets an error.
    pub fn is_failure(self) -> bool {
        matches!(self, Self::Failed | Self::ResponseLost)
    }
}
