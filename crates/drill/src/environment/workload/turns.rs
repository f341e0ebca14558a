//! Spreads the publishes of the workload over its clients.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use lifeboat_client::internal::Connection;

/// Clients that take turns, each with a limit of concurrent publishes.
pub(super) struct Turns {
    clients: Vec<(Connection, Arc<Semaphore>)>,
    next: usize,
}

impl Turns {
    pub(super) fn of(clients: &[Connection], total: usize) -> Self {
        let limit = (total / clients.len().max(1)).max(1);
        let limited = |client: &Connection| (client.clone(), Arc::new(Semaphore::new(limit)));
        Self {
            clients: clients.iter().map(limited).collect(),
            next: 0,
        }
    }

    /// The next client below its limit. Clients of a hanging node are skipped.
    pub(super) fn next(&mut self) -> Option<(Connection, OwnedSemaphorePermit)> {
        for _ in 0..self.clients.len() {
            let (client, limit) = &self.clients[self.next % self.clients.len()];
            self.next = self.next.wrapping_add(1);
            if let Ok(permit) = Arc::clone(limit).try_acquire_owned() {
                return Some((client.clone(), permit));
            }
        }
        None
    }
}
