//! Verifies a restored stream, and gives it its planned configuration if it is usable.

use std::time::Instant;

use super::staged_config::{Marker, activate};
use crate::backup::compare::compare_replicas::{Comparison, Publishers};
use crate::backup::error::Result;
use crate::backup::plan::restore_plan::Action;
use crate::backup::plan::upload_form::SizeLimit;
use crate::backup::reservations::Reservation;
use crate::backup::restore_job::RestoreJob;
use crate::backup::subject_guard::SubjectGuard;

impl RestoreJob<'_> {
    /// Compares the restored stream with the backup and gives it its planned configuration.
    pub async fn verify(&self, guard: Option<&SubjectGuard<'_>>) -> Result<Comparison> {
        let (stream, restored_at) = (&self.plan.stream, Instant::now());
        let publishers = guard.map_or(Publishers::Admitted, |_| Publishers::Blocked);
        let comparison = self.compare_replicas(publishers).await;
        let comparison = comparison.map_err(|error| error.during_comparison(stream));
        if matches!(&comparison, Err(error) if !error.is_comparison_incomplete()) {
            return comparison;
        }
        let waivers = &self.plan.waivers;
        let misplaced = match waivers.consumer_info {
            Some(_) => Ok(Vec::new()),
            None => self.verify_consumers(restored_at).await,
        };
        let misplaced = misplaced.map_err(|error| error.during_comparison(stream));
        // A stream is kept if its comparison did not finish, so it has to be usable. But the server would remove
        // messages of an interest stream whose consumers are missing.
        let is_interest = self.plan.settings().is_interest();
        let is_usable = match &misplaced {
            Ok(_) => true,
            Err(error) => error.is_comparison_incomplete() && !is_interest,
        };
        let mut missing_limit = None;
        if let Some(guard) = guard.filter(|_| is_usable) {
            guard.release().await?;
        }
        let is_new = self.plan.action == Action::Create && guard.is_none();
        if is_new && comparison.is_ok() && misplaced.is_ok() {
            self.activate_new().await?;
        } else if is_usable {
            missing_limit = self.activate_with_limit().await?;
        }
        let compared = misplaced.and_then(|misplaced_consumers| {
            let comparison = comparison?;
            Ok(Comparison {
                misplaced_consumers,
                missing_limit,
                ..comparison
            })
        });
        compared.map_err(|error| match is_usable {
            true => error.with_active_stream(),
            false => error,
        })
    }

    async fn activate(&self, marker: Marker) -> Result<()> {
        let waiting = activate(self.connection, self.plan, marker).await?;
        if !waiting.is_empty() {
            self.waiting_sources.get_or_init(|| waiting);
        }
        Ok(())
    }

    /// Activates a new stream. A lifted size limit stays lifted, because later streams can need the room.
    async fn activate_new(&self) -> Result<()> {
        let is_lifted = self.plan.upload.form.limit == SizeLimit::Lifted;
        let marker = if is_lifted {
            Marker::Keep
        } else {
            Marker::Remove
        };
        self.activate(marker).await?;
        match Reservation::of(self.connection, self.plan) {
            Some(reservation) if is_lifted => self.reservations.add_lifted(reservation).await,
            Some(reservation) => self.reservations.add_finished(reservation).await,
            None => {}
        }
        Ok(())
    }

    /// Activates a stream for good. Returns why it lacks its size limit.
    async fn activate_with_limit(&self) -> Result<Option<String>> {
        // A killed restore can have lifted the limit too.
        let can_be_lifted = self.plan.upload.form.limit == SizeLimit::Lifted
            || self.plan.action == Action::VerifyExisting;
        let missing_limit = match Reservation::of(self.connection, self.plan) {
            Some(reservation) if can_be_lifted => reservation.set_or_describe().await,
            Some(_) | None => None,
        };
        if let Some(description) = &missing_limit {
            let stream = &self.plan.stream;
            self.progress.note(&format!("{stream}: {description}"));
        }
        self.activate(Marker::Remove).await?;
        Ok(missing_limit)
    }
}
