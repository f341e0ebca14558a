//! Verifies a restored stream, and gives it its planned configuration if it is usable.

use std::time::Instant;

use super::staged_config::activate;
use crate::backup::compare::compare_replicas::Comparison;
use crate::backup::error::Result;
use crate::backup::restore_job::RestoreJob;
use crate::backup::subject_guard::SubjectGuard;

impl RestoreJob<'_> {
    /// Compares the restored stream with the backup and gives it its planned configuration.
    pub(super) async fn verify(&self, guard: Option<&SubjectGuard<'_>>) -> Result<Comparison> {
        let (stream, restored_at) = (&self.plan.stream, Instant::now());
        let comparison = self.compare_replicas().await;
        let comparison = comparison.map_err(|error| error.during_comparison(stream));
        if matches!(&comparison, Err(error) if !error.is_comparison_incomplete()) {
            return comparison;
        }
        let misplaced = self.verify_consumers(restored_at).await;
        let misplaced = misplaced.map_err(|error| error.during_comparison(stream));
        // A stream is kept if its comparison did not finish, so it has to be usable. But the server would remove
        // messages of an interest stream whose consumers are missing.
        let is_interest = self.plan.text("retention") == Some("interest");
        let is_usable = match &misplaced {
            Ok(_) => true,
            Err(error) => error.is_comparison_incomplete() && !is_interest,
        };
        if is_usable {
            if let Some(guard) = guard {
                guard.release().await?;
            }
            activate(self.connection, self.plan, self.progress).await?;
        }
        let compared = misplaced.and_then(|misplaced_consumers| {
            Ok(Comparison {
                misplaced_consumers,
                ..comparison?
            })
        });
        compared.map_err(|error| match is_usable {
            true => error.with_active_stream(),
            false => error,
        })
    }
}
