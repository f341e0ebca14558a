//! `convert`: converts a backup to the other archive format.

use serde_json::json;

use crate::cli::Convert;
use crate::command::Outcome;
use crate::command::offline::{read_store_keys, read_stream_config, run_with_progress};
use crate::command::output::{print_result, report_missing, report_notes, start_output};
use crate::compat::backup_output::CONVERT;
use lifeboat_archive::ArchiveFormat;
use lifeboat_archive::model::count;
use lifeboat_archive::offline::{BackupFiles, RewriteOptions, convert, read_notes};

pub(crate) async fn run(options: Convert) -> Outcome {
    start_output(&options.output);
    let keys = read_store_keys(&options.keys, None)?;
    let rewrite_options = RewriteOptions {
        format: if options.to == "block" {
            ArchiveFormat::Block
        } else {
            ArchiveFormat::Message
        },
        rename: options.rename,
        config: read_stream_config(options.config.as_deref())?,
        file_storage: options.storage.is_some(),
    };
    let (backup, target) = (options.backup, options.target);
    let directory = target.clone();
    let manifest = run_with_progress("converting", options.output.no_progress, move |on_read| {
        let files = BackupFiles::open_with_keys(&backup, &keys)?;
        convert(&files, &target, &rewrite_options, Some(&on_read))
    })
    .await?;
    let notes = read_notes(&directory);
    let json = || {
        json!({
            "directory": directory,
            "manifest": manifest,
            "missing": manifest.missing,
            "notes": notes,
        })
    };
    let text = || {
        format!(
            "{}: {} up to sequence {} and {} converted and compared: {} ({})",
            manifest.stream,
            count(manifest.messages, "message"),
            manifest.last_sequence,
            count(manifest.consumers.len() as u64, "consumer"),
            directory.display(),
            manifest.format
        )
    };
    print_result(options.output.json, || CONVERT.add_to(json()), text)?;
    report_notes(&notes);
    Ok(report_missing(&manifest.missing))
}
