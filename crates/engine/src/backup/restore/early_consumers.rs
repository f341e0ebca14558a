//! Finds a consumer that a client has created while its stream was being uploaded to a cluster.
//!
//! The meta group learns of the restored consumers only when the upload has ended (`requestConsumerAssignment` in
//! `jetstream_cluster.go`). Until then, a service that looks for its consumer finds none, and creates it. That consumer
//! takes the place of the restored one, and starts at the first message. It delivers nothing before the end of the upload,
//! so no work is repeated if the restore starts again.

use std::time::Duration;

use tokio::time::timeout;

use crate::backup::error::{BackupError, Result};
use crate::backup::restore_job::RestoreJob;

/// The server aborts an upload after five seconds without a chunk, and the creation time can have taken four.
const MAX_DELAY: Duration = Duration::from_millis(500);

impl RestoreJob<'_> {
    /// Call it just before the end of the upload. Without a response, only the comparison finds such a consumer.
    pub(super) async fn check_early_consumers(&self) -> Result<()> {
        let plan = self.plan;
        if plan.durable_consumers().next().is_none() || plan.waivers.consumer_info.is_some() {
            return Ok(());
        }
        let listing = timeout(MAX_DELAY, self.connection.consumer_names(&plan.stream));
        let Ok(Ok(assigned)) = listing.await else {
            return Ok(());
        };
        let mut restored = plan.durable_consumers();
        match restored.find(|consumer| assigned.contains(&consumer.name)) {
            Some(consumer) => Err(BackupError::EarlyConsumer {
                stream: plan.stream.clone(),
                consumer: consumer.name.clone(),
            }),
            None => Ok(()),
        }
    }
}
