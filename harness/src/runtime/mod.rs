//! The runtimes that nodes can run in: local processes or containers.

pub(crate) mod block_disk;
#[cfg(feature = "containers")]
pub(crate) mod container;
pub(crate) mod host;
pub(crate) mod process;
pub(crate) mod store_area;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::capability::Capability;
use crate::error::{Error, Result};

/// Where the nodes of a cluster run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Runtime {
    /// As child processes that listen on loopback. This needs nothing but a server binary.
    #[default]
    Process,
    /// As containers on a network of their own. This needs a container engine, such as Docker.
    #[cfg(feature = "containers")]
    Container,
}

impl Runtime {
    /// Reads the runtime from the environment variable `LIFEBOAT_RUNTIME`. Default: `process`.
    ///
    /// # Errors
    /// [`Error::BadRuntime`] if the value is neither `process` nor `container`, and [`Error::BadCluster`] if it is
    /// `container` without the feature `containers`.
    pub fn from_env() -> Result<Self> {
        match std::env::var_os("LIFEBOAT_RUNTIME") {
            Some(text) if !text.is_empty() => text.to_string_lossy().parse(),
            Some(_) | None => Ok(Self::Process),
        }
    }

    /// Checks whether this runtime supports a fault, without starting a cluster.
    ///
    /// Some requirements are only known once a cluster exists: a full disk also needs
    /// [`ClusterBuilder::disk_size`](crate::ClusterBuilder::disk_size), and network and disk faults of containers
    /// need a container engine on this machine.
    ///
    /// # Errors
    /// [`Error::Unsupported`] with the reason.
    pub fn check_capability(self, capability: Capability) -> Result<()> {
        match self {
            Self::Process => process::check_capability(capability),
            #[cfg(feature = "containers")]
            Self::Container => container::check_capability(capability),
        }
        .map_err(|reason| Error::Unsupported { capability, reason })
    }
}

impl FromStr for Runtime {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        match text {
            "process" => Ok(Self::Process),
            #[cfg(feature = "containers")]
            "container" => Ok(Self::Container),
            #[cfg(not(feature = "containers"))]
            "container" => Err(Error::BadCluster(String::from(
                "containers need the feature `containers` of the crate lifeboat-harness or lifeboat-drill",
            ))),
            _ => Err(Error::BadRuntime(text.to_owned())),
        }
    }
}

impl fmt::Display for Runtime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Process => "process",
            #[cfg(feature = "containers")]
            Self::Container => "container",
        })
    }
}
