//! `backup stream`: backs up a stream to a directory.

use std::path::Path;
use std::sync::Arc;

use super::points;
use crate::cli::{BackupArgs, BackupStream};
use crate::command::conclusion::Conclusion;
use crate::command::interrupt::supervise;
use crate::command::output::start_output;
use crate::command::repo_source::only_stream;
use crate::command::{Outcome, connect};
use crate::report::{backup_json, backup_text};
use crate::ui::TransferProgress;
use lifeboat_client::internal::SnapshotOptions;
use lifeboat_engine::internal::backup::{AccountOptions, BackupOptions, back_up_stream};
use lifeboat_model::internal::finding::topics;

pub(crate) async fn run(options: BackupStream) -> Outcome {
    let can_draw = start_output(&options.output);
    let connection = connect::open(&options.connect).await?;
    let progress = Arc::new(TransferProgress::new(can_draw));
    let backup = back_up_stream(
        &connection,
        &options.stream,
        options.directory.as_deref().unwrap_or(Path::new("")),
        backup_options(&options.backup),
        progress.clone(),
    );
    let summary = supervise(&connection, backup).await;
    progress.clear();
    let summary = summary?;
    let findings = summary.findings().of_stream(&options.stream);
    Conclusion::new(&findings, &options.backup.allow.allowances()).print(
        &options.output,
        || backup_json(&summary),
        || backup_text(&summary),
    )
}

pub(crate) async fn to_repo(options: BackupStream) -> Outcome {
    let account = AccountOptions {
        names: only_stream(&options.stream)?,
        jobs: 1,
        resume: false,
        stream: backup_options(&options.backup),
    };
    Box::pin(points::run(
        &options.to,
        account,
        &options.connect,
        &options.output,
        &options.backup.allow.allowances(),
    ))
    .await
}

pub(crate) fn backup_options(args: &BackupArgs) -> BackupOptions {
    BackupOptions {
        snapshot: SnapshotOptions {
            no_consumers: args.no_consumers,
            chunk_bytes: args.chunk_size,
            window_bytes: args.window_size,
        },
        retries: u32::from(args.retries),
        accepts_jobs_in_transit: args
            .allow
            .allowances()
            .covers_topic(topics::JOBS_IN_TRANSIT),
    }
}
