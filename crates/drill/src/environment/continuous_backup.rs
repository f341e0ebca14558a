//! A continuous backup that runs beside the steps of a drill.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use lifeboat_repository::internal::{ExportOptions, Moment, Point, Recipients, Repository, Writer};
use parking_lot::Mutex;
use time::OffsetDateTime;
use tokio::task::JoinSet;

use super::step_error::{Outcome, failed, not_run};
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::{
    AccountOptions, BackupOptions, BackupSummary, StreamBackup,
};
use lifeboat_model::internal::NameFilter;
use lifeboat_model::internal::finding::Findings;

/// The number of streams that are read in parallel.
const JOBS: usize = 4;

#[derive(Default)]
pub(crate) struct ContinuousBackup(Mutex<State>);

#[derive(Default)]
struct State {
    repository: Option<Repository>,
    /// Dropping it stops the writer.
    task: JoinSet<()>,
    /// When the last step of each kind began.
    steps: BTreeMap<&'static str, OffsetDateTime>,
}

impl ContinuousBackup {
    pub(crate) fn begin_step(&self, kind: &'static str) {
        self.0.lock().steps.insert(kind, OffsetDateTime::now_utc());
    }

    /// Adds a point to the repository in a directory, and keeps adding more. It replaces an earlier writer.
    pub(crate) async fn start(
        &self,
        connection: Connection,
        directory: &Path,
        interval: Duration,
    ) -> Outcome {
        self.stop();
        let repository =
            Repository::open_or_create(&directory.to_string_lossy(), &Recipients::default()).await;
        let repository = repository.map_err(not_run)?;
        let options = AccountOptions {
            names: NameFilter::default(),
            jobs: JOBS,
            resume: false,
            stream: BackupOptions {
                retries: 1,
                ..BackupOptions::default()
            },
        };
        let mut writer = Writer::new(repository.clone(), options, std::env::temp_dir());
        Box::pin(writer.add_point(&connection, &()))
            .await
            .map_err(failed)?;
        let mut state = self.0.lock();
        state.repository = Some(repository);
        state.task.spawn(async move {
            loop {
                // Faults make rounds fail. The checkers show what that costs.
                let _round = Box::pin(writer.follow(&connection, interval)).await;
            }
        });
        Ok(())
    }

    pub(crate) fn stop(&self) {
        self.0.lock().task = JoinSet::new();
    }

    /// Exports the last point that ended before the last step of a kind began: one stream, or all. Also returns
    /// how long before that step the point began.
    pub(crate) async fn export(
        &self,
        before: &str,
        stream: Option<&str>,
        target: &Path,
    ) -> Outcome<(Point, Duration, Vec<BackupSummary>)> {
        let (repository, time) = {
            let state = self.0.lock();
            let both = state
                .repository
                .clone()
                .zip(state.steps.get(before).copied());
            both.ok_or_else(|| not_run(format!("`start_backups` or `{before}` has not run")))?
        };
        let (all, options) = (NameFilter::default(), ExportOptions::default());
        let catalog = repository.catalog().await.map_err(failed)?;
        let point = catalog
            .choose(Some(Moment::Time(time)), &all)
            .await
            .map_err(failed)?;
        let directories = match stream {
            Some(stream) => {
                repository
                    .export_stream(&point, stream, target, &options)
                    .await
                    .map_err(failed)?;
                vec![target.to_owned()]
            }
            None => {
                let export = repository
                    .export(&point, &all, target, &options)
                    .await
                    .map_err(failed)?;
                if let Some(missing) = export.missing.first() {
                    return Err(failed(format!("point {}: {missing}", point.number)));
                }
                export
                    .streams
                    .keys()
                    .map(|stream| target.join(stream))
                    .collect()
            }
        };
        let mut summaries = Vec::new();
        for directory in directories {
            let backup = StreamBackup::open(&directory).await?;
            summaries.push(BackupSummary {
                directory,
                manifest: backup.files.manifest.unwrap_or_default(),
                consumers: backup.consumers,
                unsaved_consumers: BTreeSet::new(),
                missing: backup.missing,
                notes: Findings::default(),
                attempts: 1,
                decoded_bytes: backup.scan.stats.bytes,
                elapsed: Duration::ZERO,
            });
        }
        let age = (time - point.began_at).unsigned_abs();
        Ok((point, age, summaries))
    }
}
