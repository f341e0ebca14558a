//! Compares the backups with the account: what they have and it lacks, and whether they are of its streams at all.

use std::collections::BTreeMap;
use std::fmt;

use futures_util::StreamExt as _;
use serde::Serialize;

use super::backups::{Backup, BackupContent, RejectedBackup};
use super::coverage::contradicts;
use super::facts::{Facts, StreamFacts};
use super::finding::{Kind, Severity};
use super::text::names;
use crate::backup::{Baseline, PLACEMENT_PROBE_PREFIX};
use crate::jetstream::{Connection, StreamInfo};
use lifeboat_archive::model::{Identity, Life, count};

/// The number of streams that are compared at the same time.
const MAX_CONCURRENT: usize = 8;

/// What an account lacks of its backups. These findings are beside those of [`Kind`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum AbsenceKind {
    /// The account lacks a stream.
    StreamGone,
    /// A stream lacks messages.
    MessagesGone,
    /// A stream lacks a consumer.
    ConsumerGone,
}

impl AbsenceKind {
    /// All kinds with their descriptions.
    pub const ALL: &[(Self, &str)] = &[
        (
            Self::StreamGone,
            "A stream that a backup has, and the account does not.",
        ),
        (
            Self::MessagesGone,
            "Messages that a backup has, and that their stream has lost although its limits do not remove them.",
        ),
        (
            Self::ConsumerGone,
            "A durable consumer that a backup has, and its stream does not.",
        ),
    ];
}

impl fmt::Display for AbsenceKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// Something that a backup has and the account lacks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Absence {
    /// The severity.
    pub severity: Severity,
    /// The kind.
    pub kind: AbsenceKind,
    /// The stream.
    pub stream: String,
    /// The consumer, if it concerns one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumer: Option<String>,
    /// A description for users.
    pub detail: String,
}

impl Absence {
    /// Describes an absence. Only that of a consumer is no more than a warning.
    pub fn new(kind: AbsenceKind, stream: &str, detail: String) -> Self {
        Self {
            severity: match kind {
                AbsenceKind::StreamGone => Severity::Critical,
                AbsenceKind::MessagesGone | AbsenceKind::ConsumerGone => Severity::Warning,
            },
            kind,
            stream: stream.to_owned(),
            consumer: None,
            detail,
        }
    }
}

/// Compares the newest backups with their streams. Those of another life of their stream no longer count as its backups.
/// It reads one message of each stream.
pub async fn find_absences(
    connection: &Connection,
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
        let (content, stream) = (contents.get(name)?, streams.get(name).copied());
        Some(async move {
            let (life, absences) = compare(connection, (name, stream), (backup, content)).await;
            (name.clone(), content.account, life, absences)
        })
    });
    let comparisons = futures_util::stream::iter(comparisons.collect::<Vec<_>>());
    let results: Vec<_> = comparisons.buffered(MAX_CONCURRENT).collect().await;
    let (mut all, mut unproved) = (Vec::new(), Vec::new());
    for (name, account, life, absences) in results {
        all.extend(absences);
        if life == Identity::Another {
            backups
                .rejected
                .extend(backups.newest.remove(&name).map(|backup| RejectedBackup {
                    path: backup.path,
                    stream: Some(name),
                    kind: Kind::BackupOfEarlierStream,
                    reason: String::from("the stream was wiped, created again or restored since"),
                }));
        } else if life != Identity::Same && account != Identity::Same {
            unproved.push(name);
        }
    }
    if !unproved.is_empty() {
        facts.skip_check(format!(
            "whether these backups are of this account, because they or the servers do not name it: {}",
            names(unproved.iter().map(String::as_str), "")
        ));
    }
    facts.backups = Some(backups);
    all
}

async fn compare(
    connection: &Connection,
    (name, stream): (&str, Option<&StreamFacts>),
    (backup, BackupContent { baseline, .. }): (&Backup, &BackupContent),
) -> (Identity, Vec<Absence>) {
    let place = format!(
        "its backup of {} at {}",
        backup.taken_at_text(),
        backup.path.display()
    );
    let absence = |kind, what: &str| {
        let detail = format!("{what}; restore {place}, or pass --dismiss if that is intended");
        Absence::new(kind, name, detail)
    };
    let Some(stream) = stream else {
        let what = format!(
            "the account lacks this stream, which had {}",
            count(backup.messages, "message")
        );
        return (
            Identity::Unknown,
            vec![absence(AbsenceKind::StreamGone, &what)],
        );
    };
    let Some(info) = stream.info.as_ref().filter(|info| info.is_from_leader()) else {
        return (Identity::Unknown, Vec::new());
    };
    let mut life = baseline
        .life()
        .compare(&read_life(connection, info, baseline).await);
    let mut absences = Vec::new();
    if life == Identity::Another || info.state.last_seq < backup.last_sequence {
        let what = "the stream has lost its history: it was wiped, created again or restored";
        let mut lost = absence(AbsenceKind::MessagesGone, what);
        lost.severity = Severity::Critical;
        absences.extend((backup.messages > 0).then_some(lost));
        // The checks of the backup report these cases by their own kinds.
        if contradicts(backup, stream) {
            life = Identity::Same;
        }
    } else {
        let mut removed = baseline.live().clone();
        removed.remove_range(info.state.first_seq..);
        let removal = baseline.removal(removed);
        let lost = removal.count_unexplained(connection, info).await;
        let what = format!(
            "it has lost {} that its limits do not remove",
            count(lost, "message")
        );
        absences.extend((lost > 0).then(|| absence(AbsenceKind::MessagesGone, &what)));
    }
    let listed = stream.consumers.iter().map(|one| &one.name);
    if !baseline.lacking_consumers(listed).is_empty()
        && let Ok(names) = connection.consumer_names(name).await
    {
        let lacking = baseline.lacking_consumers(names.iter()).into_iter();
        absences.extend(lacking.map(|consumer| Absence {
            consumer: Some(consumer),
            ..absence(AbsenceKind::ConsumerGone, "the stream lacks this consumer")
        }));
    }
    (life, absences)
}

/// Describes a stream by its first message, and by the newest one of its backup.
async fn read_life(connection: &Connection, info: &StreamInfo, baseline: &Baseline) -> Life {
    let state = info.state;
    let first_ns = (state.first_ts).and_then(|time| time.unix_timestamp_nanos().try_into().ok());
    let first = first_ns
        .filter(|_| state.messages > 0)
        .map(|time_ns| (state.first_seq, time_ns));
    let mut witness = None;
    if let Some(sequence) =
        (baseline.live().max()).filter(|one| (state.first_seq..=state.last_seq).contains(one))
    {
        // Without the permission, the first message has to do.
        let message = connection.message_at(info.name(), sequence).await;
        witness = message.ok().flatten().map(|one| (sequence, one.time_ns));
    }
    Life::new(info.created.as_deref(), state.last_seq, None)
        .with_messages(first.into_iter().chain(witness))
}
