//! Compares the backups with the account: what they have and it lacks, and whether they are of its streams at all.

use std::collections::BTreeMap;

use futures_util::StreamExt as _;

use super::absence::{Absence, AbsenceKind};
use super::backups::{Backup, BackupContent, Ends, RejectedBackup};
use super::coverage::contradicts;
use super::facts::{Facts, StreamFacts};
use super::finding::{Kind, Severity};
use super::text::names;
use crate::backup::{Baseline, Observation, PLACEMENT_PROBE_PREFIX};
use crate::jetstream::{Connection, ConsumerList, RequestError, StreamInfo};
use lifeboat_archive::model::{Identity, Life, count};

/// The number of streams that are compared at the same time.
const MAX_CONCURRENT: usize = 8;
const UNKNOWN_ACCOUNT: &str =
    "whether these backups are of this account, because they or the servers do not name it";
const UNREAD: &str = "whether these streams were rolled back, because `STREAM.MSG.GET` is denied, has no response or could close a leaf connection";

/// How streams are read.
#[derive(Clone, Copy)]
pub(super) enum Reader<'a> {
    Account(&'a Connection),
    /// The system account reads no messages.
    System(&'a (dyn Fn(&str) -> Observation + Sync)),
}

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
        let pair = Pair {
            reader,
            name,
            backup,
            content: contents.get(name)?,
        };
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
        facts.skip_check(format!(
            "{what}: {}",
            names(streams.iter().map(String::as_str), "")
        ));
    }
    facts.backups = Some(backups);
    all
}

/// A stream and its newest backup.
#[derive(Clone, Copy)]
struct Pair<'a> {
    reader: Reader<'a>,
    name: &'a str,
    backup: &'a Backup,
    content: &'a BackupContent,
}

#[derive(Default)]
struct Comparison {
    stream: String,
    absences: Vec<Absence>,
    /// Whether the backup is of another life, which the state of the stream alone does not show.
    is_void: bool,
    unchecked: Option<&'static str>,
}

