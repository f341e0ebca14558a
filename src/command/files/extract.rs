//! `extract`: extracts a backup into the data directory of a stopped server.

use serde_json::json;

use super::findings;
use crate::cli::Extract;
use crate::command::Outcome;
use crate::command::conclusion::Conclusion;
use crate::command::drill_backups::refuse_extraction_of_drill;
use crate::command::offline::{read_store_keys, read_stream_config, run_with_progress};
use crate::command::output::{start_output, with_sentences};
use lifeboat_archive::internal::offline::{BackupFiles, ExtractOptions, extract};
use lifeboat_model::internal::count;

pub(crate) async fn run(options: Extract) -> Outcome {
    start_output(&options.output);
    if !options.allow_drill_backup {
        refuse_extraction_of_drill(&options.backup)?;
    }
    let keys = read_store_keys(&options.keys, None)?;
    let extract_options = ExtractOptions {
        account: options.account.clone(),
        new_account: options.new_account,
        config: read_stream_config(options.config.as_deref())?,
        file_storage: options.storage.is_some(),
        stopped: options.stopped,
    };
    let (backup, data) = (options.backup.clone(), options.data_dir);
    let extracted = run_with_progress("extracting", options.output.no_progress, move |on_read| {
        let files = BackupFiles::open_with_keys(&backup, &keys)?;
        extract(&files, &data, &extract_options, Some(&on_read))
    })
    .await?;
    let findings =
        findings::of_backup(&options.backup, Some(&extracted.stream), &extracted.missing);
    let json = || {
        let result = json!({
            "stream": extracted.stream,
            "directory": extracted.directory,
            "messages": extracted.messages,
            "consumers": extracted.consumers,
        });
        with_sentences(result, &findings)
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
    Conclusion::new(&findings, &options.allow.allowances()).print(&options.output, json, text)
}
