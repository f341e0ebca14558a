//! Gives a consumer a position that no request can set. A server takes any position from the archive of a stream, so the stream is
//! replaced by itself, with this consumer added.

use std::path::Path;

use futures_util::future::BoxFuture;

use lifeboat_archive::internal::Consumer;
use lifeboat_archive::internal::offline::Staging;
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::{
    IfExists, KeepNewer, Progress, RestoreOptions, RestoreSummary, Result, StreamBackup,
    TargetAccount, back_up_replaced, check_target, plan_stream, restore_as_planned,
};
use lifeboat_model::internal::finding::Allowances;

#[derive(Debug, Clone)]
pub struct Reload {
    pub stream: String,
    pub consumer: Consumer,
}

impl Reload {
    /// Publishers get errors meanwhile. The replaced stream stays in the directory `keep_old`.
    ///
    /// # Errors
    /// Those of a replacement that keeps the existing stream.
    pub fn execute<'a>(
        &'a self,
        connection: &'a Connection,
        keep_old: &'a Path,
        allowances: &'a Allowances,
        progress: &'a dyn Progress,
        stop: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, Result<RestoreSummary>> {
        Box::pin(async move {
            let parent = keep_old
                .parent()
                .filter(|parent| parent.file_name().is_some());
            let scratch = Staging::create_transient(parent.unwrap_or(Path::new(".")))?;
            let directory = scratch.path().join("existing");
            back_up_replaced(connection, &self.stream, &directory).await?;
            let mut backup = StreamBackup::open(&directory).await?;
            backup.consumers = vec![self.consumer.clone()];
            backup.files.saved_consumers.clear();

            let options = RestoreOptions {
                if_exists: IfExists::Replace,
                keep_newer: Some(KeepNewer {
                    only_consumer: Some(self.consumer.name.clone()),
                    ..KeepNewer::default()
                }),
                keep_old: Some(keep_old.to_owned()),
                allowances: allowances.clone(),
                ..RestoreOptions::default()
            };
            let target = TargetAccount::fetch(connection).await?;
            let mut plan = plan_stream(&target, &backup, &options).await?;
            check_target(&target, &backup, &options, &mut plan).await?;
            plan.check()?;
            restore_as_planned(connection, &backup, plan, &options, progress, stop).await
        })
    }
}
