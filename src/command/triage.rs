//! `triage`: says what to do after a failure.

use std::time::{Duration, Instant};

use super::output::print_result;
use super::saved::{Incidents, Sources};
use super::{Failure, Outcome};
use crate::cli::Triage;
use crate::exit::Exit;
use crate::report::{brief_triage_text, triage_text};
use crate::ui;
use lifeboat_engine::jetstream::option_words;
use lifeboat_engine::triage::{TriageOptions, Verdict, triage};

/// The time to print the result.
const RESERVE: Duration = Duration::from_secs(1);
/// Printed commands name only a longer time limit.
const USUAL_LIMIT: Duration = Duration::from_secs(15);
const NO_SERVER: &str = "If the servers are down, copy their disks before you start them; if all disks are lost, start empty \
                         servers and repeat this command";

pub(super) async fn run(arguments: Triage) -> Outcome {
    if arguments.json {
        ui::enable_json_events();
    }
    let (began, mut options) = (Instant::now(), TriageOptions::default());
    let limit = arguments.time_limit;
    let opened = tokio::time::timeout(limit / 2, arguments.connect.open()).await;
    let (system, logins) =
        match opened.unwrap_or_else(|_| Err(Failure::new(Exit::NotReady, "no server responds"))) {
            Err(failure) if failure.exit == Exit::NotReady => {
                return Err(Failure::new(
                    failure.exit,
                    format!("{failure}. {NO_SERVER}"),
                ));
            }
            opened => opened?,
        };
    if let Some(sources) = Sources::new(&arguments.backups, &arguments.repo, true) {
        let reading = sources.read_system(system.origin(), Incidents::AreBackups, Some(limit / 3));
        let backups = options.backups.insert(reading.await?);
        backups.dismiss(&system, &arguments.dismiss);
        backups.allow_deletions(&system, &arguments.allow_deletions);
    }
    (options.logins, options.system_words) = (logins, arguments.connect.words());
    let directories = arguments
        .backups
        .iter()
        .flat_map(|path| option_words("--backups", &path.to_string_lossy()));
    let repositories = arguments
        .repo
        .iter()
        .flat_map(|location| option_words("--repo", location));
    options.backup_words = directories.chain(repositories).collect();
    if limit > USUAL_LIMIT {
        options.triage_words = option_words("--time-limit", &format!("{}s", limit.as_secs()));
    }
    for pattern in &arguments.allow_deletions {
        options
            .triage_words
            .extend(option_words("--allow-deletions", pattern.as_str()));
    }
    (options.lost, options.dismissed) = (arguments.lost, arguments.dismiss);
    options.within = limit.saturating_sub(began.elapsed() + RESERVE);
    let result = triage(&system, &options).await?;
    let is_brief = result.verdict == Verdict::Healthy && !arguments.details;
    let text = if is_brief {
        brief_triage_text
    } else {
        triage_text
    };
    print_result(arguments.json, || &result, || text(&result))?;
    Ok(match result.verdict {
        Verdict::Healthy => Exit::Done,
        Verdict::NeedsAction => Exit::Failed,
        Verdict::Undecided | _ => Exit::Inconclusive,
    })
}
