//! Compares the backups with the account: what they have and it lacks, and whether they are of its streams at all.

use std::collections::BTreeMap;

use futures_util::StreamExt as _;

use super::absence::Absence;
use super::backups::{BackupContent, RejectedBackup};
use super::facts::{Facts, Unchecked};
use super::finding::Kind;
use super::pair::{Pair, UNANSWERED};
use super::reader::Reader;
use super::text::names;
use crate::backup::PLACEMENT_PROBE_PREFIX;
use crate::jetstream::Connection;

/// The number of streams that are compared at the same time.
const MAX_CONCURRENT: usize = 8;

/// Compares the newest backups with their streams. Those of another life of their stream no longer count as its backups.
/// It reads a few messages of each stream.
pub async fn find_absences(
    connection: &Connection,
    facts: &mut Facts,
    contents: &BTreeMap<String, BackupContent>,
) -> Vec<Absence> {
    find_absences_through(Reader::Account(connection), facts, contents).await
}

pub(super) async fn find_absences_through(
    reader: Reader<'_>,
    facts: &mut Facts,
    contents: &BTreeMap<String, BackupContent>,
) -> Vec<Absence> {
    let Some(mut backups) = facts.backups.take() else {
        return Vec::new();
    };
    let streams: BTreeMap<_, _> = (facts.streams.iter().map(|one| (&one.name, one))).collect();
    let saved =
        (backups.newest.iter()).filter(|(name, _)| !name.starts_with(PLACEMENT_PROBE_PREFIX));
    let comparisons = saved.filter_map(|(name, backup)| {
        let pair = Pair::new(reader, name, backup, contents.get(name)?);
        Some(pair.compare(streams.get(name).copied()))
    });
    let comparisons = futures_util::stream::iter(comparisons.collect::<Vec<_>>());
    let results: Vec<_> = comparisons.buffered(MAX_CONCURRENT).collect().await;
    let (mut all, mut unchecked) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
    for result in results {
        all.extend(result.absences);
        if result.is_void
            && let Some(backup) = backups.newest.remove(&result.stream)
        {
            backups.rejected.push(RejectedBackup {
                path: backup.path,
                stream: Some(result.stream),
                kind: Kind::BackupOfEarlierStream,
                reason: String::from("the stream was wiped, created again or restored since"),
            });
        } else if let Some(what) = result.unchecked {
            unchecked.entry(what).or_default().push(result.stream);
        }
    }
    for (what, streams) in unchecked {
        facts.unchecked.push(Unchecked {
            what: format!("{what}: {}", names(streams.iter().map(String::as_str), "")),
            no_response: what == UNANSWERED,
        });
    }
    facts.backups = Some(backups);
    all
}
