//! Takes the tallies of a recovery.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use time::OffsetDateTime;

use super::examine::connect;
use crate::cli::{FromRepo, Triage as Arguments};
use crate::command::Failure;
use crate::command::repo_source::Source;
use crate::command::restore::replaced_streams::ReplacedStreams;
use crate::command::tally::nanoseconds_of;
use crate::exit::Exit;
use crate::ui;
use lifeboat_engine::internal::backup::{
    AccountTally, Count, SavedSource, SavedStreams, SourceKind, TallyRequest,
};
use lifeboat_engine::internal::triage::recovery::{Counts, Journal, StreamRecord};
use lifeboat_engine::internal::triage::{BackupPlace, StreamTriage};

pub(super) struct Counter<'a> {
    arguments: &'a Arguments,
    journal: &'a Journal,
    saved: SavedStreams,
    began_ns: i64,
}

impl<'a> Counter<'a> {
    pub(super) fn new(
        arguments: &'a Arguments,
        journal: &'a Journal,
        began_at: OffsetDateTime,
    ) -> Self {
        let places = journal.streams.values().flat_map(|record| &record.sources);
        let directories: Vec<_> = places
            .filter(|place| place.at.is_none())
            .map(|place| place.location.clone())
            .collect();
        let began_ns = nanoseconds_of(began_at);
        Self {
            arguments,
            journal,
            saved: SavedStreams::find(&directories, &journal.outputs, began_ns),
            began_ns,
        }
    }

    /// Encrypts the replaced streams if the backups are encrypted. No tally can read them afterwards.
    pub(super) async fn protect_replaced(&self) -> Result<(), Failure> {
        let mut directories = self.saved.replaced();
        if directories.is_empty() {
            return Ok(());
        }
        let replaced = ReplacedStreams::for_repositories(&self.arguments.repo).await?;
        replaced.protect(directories.iter_mut().collect()).await
    }

    pub(super) async fn count_all(&self, streams: &[StreamTriage]) -> Result<Counts, Failure> {
        let (system, logins) = Box::pin(connect(self.arguments)).await?;
        let accounts: BTreeSet<_> = (streams.iter())
            .map(|stream| stream.evidence.account_id.clone())
            .collect();
        let (connections, _) = logins.open_accounts(&system, &accounts).await;
        let tallies: BTreeMap<_, _> = (connections.iter())
            .map(|(account, connection)| (account, AccountTally::new(connection)))
            .collect();

        let (mut counts, untouched) = (Counts::new(), StreamRecord::default());
        for stream in streams {
            let label = stream.label();
            let record = self.journal.streams.get(&label).unwrap_or(&untouched);
            let count = if let Some(tallies) = tallies.get(&stream.evidence.account_id) {
                ui::status(&format!("counting {label}"));
                Box::pin(self.count(tallies, stream, record)).await?
            } else {
                Count::Omitted(describe_missing_login(record))
            };
            counts.insert(label, count);
        }
        Ok(counts)
    }

    async fn count(
        &self,
        tallies: &AccountTally<'_>,
        stream: &StreamTriage,
        record: &StreamRecord,
    ) -> Result<Count, Failure> {
        let (mut backups, mut unread) = (Vec::new(), Vec::new());
        for place in record.sources.iter().rev() {
            match self.open(place, &stream.stream).await {
                Ok(backup) => backups.push((backup, place)),
                Err(failure) => unread.push(format!("{}: {failure}", place.label().display())),
            }
        }
        let place_of = |directory: &Path| {
            let backup = backups.iter().find(|(backup, _)| backup.path == directory);
            backup.map(|(_, place)| place.label())
        };
        let given = backups.iter().map(|(backup, _)| SavedSource {
            kind: SourceKind::Backup,
            directory: backup.path.clone(),
        });
        let saved = self.saved.of(&stream.evidence.account_id, &stream.stream);
        let saved = saved.filter(|saved| place_of(&saved.directory).is_none());
        let sources: Vec<_> = given.chain(saved).collect();

        let request = TallyRequest {
            stream: &stream.stream,
            sources: &sources,
            beginning: record.beginning(),
            began_ns: self.began_ns,
            republication: None,
            work_directory: &std::env::current_dir()?,
        };
        let mut count = tallies.count(request).await;
        if let Count::Taken(tally) = &mut count {
            tally.unread.extend(unread);
            // The export of a point is temporary.
            for directory in tally.directories_mut() {
                if let Some(place) = place_of(directory) {
                    *directory = place;
                }
            }
        }
        Ok(count)
    }

    async fn open(&self, place: &BackupPlace, stream: &str) -> Result<Source, Failure> {
        let mut from = FromRepo {
            repo: None,
            at: None,
            identity: Vec::new(),
            work_dir: None,
        };
        let Some(at) = &place.at else {
            return Source::of_stream(&place.location, &from).await;
        };
        from.repo = Some(place.location.to_string_lossy().into_owned());
        from.at = Some(crate::cli::moment(at).map_err(|reason| Failure::new(Exit::Usage, reason))?);
        from.identity.clone_from(&self.arguments.identity);
        Source::of_stream(Path::new(stream), &from).await
    }
}

fn describe_missing_login(record: &StreamRecord) -> String {
    let reason = "a count needs a --context for its account";
    if record.is_incomplete {
        format!("a step was incomplete, and {reason}")
    } else {
        reason.to_owned()
    }
}
