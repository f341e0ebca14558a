//! Lets steps stop and start the clients of the workload.

use std::sync::Arc;

use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock};

/// A part of the workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum ClientKind {
    Publishers,
    Consumers,
}

impl ClientKind {
    pub(crate) fn describe(only: Option<Self>) -> &'static str {
        match only {
            Some(Self::Publishers) => "publishers of the workload",
            Some(Self::Consumers) => "consumers of the workload",
            None => "workload",
        }
    }
}

#[derive(Default)]
pub(crate) struct Switches {
    pub(super) publishers: Switch,
    pub(super) consumers: Switch,
}

/// Clients hold the read lock during an exchange, so the write lock waits for them and then keeps them off.
#[derive(Default)]
pub(super) struct Switch {
    lock: Arc<RwLock<()>>,
    off: Mutex<Option<OwnedRwLockWriteGuard<()>>>,
}

impl Switch {
    /// Allows one exchange, unless the clients are stopped.
    pub(super) fn permit(&self) -> Option<OwnedRwLockReadGuard<()>> {
        Arc::clone(&self.lock).try_read_owned().ok()
    }
}

impl Switches {
    fn of(&self, only: Option<ClientKind>) -> Vec<&Switch> {
        match only {
            Some(ClientKind::Publishers) => vec![&self.publishers],
            Some(ClientKind::Consumers) => vec![&self.consumers],
            None => vec![&self.publishers, &self.consumers],
        }
    }

    /// Returns when every exchange has its outcome. Each has a time limit.
    pub(crate) async fn turn_off(&self, only: Option<ClientKind>) {
        for switch in self.of(only) {
            if switch.off.lock().is_none() {
                let guard = Arc::clone(&switch.lock).write_owned().await;
                *switch.off.lock() = Some(guard);
            }
        }
    }

    /// Keeps the consumers off until the result is dropped, unless a step has turned them off anyway.
    pub(crate) async fn pause_consumers(&self) -> Option<OwnedRwLockWriteGuard<()>> {
        if self.consumers.off.lock().is_some() {
            return None;
        }
        Some(Arc::clone(&self.consumers.lock).write_owned().await)
    }

    pub(crate) fn turn_on(&self, only: Option<ClientKind>) {
        for switch in self.of(only) {
            *switch.off.lock() = None;
        }
    }
}
