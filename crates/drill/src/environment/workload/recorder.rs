//! What the publishers and consumers of a workload share: their clients, their timeouts and the history.

use std::sync::Arc;
use std::time::Duration;

use super::clients::Clients;
use super::progress::{LoadCounters, ProgressListener};
use crate::history::{Event, HistoryWriter};
use lifeboat_client::internal::Connection;
use lifeboat_spec::internal::StreamSpec;

/// A publish or acknowledgement without a response for that long has an unknown outcome.
pub(crate) const ANSWER_WITHIN: Duration = Duration::from_secs(5);
pub(crate) const RETRY_DELAY: Duration = Duration::from_millis(100);

#[derive(Clone)]
pub(crate) struct Recorder {
    pub(crate) clients: Clients,
    pub(crate) history: Arc<HistoryWriter>,
    pub(crate) counters: Arc<LoadCounters>,
    pub(crate) listener: Arc<dyn ProgressListener>,
    pub(crate) seed: u64,
    /// The names of the regions, if there are several.
    pub(crate) regions: Arc<[String]>,
}

impl Recorder {
    /// Returns a recorder with the clients of the account of a stream.
    pub(crate) fn for_stream(&self, stream: &StreamSpec) -> Self {
        Self {
            clients: self.clients.of(stream.details.account),
            ..self.clone()
        }
    }

    /// Returns the region to which a client is connected, if there are several.
    pub(super) fn region_of(&self, client: &Connection) -> Option<String> {
        if self.regions.is_empty() {
            return None;
        }
        client
            .cluster_name()
            .filter(|name| self.regions.contains(name))
    }

    /// Records an event, and reports it unless it concerns a single message.
    pub(crate) fn record(&self, event: Event) {
        if !event.is_frequent() {
            self.listener.event(&event);
        }
        self.history.record(event);
    }
}
