//! Finds a consumer that a client has created while its stream was being uploaded to a cluster.
//!
//! The meta group learns of the restored consumers only when the upload has ended (`requestConsumerAssignment` in
//! `jetstream_cluster.go`). Until then, a service that looks for its consumer finds none, and creates it. That consumer
//! takes the place of the restored one, and starts at the first message. It delivers nothing before the end of the upload,
//! so no work is repeated if the restore starts again.

use std::time::Duration;

use tokio::time::timeout;

use crate::backup::restore_job::RestoreJob;

/// The server aborts an upload after five seconds without a chunk, and the creation time can have taken four.
const MAX_DELAY: Duration = Duration::from_millis(500);

impl RestoreJob<'_> {
    /// Call it just before the end of the upload. Without a response, only the comparison finds such a consumer.
    pub(super) async fn find_early_consumers(&self) -> Vec<String> {
        let plan = self.plan;
        // Other uploads end without a pause in which to ask.
        let is_needless = !plan.shares_creation_time() || plan.durable_consumers().next().is_none();
        if is_needless || plan.waivers.consumer_info.is_some() {
            return Vec::new();
        }
        let listing = timeout(MAX_DELAY, self.connection.consumer_names(&plan.stream));
        let Ok(Ok(mut assigned)) = listing.await else {
            return Vec::new();
        };
        assigned.retain(|name| plan.durable_consumers().any(|saved| saved.name == *name));
        assigned
    }
}

/// The server that has loaded the archive keeps the saved position, so the comparison sees nothing if that server leads.
pub(super) fn describe_early_consumer(name: &str) -> String {
    format!(
        "a client has created consumer {name} during the upload, so its replicas lack the saved position"
    )
}
