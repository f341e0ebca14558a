//! Compares the backups with the account: what they have and it lacks, and whether they are of its streams at all.

use std::collections::BTreeMap;

use super::absence::Absence;
use super::backups::{AccountBackups, BackupContent, Backups, RejectedBackup};
use super::facts::{Facts, StreamFacts};
use super::finding::Kind;
use super::omission::{Omission, Remedy};
use super::pair::{Comparison, Pair};
use super::reader::Reader;
use super::unchecked::Unchecked;
use crate::backup::PLACEMENT_PROBE_PREFIX;
use lifeboat_client::internal::{Connection, Pipeline, StreamInfo};

/// The number of small streams that are compared at the same time. Each can read its backup.
const MAX_COMPARISONS: usize = 32;

/// What keeps a stream from being taken for its backup.
pub(crate) enum Lack {
    /// What it lacks.
    Found(String),
    /// The question that no server has answered.
    Unknown(&'static str),
}

/// Says for each stream why it is not known to have everything of its backup, unless it is.
pub(crate) async fn describe_lacks(
    connection: &Connection,
    streams: &[StreamFacts],
    found: &AccountBackups,
) -> Vec<(String, Lack)> {
    let reader = Reader::of_login(connection);
    let results = compare_all(reader, streams, &found.backups, &found.contents).await;
    let lacks = results.into_iter().filter_map(|one| {
        let lack = match one.absences.first() {
            Some(absence) => Lack::Found(absence.summary()),
            None => Lack::Unknown(
                one.omissions
                    .iter()
                    .find(|omission| omission.is_unanswered())?
                    .describe(),
            ),
        };
        Some((one.stream, lack))
    });
    lacks.collect()
}

async fn compare_all(
    reader: Reader<'_>,
    streams: &[StreamFacts],
    backups: &Backups,
    contents: &BTreeMap<String, BackupContent>,
) -> Vec<Comparison> {
    let streams: BTreeMap<_, _> = (streams.iter().map(|one| (&one.name, one))).collect();
    let saved =
        (backups.newest.iter()).filter(|(name, _)| !name.starts_with(PLACEMENT_PROBE_PREFIX));
    let mut comparisons = Pipeline::new(MAX_COMPARISONS);
    for (name, backup) in saved {
        if let Some(content) = contents.get(name) {
            let stream = streams.get(name).copied();
            let info = stream.and_then(|stream| stream.info.as_ref());
            let pair = Pair::new(reader, name, backup, content);
            comparisons.push(
                info.map_or(0, StreamInfo::reading_bytes),
                pair.compare(stream),
            );
        }
    }
    comparisons.collect().await
}

/// The streams that have the same omission.
#[derive(Default)]
struct OmittedStreams {
    labels: Vec<String>,
    streams: Vec<String>,
    /// Whether the doubt concerns known messages of a backup.
    has_stake: bool,
}

/// Compares the newest backups with their streams. Those of another life of their stream no longer count as its backups.
/// It reads a few messages of each stream.
pub(super) async fn find_absences(
    reader: Reader<'_>,
    facts: &mut Facts,
    contents: &BTreeMap<String, BackupContent>,
) -> Vec<Absence> {
    let Some(mut backups) = facts.backups.take() else {
        return Vec::new();
    };
    let results = compare_all(reader, &facts.streams, &backups, contents).await;
    let mut all = Vec::new();
    let mut unchecked = BTreeMap::<(Omission, Option<Remedy>), OmittedStreams>::new();
    for mut result in results {
        all.append(&mut result.absences);
        if result.is_void
            && let Some(backup) = backups.newest.remove(&result.stream)
        {
            backups.rejected.push(RejectedBackup {
                path: backup.path,
                stream: Some(result.stream),
                kind: Kind::BackupOfEarlierStream,
                reason: String::from("the stream was wiped, created again or restored since"),
            });
        } else {
            for omission in &result.omissions {
                let remedy = result
                    .remedy
                    .filter(|_| matches!(omission, Omission::Undecided(_)));
                let omitted = unchecked.entry((*omission, remedy)).or_default();
                omitted.has_stake |= result.has_stake_in(*omission);
                omitted.labels.push(result.label_for(*omission));
                omitted.streams.push(reader.label(&result.stream));
            }
        }
    }
    for ((omission, remedy), omitted) in unchecked {
        let what = omission.remark_about(&omitted.labels, remedy);
        let mut check = Unchecked::of_omission(omission, what, omitted.streams);
        check.is_routine = omission.is_routine() && !omitted.has_stake && remedy.is_none();
        facts.unchecked.push(check);
    }
    facts.backups = Some(backups);
    all
}
