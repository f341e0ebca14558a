//! Restores streams that are planned one by one, as in a restore test. Like the streams of an account, each can use the
//! room that the others reserve until the last one is there.

use std::collections::BTreeMap;
use std::future::pending;

use futures_util::FutureExt as _;

use super::restore_stream::{RestoreTarget, restore_into};
use crate::backup::Progress;
use crate::backup::error::Result;
use crate::backup::options::RestoreOptions;
use crate::backup::plan::restore_plan::RestorePlan;
use crate::backup::reservations::Reservations;
use crate::backup::stream_backup::StreamBackup;
use crate::backup::summary::RestoreSummary;
use lifeboat_client::internal::Connection;

/// The restores of several streams on the same servers.
#[derive(Debug, Default)]
pub struct RestoreSeries {
    reservations: Reservations,
}

/// One stream of a series.
pub struct SeriesMember<'a> {
    connection: &'a Connection,
    reservations: Reservations,
}

impl RestoreSeries {
    /// Adds a stream. Its `label` is unique among all accounts.
    pub fn add<'a>(&self, label: &str, connection: &'a Connection) -> SeriesMember<'a> {
        SeriesMember {
            connection,
            reservations: self.reservations.of_account(label),
        }
    }

    /// Gives the streams their size limits. Returns why some lack theirs, by label.
    pub async fn finish(&self) -> BTreeMap<String, String> {
        let missing = self.reservations.finish().boxed().await.into_iter();
        BTreeMap::from_iter(missing.map(|limit| (limit.account, limit.description)))
    }
}

impl SeriesMember<'_> {
    /// Executes a plan that has passed its check.
    pub async fn restore(
        &self,
        backup: &StreamBackup,
        plan: RestorePlan,
        options: &RestoreOptions,
        progress: &dyn Progress,
    ) -> Result<RestoreSummary> {
        let target = RestoreTarget {
            connection: self.connection,
            reservations: &self.reservations,
        };
        restore_into(target, backup, plan, options, progress, pending().boxed()).await
    }
}
