//! Connects, reads the backups, and runs one triage within its time limit.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use glob::Pattern;

use crate::cli::Triage as Arguments;
use crate::command::Failure;
use crate::command::repo_place::read_identities;
use crate::command::saved::Sources;
use crate::exit::Exit;
use lifeboat_client::internal::option_words;
use lifeboat_engine::internal::system::{Logins, SystemConnection};
use lifeboat_triage::internal::recovery::Journal;
use lifeboat_triage::internal::{Triage, TriageOptions, triage};

/// The time to print the result.
const RESERVE: Duration = Duration::from_secs(1);
/// Printed commands name only a longer time limit.
const USUAL_LIMIT: Duration = Duration::from_secs(15);
const NO_SERVER: &str = "Read the logs of the servers. If their disks are full, make room and restart them. If they are down for \
    another reason, copy their disks before you start them. If all disks are lost, start empty servers";

/// The options that change during a recovery.
pub(super) struct Knowledge {
    pub(super) lost: Vec<String>,
    pub(super) backups: Vec<PathBuf>,
    pub(super) accepted: Vec<Pattern>,
    /// See [`TriageOptions::is_preliminary`].
    pub(super) is_preliminary: bool,
}

impl Knowledge {
    pub(super) fn of(arguments: &Arguments) -> Self {
        Self {
            lost: arguments.lost.clone(),
            backups: arguments.backups.clone(),
            accepted: arguments.dismiss.clone(),
            is_preliminary: false,
        }
    }

    /// A salvage that has found nothing writes no directory.
    pub(super) fn with(mut self, journal: &Journal) -> Self {
        self.lost = journal.lost_servers(&self.lost);
        let saved = journal.backups.iter().filter(|path| path.is_dir());
        self.backups.extend(saved.cloned());
        let patterns = journal.accepted.iter().flat_map(|text| Pattern::new(text));
        self.accepted.extend(patterns);
        self
    }
}

pub(super) async fn connect(arguments: &Arguments) -> Result<(SystemConnection, Logins), Failure> {
    let opened = tokio::time::timeout(arguments.time_limit / 2, arguments.connect.open()).await;
    match opened.unwrap_or_else(|_| Err(Failure::new(Exit::NotReady, "no server responds"))) {
        Err(failure) if failure.exit == Exit::NotReady => Err(Failure::new(
            failure.exit,
            format!("{failure}. {NO_SERVER}"),
        )),
        opened => opened,
    }
}

pub(super) async fn examine(
    arguments: &Arguments,
    knowledge: Knowledge,
) -> Result<Triage, Failure> {
    let (began, limit) = (Instant::now(), arguments.time_limit);
    let (system, logins) = Box::pin(connect(arguments)).await?;
    let mut options = options_of(arguments, &knowledge);
    if let Some(sources) = Sources::new(&knowledge.backups, &arguments.repo, true) {
        // A restore reports a key that can't be read. The diagnosis needs none, and must leave a pipe to the restore.
        let files = arguments.identity.iter().filter(|path| path.is_file());
        let identities = read_identities(&files.cloned().collect::<Vec<_>>()).unwrap_or_default();
        let reading = sources
            .with_identities(identities)
            .read_system(system.origin(), Some(limit / 3));
        let backups = options.backups.insert(Box::pin(reading).await?);
        backups.dismiss(&system, &knowledge.accepted);
        backups.allow_deletions(&system, &arguments.allow_deletions);
    }

    options.logins = logins;
    options.lost = knowledge.lost;
    options.is_preliminary = knowledge.is_preliminary;
    options.dismissed = knowledge.accepted;
    options.within = limit.saturating_sub(began.elapsed() + RESERVE);
    Ok(triage(&system, &options).await?)
}

/// Returns the words that the commands of the steps repeat.
fn options_of(arguments: &Arguments, knowledge: &Knowledge) -> TriageOptions {
    let mut options = TriageOptions::default();
    options.system_words = arguments.connect.words();
    let directories = knowledge
        .backups
        .iter()
        .flat_map(|path| option_words("--backups", &path.to_string_lossy()));
    let repositories = arguments
        .repo
        .iter()
        .flat_map(|location| option_words("--repo", location));
    options.backup_words = directories.chain(repositories).collect();
    options.identities = arguments
        .identity
        .iter()
        .map(|path| path.display().to_string())
        .collect();

    options.is_for_program = arguments.json;
    options.allowances = arguments.allow.allowances();
    let words = &mut options.triage_words;
    for allowance in &options.allowances.0 {
        words.extend(option_words("--allow", &allowance.to_string()));
    }
    if arguments.time_limit > USUAL_LIMIT {
        words.extend(option_words(
            "--time-limit",
            &format!("{}s", arguments.time_limit.as_secs()),
        ));
    }
    for pattern in &arguments.allow_deletions {
        words.extend(option_words("--allow-deletions", pattern.as_str()));
    }
    words.extend(
        options
            .identities
            .iter()
            .flat_map(|file| option_words("--identity", file)),
    );
    options
}
