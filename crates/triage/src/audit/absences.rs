//! Compares the backups with the account: what they have and it lacks, and whether they are of its streams at all.

use std::collections::BTreeMap;

use super::facts::{Facts, StreamFacts};
use super::unchecked::Unchecked;
use lifeboat_engine::internal::losses::{
    Absence, BackupContent, BackupFlaw, Omission, Reader, RejectedBackup, Remedy, compare_all,
};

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
    let streams: Vec<_> = facts.streams.iter().map(StreamFacts::running).collect();
    let results = compare_all(reader, &streams, &backups, contents).await;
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
                flaw: BackupFlaw::OfEarlierStream,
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
