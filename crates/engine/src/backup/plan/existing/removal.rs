//! Shows what a merge takes from the existing stream, and holds its restore to that.

use std::path::Path;

use crate::backup::error::Result;
use crate::backup::family::Family;
use crate::backup::plan::restore_plan::RestorePlan;
use crate::backup::preservation::{Removal, Replacement, UpstreamState};
use crate::backup::stream_backup::StreamBackup;
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::finding::{Finding, topics};

/// The inputs and the result of a merge.
#[derive(Clone, Copy)]
pub struct MergedStreams<'a> {
    /// The directory in which the existing stream is saved.
    pub saved: &'a Path,
    pub backup: &'a StreamBackup,
    pub merged: &'a StreamBackup,
    pub upstreams: UpstreamState,
}

impl RestorePlan {
    /// Call it on the plan of the merged backup.
    pub async fn find_removal(
        &self,
        connection: &Connection,
        streams: MergedStreams<'_>,
    ) -> Result<Removal> {
        let upstreams = self.newer.family.as_ref().map(Family::upstream_snapshots);
        let replacement = Replacement {
            running: StreamBackup::open_unhashed(streams.saved).await?,
            backup: streams.backup.clone(),
            merged: streams.merged.clone(),
            config: self.config.clone(),
            consumers: self.consumers.clone(),
            replaced_consumer: self.newer.only_consumer.clone(),
            upstreams: upstreams.unwrap_or_default(),
        };
        Box::pin(replacement.find_removal(connection, streams.upstreams)).await
    }

    pub(super) fn show_removal(&mut self, removal: Removal) {
        self.findings
            .add_all(topics::TAKES_LIVE_MESSAGES, removal.describe());
        self.newer.shown_removal = removal;
    }

    pub(super) fn allows_removal(&self) -> bool {
        let finding = Finding::new(topics::TAKES_LIVE_MESSAGES, "").of_stream(&self.stream);
        self.allowances.covers(&finding)
    }

    /// Returns why the existing stream must not be deleted. A plan that shows a removal is refused unless the user allows it.
    pub(crate) fn object_to(&self, removal: &Removal) -> Option<String> {
        if removal.is_within(&self.newer.shown_removal) {
            return None;
        }
        Some(format!(
            "{}, which is more than the plan has shown; repeat the command with --allow {} to accept that",
            removal.describe()?,
            topics::TAKES_LIVE_MESSAGES.name()
        ))
    }
}
