//! `servers compare`: finds the sides, runs the search or a replay, and saves the differences.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use std::time::Instant;

use futures_util::FutureExt as _;
use lifeboat_check::format::check_format_up_to;
use lifeboat_compare::{Comparison, Difference, SavedDifference, Search, Side, replay};
use lifeboat_engine::internal::backup::BackupError;
use lifeboat_harness::KNOWN_VERSIONS;
use lifeboat_model::internal::decode_text;

use super::init::files::NewDirectory;
use super::scenarios::find_binary;
use crate::cli::{Compare, ServerArgs};
use crate::command::interrupt::{interruption, unless};
use crate::command::output::print_result;
use crate::command::paths::cannot;
use crate::command::report_files::write_atomically;
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::report::drills::differences as report;
use crate::ui;

const MAX_FILE_BYTES: u64 = 4 << 20;

pub(crate) async fn run(options: Compare) -> Outcome {
    let interrupted = interruption().shared();
    let saved = options.replay.as_deref().map(read_saved).transpose()?;
    let sides = unless(interrupted.clone(), find_sides(&options, saved.as_ref())).await?;
    if options.bisect
        && (sides[0].conditions != sides[1].conditions
            || sides[0].server.version == sides[1].server.version)
    {
        return Err(Failure::new(
            Exit::Usage,
            "--bisect needs two versions with the same conditions",
        ));
    }
    let directory = options
        .out
        .as_deref()
        .map(|out| NewDirectory::create(out, "name a new directory with --out"))
        .transpose()?;

    let seed = options.seed.unwrap_or_else(|| fastrand::u32(..).into());
    let mut comparison = if let Some(saved) = saved {
        let replayed = async { replay(&sides, saved).await.map_err(not_compared) };
        unless(interrupted.clone(), replayed).await?
    } else {
        let searched = search(plan_search(&options, &sides, seed), interrupted.clone()).await;
        match searched {
            Err(_) if interrupted.peek().is_some() => return Err(BackupError::Interrupted.into()),
            result => result?,
        }
    };
    // A release that can't be downloaded must not cost the results.
    if options.bisect {
        let bisection = bisect(&sides, &mut comparison.differences, options.offline);
        if let Err(error) = unless(interrupted.clone(), bisection).await {
            ui::status(&format!(
                "warning: not all differences were bisected: {error}"
            ));
        }
    }

    if let Some((out, directory)) = options.out.as_deref().zip(directory) {
        directory.keep();
        save(&comparison, out)?;
    }
    print_result(
        options.json,
        || report::json(&comparison, &sides, seed),
        || report::text(&comparison, &sides),
    )?;
    if interrupted.peek().is_some() {
        return Err(BackupError::Interrupted.into());
    }
    Ok(if !comparison.differences.is_empty() {
        Exit::Failed
    } else if comparison.is_conclusive() {
        Exit::Done
    } else {
        Exit::Inconclusive
    })
}

fn plan_search(options: &Compare, sides: &[Side; 2], seed: u64) -> Search {
    Search {
        pairs: vec![sides.clone()],
        seed,
        time_limit: options.time_limit,
        max_sequences: options.sequences.unwrap_or(u64::MAX),
        workers: options.jobs.map_or_else(default_workers, usize::from),
        templates: Vec::new(),
        focus: None,
    }
}

/// A sequence mostly waits for responses.
pub(super) fn default_workers() -> usize {
    (std::thread::available_parallelism().map_or(1, usize::from) * 6).min(32)
}

pub(super) async fn search(
    search: Search,
    interrupted: impl Future<Output = ()>,
) -> Result<Comparison, Failure> {
    for [left, right] in &search.pairs {
        ui::status(&format!(
            "comparing the answers of {} and {}, with seed {}",
            left.name, right.name, search.seed
        ));
    }

    let deadline = Instant::now() + search.time_limit;
    let show_progress = |tally, differences| {
        let headline = report::headline(tally, differences);
        ui::status(&match Instant::now() > deadline {
            true => format!("{headline}; confirming the last ones, or press Ctrl-C"),
            false => headline,
        });
    };
    search
        .run(show_progress, interrupted)
        .await
        .map_err(not_compared)
}

pub(super) fn save(comparison: &Comparison, directory: &Path) -> Result<(), Failure> {
    for (difference, number) in comparison.differences.iter().zip(1..) {
        write_atomically(
            &directory.join(format!("{number}.json")),
            &difference.file(),
        )?;
        write_atomically(
            &directory.join(format!("{number}.md")),
            &report::bug_report(difference),
        )?;
    }
    Ok(())
}

pub(super) fn not_compared(error: lifeboat_compare::Error) -> Failure {
    Failure::new(Exit::Inconclusive, error)
}

fn read_saved(path: &Path) -> Result<SavedDifference, Failure> {
    let mut content = Vec::new();
    let read =
        File::open(path).and_then(|file| file.take(MAX_FILE_BYTES).read_to_end(&mut content));
    read.map_err(|error| cannot("read", path, &error))?;

    let invalid = |reason: &str| {
        Failure::new(
            Exit::Usage,
            format!(
                "{}: {reason}; --replay takes a JSON file that --out has written",
                path.display()
            ),
        )
    };
    let text = decode_text(&content).map_err(invalid)?;
    check_format_up_to(text.as_bytes(), Difference::FORMAT)
        .map_err(|error| Failure::new(Exit::Unsupported, format!("{}: {error}", path.display())))?;
    SavedDifference::parse(&text).map_err(|reason| invalid(&reason))
}

async fn find_sides(
    options: &Compare,
    saved: Option<&SavedDifference>,
) -> Result<[Side; 2], Failure> {
    let from_file = saved.filter(|_| options.sides.is_empty());
    let names = from_file.map_or(&*options.sides, |saved| &saved.sides);
    let find = async |name: &String| {
        let mut words = name.split(',').map(str::trim);
        let server = words.next().unwrap_or_default();
        let request = ServerArgs::named(server, options.offline)?;
        // A file from a bug report must not choose a program to run.
        if from_file.is_some() && request.server_binary.is_some() {
            return Err(Failure::new(
                Exit::Usage,
                format!("the file names the binary {server:?}; pass both sides as arguments"),
            ));
        }
        Side::new(server, find_binary(&request).await?, &Vec::from_iter(words))
            .map_err(|reason| Failure::new(Exit::Usage, reason))
    };
    Ok([find(&names[0]).await?, find(&names[1]).await?])
}

async fn bisect(
    sides: &[Side; 2],
    differences: &mut [Difference],
    offline: bool,
) -> Result<(), Failure> {
    let mut sides = sides.each_ref();
    sides.sort_by_key(|side| &side.server.version);
    let [older, newer] = sides;

    let mut releases = Vec::new();
    for version in KNOWN_VERSIONS {
        if older.server.version < *version
            && *version < newer.server.version
            && !differences.is_empty()
        {
            releases.push(find_binary(&ServerArgs::named(&version.to_string(), offline)?).await?);
        }
    }
    releases.push(newer.server.clone());

    for difference in differences.iter_mut() {
        difference.changed_in = difference
            .find_release(&releases)
            .await
            .map_err(not_compared)?;
    }
    differences.sort_by_key(|difference| (difference.mismatch.rank, difference.changed_in.clone()));
    Ok(())
}
