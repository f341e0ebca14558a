//! `convert`: converts a backup to the other archive format.

use std::path::Path;

use serde_json::{Value, json};

use super::findings;
use crate::cli::Convert;
use crate::command::Outcome;
use crate::command::conclusion::Conclusion;
use crate::command::offline::{read_store_keys, read_stream_config, run_with_progress};
use crate::command::output::{start_output, with_sentences};
use lifeboat_archive::internal::ArchiveFormat;
use lifeboat_archive::internal::offline::{
    AccountFiles, BackupFiles, Manifest, RewriteOptions, convert, convert_account,
};
use lifeboat_model::internal::count;
use lifeboat_model::internal::finding::Findings;

pub(crate) async fn run(options: Convert) -> Outcome {
    start_output(&options.output);
    let rewrite_options = RewriteOptions {
        format: if options.to == "block" {
            ArchiveFormat::Block
        } else {
            ArchiveFormat::Message
        },
        rename: options.rename.clone(),
        config: read_stream_config(options.config.as_deref())?,
        file_storage: options.storage.is_some(),
    };
    if AccountFiles::is_account(&options.backup) {
        run_on_account(options, rewrite_options).await
    } else {
        run_on_stream(options, rewrite_options).await
    }
}

async fn run_on_stream(options: Convert, rewrite_options: RewriteOptions) -> Outcome {
    let keys = read_store_keys(&options.keys, None)?;
    let (backup, target) = (options.backup, options.target);
    let directory = target.clone();
    let manifest = run_with_progress("converting", options.output.no_progress, move |on_read| {
        let files = BackupFiles::open_with_keys(&backup, &keys)?;
        convert(&files, &target, &rewrite_options, Some(&on_read))
    })
    .await?;
    let findings = stream_findings(&manifest, &directory);
    Conclusion::new(&findings, &options.allow.allowances()).print(
        &options.output,
        || stream_json(&manifest, &directory),
        || stream_line(&manifest, &directory),
    )
}

async fn run_on_account(options: Convert, rewrite_options: RewriteOptions) -> Outcome {
    let directory = options.target.clone();
    let conversion = run_with_progress("converting", options.output.no_progress, move |on_read| {
        let files = AccountFiles::open(&options.backup)?;
        convert_account(&files, &options.target, &rewrite_options, Some(&on_read))
    })
    .await?;
    let mut streams = Vec::new();
    let mut lines = Vec::new();
    let mut findings = Findings::default();
    for manifest in &conversion.streams {
        let path = directory.join(&manifest.stream);
        streams.push(stream_json(manifest, &path));
        lines.push(stream_line(manifest, &path));
        findings.extend(stream_findings(manifest, &path).about_stream(&manifest.stream));
    }
    findings.extend(conversion.missing.clone());
    let total = count(streams.len() as u64, "stream");
    lines.push(format!("{total} converted: {}", directory.display()));
    Conclusion::new(&findings, &options.allow.allowances()).print(
        &options.output,
        || {
            with_sentences(
                json!({ "directory": directory, "streams": streams }),
                &findings,
            )
        },
        || lines.join("\n"),
    )
}

fn stream_findings(manifest: &Manifest, directory: &Path) -> Findings {
    findings::of_backup(directory, Some(&manifest.stream), &manifest.missing)
}

fn stream_json(manifest: &Manifest, directory: &Path) -> Value {
    let result = json!({ "directory": directory, "manifest": manifest.to_output() });
    with_sentences(result, &stream_findings(manifest, directory))
}

fn stream_line(manifest: &Manifest, directory: &Path) -> String {
    format!(
        "{}: {} up to sequence {} and {} converted and compared: {} ({})",
        manifest.stream,
        count(manifest.messages, "message"),
        manifest.last_sequence,
        count(manifest.consumers.len() as u64, "consumer"),
        directory.display(),
        manifest.format
    )
}
