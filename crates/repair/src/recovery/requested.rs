//! The recovery behind `restore stream --keep-newer`: the user names one stream and its backup, and the plan adds its copies.

use std::collections::BTreeMap;
use std::path::Path;

use futures_util::future::BoxFuture;

use super::plan::RecoveryPlan;
use super::request::{LossSource, RecoveryRequest, StreamLoss, SystemStream};
use lifeboat_client::internal::{Connection, StreamInfo};
use lifeboat_engine::internal::backup::{BackupError, RestoreOptions, Result, restore_subjects};
use lifeboat_engine::internal::copies::UpstreamName;

/// A restore that a user has asked for.
#[derive(Clone, Copy)]
pub struct RequestedRestore<'a> {
    pub connection: &'a Connection,
    pub stream: &'a str,
    pub backup: &'a Path,
    pub options: &'a RestoreOptions,
    pub work_directory: &'a Path,
}

impl<'a> RequestedRestore<'a> {
    /// Returns `None` if the stream has no copy in its account. The labels of the plan are the names of the streams.
    ///
    /// # Errors
    /// See [`RecoveryPlan::new`].
    pub fn plan_with_copies(self) -> BoxFuture<'a, Result<Option<RecoveryPlan>>> {
        Box::pin(async move {
            let listing = self.connection.list_streams(|_| true).await;
            let listing =
                listing.map_err(BackupError::request("listing the copies of the stream"))?;
            let mut streams: Vec<_> = listing.infos.iter().map(describe_stream).collect();
            streams.retain(|stream| stream.name != self.stream);
            if !streams.iter().any(|stream| stream.copies(self.stream)) {
                return Ok(None);
            }

            streams.push(self.damaged_stream());
            let request = RecoveryRequest {
                streams: &streams,
                connections: &BTreeMap::from([(String::new(), self.connection.clone())]),
                system: None,
                allowances: &self.options.allowances,
                requested: Some(self.options),
                work_directory: self.work_directory,
            };
            RecoveryPlan::new(request).await.map(Some)
        })
    }

    fn damaged_stream(self) -> SystemStream {
        SystemStream {
            label: self.stream.to_owned(),
            account: String::new(),
            name: self.stream.to_owned(),
            upstreams: BTreeMap::new(),
            loss: Some(StreamLoss {
                source: LossSource::Backups(vec![self.backup.to_owned()]),
                saved_streams: Vec::new(),
                messages: 0,
                has_lowered_limit: false,
                has_lost_history: false,
                leaves_memory: false,
            }),
        }
    }
}

/// Includes the sources that an interrupted recovery has detached.
fn describe_stream(info: &StreamInfo) -> SystemStream {
    let mut config = info.config.as_object().cloned().unwrap_or_default();
    restore_subjects(&mut config);
    let local = UpstreamName::all_of(&config).filter(|upstream| upstream.api.is_none());
    SystemStream {
        label: info.name().to_owned(),
        account: String::new(),
        name: info.name().to_owned(),
        upstreams: local
            .map(|upstream| (upstream.header_key(), upstream.name.to_owned()))
            .collect(),
        loss: None,
    }
}
