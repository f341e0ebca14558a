//! Takes the tallies of a recovery.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use time::OffsetDateTime;

use super::examine::connect;
use crate::cli::{FromRepo, Triage as Arguments};
use crate::command::Failure;
use crate::command::repo_source::Source;
use crate::exit::Exit;
use crate::ui;
use lifeboat_engine::backup::{SavedStreams, Tally, TallyRequest, tally};
use lifeboat_engine::jetstream::Connection;
use lifeboat_engine::triage::recovery::{Count, Counts, Journal, StreamRecord};
use lifeboat_engine::triage::{BackupPlace, StreamTriage};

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
        let began_ns = i64::try_from(began_at.unix_timestamp_nanos()).unwrap_or(0);
        Self {
            arguments,
            journal,
            saved: SavedStreams::find(&directories, &journal.outputs, began_ns),
            began_ns,
        }
    }

    pub(super) async fn count_all(&self, streams: &[StreamTriage]) -> Result<Counts, Failure> {
        let (system, logins) = Box::pin(connect(self.arguments)).await?;
        let accounts: BTreeSet<_> = (streams.iter())
            .map(|stream| stream.evidence.account_id.clone())
            .collect();
        let (connections, _) = logins.open_accounts(&system, &accounts).await;

        let mut counts = Counts::new();
        for stream in streams {
            let label = stream.label();
            let record = self
                .journal
                .streams
                .get(&label)
                .cloned()
                .unwrap_or_default();
            let count = match connections.get(&stream.evidence.account_id) {
                Some(connection) => {
                    ui::status(&format!("counting {label}"));
                    let counted = Box::pin(self.count(connection, stream, &record)).await;
                    counted.map_or_else(|failure| Count::Failed(failure.to_string()), Count::Taken)
                }
                None => Count::NoLogin,
            };
            counts.insert(label, count);
        }
        Ok(counts)
    }

    async fn count(
        &self,
        connection: &Connection,
        stream: &StreamTriage,
        record: &StreamRecord,
    ) -> Result<Tally, Failure> {
        let (mut sources, mut unread) = (Vec::new(), Vec::new());
        for place in &record.sources {
            match self.open(place, &stream.stream).await {
                Ok(source) => sources.push((source, place)),
                Err(failure) => unread.push(format!("{}: {failure}", place.label().display())),
            }
        }
        let backups: Vec<PathBuf> = sources
            .iter()
            .map(|(source, _)| source.path.clone())
            .collect();
        let request = TallyRequest {
            account: &stream.evidence.account_id,
            stream: &stream.stream,
            backups: &backups,
            saved: &self.saved,
            beginning: record.beginning(),
            began_ns: self.began_ns,
            work_directory: &std::env::current_dir()?,
        };
        let mut tally = tally(connection, request).await?;
        tally.unread.extend(unread);
        // The export of a point is temporary.
        for lack in &mut tally.lacks {
            if let Some((_, place)) = sources
                .iter()
                .find(|(source, _)| source.path == lack.directory)
            {
                lack.directory = place.label();
            }
        }
        Ok(tally)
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
        from.at = Some(
            at.parse()
                .map_err(|reason| Failure::new(Exit::Usage, reason))?,
        );
        from.identity.clone_from(&self.arguments.identity);
        Source::of_stream(Path::new(stream), &from).await
    }
}
