//! Takes the tallies that end `restore --keep-newer` and `republish`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use futures_util::{StreamExt as _, stream};
use time::OffsetDateTime;

use super::repo_source::{Source, lasting_directory};
use super::worst_exit;
use crate::exit::Exit;
use crate::report::tally::TallyRow;
use crate::ui;
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::{AccountRestoreSummary, RestoreSummary};
use lifeboat_repair::internal::{
    AccountTally, Beginning, Count, Lack, Relatives, Republication, SavedSource, SourceKind,
    TallyRequest,
};

/// A repair that has begun.
#[derive(Clone, Copy)]
pub(super) struct Repairs<'a> {
    source: &'a Source,
    began_ns: i64,
}

/// The repairs of one account.
pub(super) struct Counter<'a> {
    repairs: Repairs<'a>,
    connection: &'a Connection,
    tallies: AccountTally<'a>,
}

pub(super) fn nanoseconds_of(time: OffsetDateTime) -> i64 {
    i64::try_from(time.unix_timestamp_nanos()).unwrap_or(0)
}

/// Returns the exit code that the tallies call for.
pub(super) fn exit_of_tally(rows: &[TallyRow]) -> Exit {
    worst_exit(rows.iter().map(|row| {
        if row.count.lacking() > 0 {
            Exit::Incomplete
        } else if row.count.has_failed() {
            Exit::Inconclusive
        } else {
            Exit::Done
        }
    }))
}

impl<'a> Repairs<'a> {
    pub(super) fn begin(source: &'a Source) -> Self {
        Self {
            source,
            began_ns: nanoseconds_of(OffsetDateTime::now_utc()),
        }
    }

    pub(super) fn in_account(self, connection: &'a Connection) -> Counter<'a> {
        Counter {
            repairs: self,
            connection,
            tallies: AccountTally::new(connection),
        }
    }
}

impl Counter<'_> {
    /// `backups` has the directory of each stream.
    pub(super) async fn count_account(
        &self,
        summary: &AccountRestoreSummary,
        backups: &BTreeMap<String, PathBuf>,
    ) -> Vec<TallyRow> {
        let restored = summary.restored.iter().filter(|(_, own)| !own.skipped);
        let counts = restored.filter_map(|(stream, restored)| {
            Some(self.count_restore(restored, backups.get(stream)?, Relatives::All))
        });
        let counts = stream::iter(counts.collect::<Vec<_>>());
        counts.buffered(self.tallies.capacity()).collect().await
    }

    pub(super) async fn count_restore(
        &self,
        summary: &RestoreSummary,
        backup: &Path,
        relatives: Relatives,
    ) -> TallyRow {
        let mut sources = vec![saved(SourceKind::Backup, backup)];
        let replaced = summary.replaced_backup.as_deref();
        sources.extend(replaced.map(|directory| saved(SourceKind::Replaced, directory)));
        // The restore has just written there, and the current directory can be read-only.
        let beside_replaced = replaced.and_then(Path::parent);
        let work_directory = beside_replaced.filter(|parent| parent.is_dir());
        let request = TallyRequest {
            stream: &summary.stream,
            sources: &sources,
            beginning: replaced.map_or(Beginning::Absent, |_| Beginning::Replaced),
            relatives,
            began_ns: self.repairs.began_ns,
            republication: None,
            work_directory: &work_directory.map_or_else(lasting_directory, Path::to_owned),
        };
        self.count(request).await.with_unknown_gap()
    }

    pub(super) async fn count_republication(
        &self,
        stream: &str,
        republication: Republication<'_>,
        work_directory: &Path,
    ) -> TallyRow {
        let request = TallyRequest {
            stream,
            sources: &[saved(SourceKind::Backup, &self.repairs.source.path)],
            beginning: Beginning::Kept,
            relatives: Relatives::All,
            began_ns: self.repairs.began_ns,
            republication: Some(republication),
            work_directory,
        };
        self.count(request).await
    }

    async fn count(&self, request: TallyRequest<'_>) -> TallyRow {
        let stream = request.stream;
        ui::status(&format!("counting {stream}"));
        let mut count = self.tallies.count(request).await;
        if let Count::Taken(tally) = &mut count {
            for directory in tally.directories_mut() {
                *directory = self.repairs.source.lasting_name(directory);
            }
        }
        TallyRow::new(stream.to_owned(), count, |lack| {
            self.command_for(stream, lack)
        })
    }

    /// The command has already said why it has left out messages of its own backup.
    fn command_for(&self, stream: &str, lack: &Lack) -> Option<String> {
        let is_of_mirror = matches!(lack.kind, SourceKind::Mirror(_));
        let directory = lack.directory.as_ref().filter(|_| is_of_mirror)?;
        let mut words = vec![std::path::absolute(directory).ok()?.display().to_string()];
        words.extend(lack.republish_options(stream));
        let line = self.connection.command_line("republish", &words);
        let (command, remark) = line.strip_prefix('`')?.rsplit_once('`')?;
        Some(format!("{command}{remark}"))
    }
}

fn saved(kind: SourceKind, directory: &Path) -> SavedSource {
    SavedSource {
        kind,
        directory: directory.to_owned(),
    }
}
