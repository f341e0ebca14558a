//! `convert`: converts a backup to the other archive format.

use std::path::Path;

use serde_json::{Value, json};

use crate::cli::Convert;
use crate::command::Outcome;
use crate::command::offline::{read_store_keys, read_stream_config, run_with_progress};
use crate::command::output::{print_result, report_missing, report_notes, start_output};
use crate::compat::backup_output::CONVERT;
use lifeboat_archive::ArchiveFormat;
use lifeboat_archive::model::count;
use lifeboat_archive::offline::{
    AccountFiles, BackupFiles, Manifest, RewriteOptions, convert, convert_account, read_notes,
};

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
    let notes = read_notes(&directory);
    let json = || CONVERT.add_to(stream_json(&manifest, &directory));
    print_result(options.output.json, json, || {
        stream_line(&manifest, &directory)
    })?;
    report_notes(&notes);
    Ok(report_missing(&manifest.missing))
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
    let mut notes = Vec::new();
    for manifest in &conversion.streams {
        let name = &manifest.stream;
        let path = directory.join(name);
        streams.push(stream_json(manifest, &path));
        lines.push(stream_line(manifest, &path));
        notes.extend(
            read_notes(&path)
                .iter()
                .map(|note| format!("stream {name}: {note}")),
        );
    }
    let total = count(streams.len() as u64, "stream");
    lines.push(format!("{total} converted: {}", directory.display()));
    let json = || {
        json!({
            "directory": directory,
            "streams": streams,
            "missing": conversion.missing,
            "notes": notes,
        })
    };
    print_result(options.output.json, json, || lines.join("\n"))?;
    report_notes(&notes);
    Ok(report_missing(&conversion.missing))
}

fn stream_json(manifest: &Manifest, directory: &Path) -> Value {
    json!({
        "directory": directory,
        "manifest": manifest,
        "missing": manifest.missing,
        "notes": read_notes(directory),
    })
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
