//! Reads what a team uses from the newest messages of its streams, and from the recorded runs of its services.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use lifeboat_client::internal::{Connection, RequestError};
use lifeboat_compare::{Feature, Features};
use lifeboat_model::internal::count;

use crate::cli::Qualify;
use crate::command::Failure;
use crate::exit::Exit;
use crate::ui;
use lifeboat_check::history::read_history;
use lifeboat_lab::internal::qualify::{Account, Usage, features_in_history};

const NEWEST_MESSAGES: u64 = 20;
const HEADERS_WITHIN: Duration = Duration::from_secs(30);
const DEFAULT_RUNS: &str = "lifeboat-runs";
const HISTORY: &str = "history.jsonl";
const NEWEST_HISTORIES: usize = 30;
/// The runs of `drill service` are in `service-TIME/runs/RUN`.
const MAX_DEPTH: usize = 3;

/// Adds a note for each source that could not be read.
pub(super) async fn find_usage(
    account: &Account,
    connection: Option<&Connection>,
    options: &Qualify,
    notes: &mut Vec<String>,
) -> Result<Usage, Failure> {
    let mut usage = Usage::of(account);
    for features in &options.uses {
        usage.add(features);
    }
    for history in newest_histories(options)? {
        match read_history(&history) {
            Ok(events) => usage.add(&features_in_history(&events)),
            Err(error) => notes.push(format!("the requests in a recorded run: {error}")),
        }
    }
    if let Some(connection) = connection {
        let reading = read_headers(connection, account, &mut usage);
        match tokio::time::timeout(HEADERS_WITHIN, reading).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => notes.push(format!("the headers of your newest messages: {error}")),
            Err(_) => notes.push(String::from(
                "the headers of some streams, which were not read in 30 seconds",
            )),
        }
    }
    Ok(usage)
}

async fn read_headers(
    connection: &Connection,
    account: &Account,
    usage: &mut Usage,
) -> Result<(), RequestError> {
    let headers: Vec<_> = Feature::headers()
        .map(|name| (name, Features::of_header(name)))
        .collect();
    for stream in account.names() {
        let state = match connection.stream_info(&stream).await {
            Ok(info) => info.state,
            // The definitions can have a stream that is not deployed yet.
            Err(error) if error.is_stream_not_found() => continue,
            Err(error) => return Err(error),
        };
        let newest = state.messages.min(NEWEST_MESSAGES);
        for sequence in (state.last_seq.saturating_sub(newest) + 1)..=state.last_seq {
            let Some(message) = connection.message_at(&stream, sequence).await? else {
                continue;
            };
            for (_, features) in headers
                .iter()
                .filter(|(name, _)| message.header(name).is_some())
            {
                usage.add_to_stream(&stream, features);
            }
        }
    }
    Ok(())
}

fn newest_histories(options: &Qualify) -> Result<Vec<PathBuf>, Failure> {
    let mut histories = Vec::new();
    for directory in &options.runs {
        let found = find_histories(directory, MAX_DEPTH);
        if found.is_empty() {
            let text = format!(
                "--runs: {} has no {HISTORY}; name the artifacts of a service's drills, tests or labs",
                directory.display()
            );
            return Err(Failure::new(Exit::Usage, text));
        }
        histories.extend(found);
    }
    if options.runs.is_empty() {
        histories = find_histories(Path::new(DEFAULT_RUNS), MAX_DEPTH);
    }
    let modified = |path: &PathBuf| fs::metadata(path).and_then(|file| file.modified()).ok();
    histories.sort_by_cached_key(|path| std::cmp::Reverse(modified(path)));
    histories.truncate(NEWEST_HISTORIES);
    if !histories.is_empty() {
        let runs = count(histories.len() as u64, "recorded run");
        ui::status(&format!("reading the requests of your services in {runs}"));
    }
    Ok(histories)
}

fn find_histories(directory: &Path, depth: usize) -> Vec<PathBuf> {
    let history = directory.join(HISTORY);
    if history.is_file() {
        return vec![history];
    }
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let below = entries.filter(|_| depth > 0);
    below
        .flat_map(|entry| find_histories(&entry.path(), depth - 1))
        .collect()
}
