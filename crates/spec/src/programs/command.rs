//! What a scenario says about the command of a step.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The tools that manage the user's own servers. A Kubernetes drill points the first two at its namespace.
const HOST_TOOLS: [&str; 9] = [
    "kubectl",
    "helm",
    "docker",
    "docker-compose",
    "podman",
    "podman-compose",
    "systemctl",
    "ssh",
    "sudo",
];

/// What happens when a command calls a tool that reaches your own servers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum HostTools {
    /// The tool runs.
    Run,
    /// The call fails.
    #[default]
    Refuse,
    /// The call succeeds, and does nothing.
    Skip,
}

impl HostTools {
    pub fn names(is_on_kubernetes: bool) -> &'static [&'static str] {
        if is_on_kubernetes {
            &HOST_TOOLS[2..]
        } else {
            &HOST_TOOLS
        }
    }
}

#[derive(Debug, Clone)]
pub struct CommandSpec {
    pub text: String,
    /// The user of production whose login it gets.
    pub user: Option<String>,
    pub host_tools: HostTools,
}
