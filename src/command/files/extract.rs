//! `extract`: extracts a backup into the data directory of a stopped server.

use serde_json::json;

use crate::cli::Extract;
use crate::command::Outcome;
use crate::command::offline::{read_store_keys, read_stream_config, run_with_progress};
use crate::command::output::{print_result, report_missing, report_notes, start_output};
use crate::compat::backup_output::EXTRACT;
use lifeboat_archive::model::count;
use lifeboat_archive::offline::{BackupFiles, ExtractOptions, extract, read_notes};

pub(crate) async fn run(options: Extract) -> Outcome {
    start_output(&options.output);
    let keys = read_store_keys(&options.keys, None)?;
    let extract_options = ExtractOptions {
        account: options.account.clone(),
        new_account: options.new_account,
        config: read_stream_config(options.config.as_deref())?,
        file_storage: options.storage.is_some(),
        stopped: options.stopped,
    };
    let (backup, data) = (options.backup, options.data_dir);
    let notes = read_notes(&backup);
    let extracted = run_with_progress("extracting", options.output.no_progress, move |on_read| {
        let files = BackupFiles::open_with_keys(&backup, &keys)?;
        extract(&files, &data, &extract_options, Some(&on_read))
    })
    .await?;
    let json = || {
        json!({
            "stream": extracted.stream,
            "directory": extracted.directory,
            "messages": extracted.messages,
            "consumers": extracted.consumers,
            "missing": extracted.missing,
            "notes": notes,
        })
    };
    let text = || {
        format!(
            "{}: {} and {} extracted to {}; start the server to load them into account {}",
            extracted.stream,
            count(extracted.messages, "message"),
            count(extracted.consumers as u64, "consumer"),
            extracted.directory.display(),
            options.account
        )
    };
    print_result(options.output.json, || EXTRACT.add_to(json()), text)?;
    report_notes(&notes);
    Ok(report_missing(&extracted.missing))
}