impl Pair<'_> {
    fn absence(self, kind: AbsenceKind, what: &str, is_critical: bool) -> Absence {
        let (time, path) = (self.backup.taken_at_text(), self.backup.path.display());
        let detail = format!(
            "{what}; restore its backup of {time} at {path}, or pass --dismiss if that is intended"
        );
        Absence {
            severity: if is_critical {
                Severity::Critical
            } else {
                Severity::Warning
            },
            evidence: Some((self.backup.clone(), what.to_owned())),
            ..Absence::new(kind, self.name, detail)
        }
    }

    async fn compare(self, stream: Option<&StreamFacts>) -> Comparison {
        let (baseline, messages) = (&self.content.baseline, self.backup.messages);
        let mut result = Comparison {
            stream: self.name.to_owned(),
            unchecked: (self.content.account != Identity::Same).then_some(UNKNOWN_ACCOUNT),
            ..Comparison::default()
        };
        let Some(stream) = stream else {
            let what = format!(
                "the account lacks this stream, which had {}",
                count(messages, "message")
            );
            result
                .absences
                .push(self.absence(AbsenceKind::StreamGone, &what, true));
            return result;
        };
        let Some(info) = stream.info.as_ref().filter(|info| info.is_from_leader()) else {
            return result;
        };
        let (life, read) = read_life(self.reader, info, baseline).await;
        let (own, last_sequence) = (baseline.life(), info.state.last_seq);
        let ends = Ends {
            life,
            last_sequence,
        };
        result.absences.extend(self.find_orphan(&ends));
        let life = own.compare(&ends.life);
        if read.is_err() {
            result.unchecked = Some(UNREAD);
        } else if life == Identity::Same {
            result.unchecked = None;
        }
        if life == Identity::Another || info.state.last_seq < self.backup.last_sequence {
            let what = "the stream has lost its history: it was wiped, created again or restored";
            (result.absences).extend(
                (messages > 0).then(|| self.absence(AbsenceKind::MessagesGone, what, true)),
            );
            result.is_void = !contradicts(self.backup, stream);
        } else {
            result
                .absences
                .extend(self.find_lost_messages(stream, info).await);
        }
        if result.absences.is_empty() {
            result.absences.extend(self.find_earlier_purge(info, &ends));
        }
        result
            .absences
            .extend(self.find_lost_consumers(stream).await);
        result
    }

    /// A backup after a loss must not hide it.
    fn find_orphan(self, stream: &Ends) -> Option<Absence> {
        let (backup, ends) = self.content.orphan.as_ref()?;
        let what = format!(
            "the stream lost {} before its newest backup: it was wiped, created again or restored",
            count(backup.messages, "message")
        );
        let absence = Self { backup, ..self }.absence(AbsenceKind::MessagesGone, &what, true);
        ends.is_lost_in(stream).then_some(absence)
    }

    /// Nor must a backup after a purge. Only the counts are known of earlier backups.
    fn find_earlier_purge(self, info: &StreamInfo, ends: &Ends) -> Option<Absence> {
        let Reader::System(observe) = self.reader else {
            return None;
        };
        let mut earlier = self
            .content
            .earlier
            .iter()
            .take_while(|(backup, baseline)| {
                !Ends {
                    life: baseline.life(),
                    last_sequence: backup.last_sequence,
                }
                .is_lost_in(ends)
            });
        earlier.find_map(|(backup, baseline)| {
            let lost = count_observed(baseline, info, observe(self.name));
            let what = format!(
                "before its newest backup, it lost {} that its limits do not remove",
                count(lost, "message")
            );
            (lost >= backup.messages.div_ceil(2))
                .then(|| Self { backup, ..self }.absence(AbsenceKind::MessagesGone, &what, true))
        })
    }

    async fn find_lost_messages(self, stream: &StreamFacts, info: &StreamInfo) -> Option<Absence> {
        let (baseline, kind) = (&self.content.baseline, AbsenceKind::MessagesGone);
        let mut removed = baseline.live().clone();
        removed.remove_range(info.state.first_seq..);
        let has_none = !removed.is_empty() && removed.len() == baseline.live().len();
        let removal = baseline.removal(removed);
        let lost = match self.reader {
            Reader::Account(connection) => removal.count_unexplained(connection, info, None).await,
            Reader::System(observe) => count_observed(baseline, info, observe(self.name)),
        };
        if lost > 0 {
            let what = format!(
                "it has lost {} that its limits do not remove",
                count(lost, "message")
            );
            return Some(self.absence(kind, &what, lost >= self.backup.messages.div_ceil(2)));
        }
        let what =
            "it was created again or restored since its backup, and has none of its messages";
        if !has_none || !baseline.precedes(info.created.as_deref()) {
            return None;
        }
        let consumers = match self.reader {
            Reader::Account(connection) => connection
                .list_consumers(self.name)
                .await
                .unwrap_or_default(),
            Reader::System(_) => ConsumerList {
                infos: stream.consumers.clone(),
                unresponsive: stream.unresponsive_consumers.clone(),
            },
        };
        let created_ns = Baseline::consumer_times(info, &consumers);
        (!baseline.had_consumer(&created_ns)).then(|| self.absence(kind, what, false))
    }

    async fn find_lost_consumers(self, stream: &StreamFacts) -> Vec<Absence> {
        let (baseline, listed) = (&self.content.baseline, stream.consumers.iter());
        let mut lacking = baseline.lacking_consumers(
            listed
                .map(|one| &one.name)
                .chain(&stream.unresponsive_consumers),
        );
        if let Reader::Account(connection) = self.reader
            && !lacking.is_empty()
        {
            // The audit reports a list without a response by itself.
            let names = connection.consumer_names(self.name).await;
            lacking = names
                .map(|names| baseline.lacking_consumers(names.iter()))
                .unwrap_or_default();
        }
        let absences = lacking.into_iter().map(|consumer| Absence {
            consumer: Some(consumer),
            ..self.absence(
                AbsenceKind::ConsumerGone,
                "the stream lacks this consumer",
                false,
            )
        });
        absences.collect()
    }
}

/// Counts the messages of a backup that a stream has lost, by its state alone.
fn count_observed(baseline: &Baseline, info: &StreamInfo, seen: Observation) -> u64 {
    let (mut removed, state) = (baseline.live().clone(), info.state);
    // A stream with fewer messages lacks some in the middle. Its limits explain the oldest ones best.
    let before = removed.rank(state.first_seq.saturating_sub(1));
    if let Some(kept) = removed.select(before.max(removed.len().saturating_sub(state.messages))) {
        removed.remove_range(kept..);
    }
    baseline.removal(removed).count_observed(info, seen)
}

/// Describes a stream by its first message, and by its last one that the backup can have. Also returns whether that was read.
async fn read_life(
    reader: Reader<'_>,
    info: &StreamInfo,
    baseline: &Baseline,
) -> (Life, Result<(), RequestError>) {
    let state = info.state;
    let first_ns = (state.first_ts).and_then(|time| time.unix_timestamp_nanos().try_into().ok());
    let first = (first_ns.filter(|_| state.messages > 0)).map(|time_ns| (state.first_seq, time_ns));
    let last = baseline
        .live()
        .max()
        .filter(|last| state.first_seq <= *last);
    let last = match (last, reader) {
        (Some(last), Reader::Account(connection)) => {
            connection
                .guarded(info)
                .await
                .message_up_to(info.name(), last)
                .await
        }
        (None, _) | (_, Reader::System(_)) => Ok(None),
    };
    let witness = (last.iter().flatten()).map(|one| (one.sequence, one.time_ns));
    let life = Life::new(info.created.as_deref(), state.last_seq, None);
    (
        life.with_messages(first.into_iter().chain(witness)),
        last.map(drop),
    )
}
