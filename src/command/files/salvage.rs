//! `salvage`: saves the intact messages of damaged stores and backups.

use serde_json::json;

use crate::cli::Salvage;
use crate::command::Outcome;
use crate::command::offline::{read_store_keys, read_stream_config, run_with_progress};
use crate::command::output::{print_result, start_output};
use crate::exit::Exit;
use crate::report;
use crate::report::tally::tally_json;
use lifeboat_archive::offline::{SalvageOptions, salvage};

pub(crate) async fn run(arguments: Salvage) -> Outcome {
    start_output(&arguments.output);
    let mut options = SalvageOptions::new(arguments.sources);
    options.target = arguments.out.filter(|_| !arguments.dry_run);
    options.keys = read_store_keys(&arguments.keys, arguments.account.as_deref())?;
    options.account = arguments.account;
    options.names = (&arguments.names).into();
    options.preferred = arguments.prefer;
    for path in &arguments.config {
        options.configs.extend(read_stream_config(Some(path))?);
    }
    let result = run_with_progress("salvaging", arguments.output.no_progress, move |on_read| {
        salvage(&options, Some(&on_read))
    });
    let result = result.await?;
    let missing = result.missing();
    print_result(
        arguments.output.json,
        || json!({ "dry_run": arguments.dry_run, "streams": result.streams, "missing": missing, "skipped": result.skipped, "notes": result.notes, "tally": tally_json(&report::salvage_rows(&result)) }),
        || report::salvage_text(&result, arguments.dry_run),
    )?;
    Ok(if missing.is_empty() {
        Exit::Done
    } else {
        Exit::Incomplete
    })
}
