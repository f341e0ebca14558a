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
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CallFate {
    RequestWithheld,
    ResponseWithheld,
    Delayed,
    Failed,
}
