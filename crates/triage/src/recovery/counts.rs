//! Counts a restored stream, and compares the result with its plan.

use std::path::{Path, PathBuf};

use super::journal::StreamRecord;
use lifeboat_repair::internal::{
    AccountTally, Beginning, Count, Relatives, SavedSource, SourceKind, TallyRequest,
};

/// What a stream is compared with.
pub struct CountRequest<'a> {
    pub stream: &'a str,
    pub record: &'a StreamRecord,
    /// The backups with the messages that it should have got back.
    pub backups: Vec<PathBuf>,
    pub began_ns: i64,
    pub work_directory: &'a Path,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Comparison {
    AsPlanned,
    /// The stream lacks this many more messages or consumers than its plan has said.
    Lacks(u64),
    /// A permission is missing.
    Omitted,
    Failed,
}

pub async fn count_restored(tallies: &AccountTally<'_>, request: CountRequest<'_>) -> Count {
    let source_of = |kind: SourceKind| {
        move |directory| SavedSource {
            kind: kind.clone(),
            directory,
        }
    };
    let replaced = request
        .record
        .saved
        .iter()
        .filter(|directory| directory.is_dir());
    let mut sources: Vec<_> = replaced
        .cloned()
        .map(source_of(SourceKind::Replaced))
        .collect();
    let beginning = if request.record.was_absent || sources.is_empty() {
        Beginning::Absent
    } else {
        Beginning::Replaced
    };
    sources.extend(
        request
            .backups
            .into_iter()
            .map(source_of(SourceKind::Backup)),
    );
    let counting = tallies.count(TallyRequest {
        stream: request.stream,
        sources: &sources,
        beginning,
        relatives: Relatives::Upstreams,
        began_ns: request.began_ns,
        republication: None,
        work_directory: request.work_directory,
    });
    let mut count = counting.await;
    if let Count::Taken(tally) = &mut count {
        // The plan has said which settings change and which work is repeated, and has read the upstreams.
        tally.changed_settings.clear();
        tally.uncompared.clear();
        tally.unconfirmed.clear();
        // The restore has found these in the stream, so workers or schedules have finished them since.
        for lack in &mut tally.lacks {
            tally.finished += std::mem::take(&mut lack.undecided);
            // They return with other times, and the comparison with the upstreams covers them.
            if lack.kind == SourceKind::Replaced {
                lack.missing = lack.missing.saturating_sub(request.record.withdrawn);
            }
        }
        tally.lacks.retain(|lack| lack.missing > 0);
        // The merged backup and the export of a point are temporary.
        let place = request.record.sources.last().map(|place| place.label());
        for lack in tally
            .lacks
            .iter_mut()
            .filter(|lack| lack.kind == SourceKind::Backup)
        {
            lack.directory.clone_from(&place);
        }
    }
    count
}

pub fn compare_with_plan(count: &Count, record: &StreamRecord) -> Comparison {
    match count.lacking().saturating_sub(record.left_out) {
        surplus @ 1.. => Comparison::Lacks(surplus),
        0 if count.has_failed() => Comparison::Failed,
        0 if matches!(count, Count::Omitted(_)) => Comparison::Omitted,
        0 => Comparison::AsPlanned,
    }
}
