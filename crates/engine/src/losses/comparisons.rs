//! Compares each running stream with its backups.

use std::collections::BTreeMap;

use super::backups::{AccountBackups, BackupContent, Backups};
use super::pair::{Comparison, Pair};
use super::reader::Reader;
use super::running_stream::RunningStream;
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
    streams: &[RunningStream<'_>],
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

pub async fn compare_all(
    reader: Reader<'_>,
    streams: &[RunningStream<'_>],
    backups: &Backups,
    contents: &BTreeMap<String, BackupContent>,
) -> Vec<Comparison> {
    let streams: BTreeMap<_, _> = (streams.iter().map(|one| (one.name, *one))).collect();
    let saved =
        (backups.newest.iter()).filter(|(name, _)| !name.starts_with(PLACEMENT_PROBE_PREFIX));
    let mut comparisons = Pipeline::new(MAX_COMPARISONS);
    for (name, backup) in saved {
        if let Some(content) = contents.get(name) {
            let stream = streams.get(name.as_str()).copied();
            let info = stream.and_then(|stream| stream.info);
            let pair = Pair::new(reader, name, backup, content);
            comparisons.push(
                info.map_or(0, StreamInfo::reading_bytes),
                pair.compare(stream),
            );
        }
    }
    comparisons.collect().await
}
