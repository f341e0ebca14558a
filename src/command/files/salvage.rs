//! `salvage`: saves the intact messages of damaged stores, backups and repositories.

use serde_json::{Value, json};

use super::salvaged_points::SalvagedPoints;
use crate::cli::Salvage;
use crate::command::conclusion::Conclusion;
use crate::command::offline::{read_store_keys, read_stream_config, run_with_progress};
use crate::command::output::{start_output, with_sentences};
use crate::command::{Outcome, interruption, unless};
use crate::report;
use crate::report::tally::tally_json;
use lifeboat_archive::internal::offline::{SalvageOptions, SalvageReport, salvage};

pub(crate) async fn run(arguments: Salvage) -> Outcome {
    start_output(&arguments.output);
    let points = unless(interruption(), SalvagedPoints::export(&arguments)).await?;
    let mut options = SalvageOptions::new(points.resolve(&arguments.sources));
    options.target = arguments.out.filter(|_| !arguments.dry_run);
    options.keys = read_store_keys(&arguments.keys, arguments.account.as_deref())?;
    options.account = arguments.account;
    options.names = (&arguments.names).into();
    options.preferred = points.resolve(&arguments.prefer);
    for path in &arguments.config {
        options.configs.extend(read_stream_config(Some(path))?);
    }
    let result = run_with_progress("salvaging", arguments.output.no_progress, move |on_read| {
        salvage(&options, Some(&on_read))
    });
    let mut result = result.await.inspect_err(|_| points.report_unread())?;
    points.complete(&mut result);
    Conclusion::new(&result.all_findings(), &arguments.allow.allowances()).print(
        &arguments.output,
        || result_json(&result, arguments.dry_run),
        || report::salvage_text(&result, arguments.dry_run),
    )
}

fn result_json(result: &SalvageReport, is_dry_run: bool) -> Value {
    let streams = result.streams.iter();
    let streams: Value = streams
        .map(|stream| with_sentences(json!(stream), &stream.findings))
        .collect();
    let notes: Vec<_> = result.findings.iter().map(ToString::to_string).collect();
    json!({
        "dry_run": is_dry_run,
        "streams": streams,
        "missing": result.missing(),
        "skipped": result.skipped,
        "notes": notes,
        "tally": tally_json(&report::salvage_rows(result)),
    })
}
