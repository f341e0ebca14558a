//! Explains the messages of a backup that a restored stream lacks. The server may have removed them for a valid
//! reason, or they are lost.

use futures_util::StreamExt as _;

use super::acknowledgements::{Acknowledged, Acknowledgements};
use super::rollups::find_rolled_up;
use super::subject_limit::find_superseded;
use crate::backup::blocking::run_blocking;
use crate::backup::error::{BackupError, Result};
use crate::backup::restore_job::RestoreJob;
use crate::continuity::own_time_ns;
use lifeboat_archive::internal::{Expiry, Message};
use lifeboat_client::internal::read_messages;
use lifeboat_model::internal::continuity::{EXPIRY_SKEW_NS, Fullness};
use lifeboat_model::internal::{Sequences, count};

/// The header with the time at which a scheduled message is sent (ADR-51).
pub const SCHEDULE_HEADER: &str = "Nats-Schedule";

/// Number of messages that the server removed after the restore, by reason.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MissingMessages {
    /// Messages that expired.
    pub expired: u64,
    /// Messages of a work queue or interest stream that consumers acknowledged.
    pub consumed: u64,
    /// Messages that were evicted by newer ones.
    pub evicted: u64,
    /// Scheduled messages that the server has sent.
    pub sent: u64,
}

enum Reason {
    Expired,
    Consumed,
    /// The message was delivered, but the server does not report whether it was acknowledged.
    PossiblyConsumed,
    Evicted,
    /// The stream is too close to `max_bytes` to rule an eviction out.
    PossiblyEvicted,
    Sent,
}

impl MissingMessages {
    /// Returns the larger number for each reason.
    pub fn max(self, other: Self) -> Self {
        Self {
            expired: self.expired.max(other.expired),
            consumed: self.consumed.max(other.consumed),
            evicted: self.evicted.max(other.evicted),
            sent: self.sent.max(other.sent),
        }
    }

    /// Returns the total number of messages.
    pub fn total(&self) -> u64 {
        self.expired + self.consumed + self.evicted + self.sent
    }

    /// Describes what happened to the messages, in sentences.
    pub fn notes(&self) -> Vec<String> {
        let counts = [
            (self.expired, "have expired since the backup"),
            (self.consumed, "were acknowledged by all consumers"),
            (self.evicted, "were evicted by newer ones"),
            (self.sent, "were scheduled and have been sent"),
        ];
        let counts = counts.iter().filter(|(count, _)| *count > 0);
        counts
            .map(|(count, what)| format!("{count} messages {what}"))
            .collect()
    }

    /// Finds the reason for each missing message.
    ///
    /// # Errors
    /// - [`BackupError::ContentMismatch`] if a message was lost.
    /// - [`BackupError::ComparisonIncomplete`] if the reason for a message is unknown.
    pub async fn explain(job: &RestoreJob<'_>, mut missing: Sequences) -> Result<Self> {
        let mut explained = Self::default();
        if missing.is_empty() {
            return Ok(explained);
        }
        let rules = Circumstances::fetch(job).await?;
        if let Some(limit) = job.plan.limit_per_subject() {
            let superseded = find_superseded(job.backup, missing.clone(), limit).await?;
            explained.evicted = superseded.len();
            missing -= superseded;
        }
        let max_evicted = rules.max_evicted.saturating_add(explained.evicted);
        let may_be_deleted = rules.may_be_deleted;
        let archive = job.backup.archive.clone();
        let has_rollups = rules.has_rollups;
        let find_reasons = move || {
            let mut reasons = Vec::new();
            let read = archive.messages(Some(&missing), &mut |message| {
                reasons.push((message.sequence, rules.reason(message)));
                Ok(())
            });
            read.map(|()| reasons)
        };
        let reasons = run_blocking(find_reasons).await??;
        let (mut unexplained, mut unclear) = (Vec::new(), 0);
        let mut near_limit = Sequences::new();
        for (sequence, reason) in reasons {
            match reason {
                Some(Reason::Expired) => explained.expired += 1,
                Some(Reason::Consumed) => explained.consumed += 1,
                Some(Reason::Sent) => explained.sent += 1,
                Some(Reason::Evicted) if explained.evicted < max_evicted => explained.evicted += 1,
                Some(Reason::PossiblyConsumed) => unclear += 1,
                Some(Reason::PossiblyEvicted) => {
                    near_limit.insert(sequence);
                    unexplained.push(sequence);
                }
                Some(Reason::Evicted) | None => unexplained.push(sequence),
            }
        }
        if has_rollups && !unexplained.is_empty() {
            let rolled_up = find_rolled_up(job, unexplained.iter().collect()).await?;
            explained.evicted += rolled_up.len();
            unexplained.retain(|sequence| !rolled_up.contains(*sequence));
        }
        let stream = &job.plan.stream;
        let doubt = if unexplained
            .iter()
            .all(|sequence| near_limit.contains(*sequence))
        {
            Some(Doubt::Evicted)
        } else if job.plan.rules().unknown_setting.is_some() {
            Some(Doubt::UnknownSetting)
        } else {
            may_be_deleted.then_some(Doubt::Deleted)
        };
        check_stored(job, unexplained, doubt).await?;
        if unclear > 0 {
            let reason = format!(
                "consumers delivered and removed {}, but it is unknown whether clients acknowledged the deliveries",
                count(unclear, "message")
            );
            return Err(BackupError::comparison_incomplete(stream, &reason));
        }
        Ok(explained)
    }
}

/// What may have removed missing messages after the restore.
#[derive(Clone, Copy)]
enum Doubt {
    Evicted,
    Deleted,
    UnknownSetting,
}

impl Doubt {
    fn describe(self) -> &'static str {
        match self {
            Self::Evicted => "`max_bytes` may have evicted them",
            Self::Deleted => "clients may have deleted them",
            Self::UnknownSetting => {
                "a setting that this version of Lifeboat does not know may have removed them"
            }
        }
    }
}

/// Reads messages that a snapshot lacked. If the stream has them, only the snapshot was incomplete.
async fn check_stored(
    job: &RestoreJob<'_>,
    sequences: Vec<u64>,
    doubt: Option<Doubt>,
) -> Result<()> {
    if sequences.is_empty() {
        return Ok(());
    }
    let (connection, stream) = (&job.guarded().await?, job.plan.stream.as_str());
    let total = sequences.len();
    let mut stored = std::pin::pin!(read_messages(connection, stream, sequences.clone()));
    let mut index = 0;
    while let Some(found) = stored.next().await {
        match found {
            Ok(_) => index += 1,
            Err(error) if error.is_message_not_found() => {
                let first = sequences.get(index).copied().unwrap_or_default();
                let difference = format!("message {first} is missing, and up to {total} in total");
                if let Some(doubt) = doubt {
                    let reason = format!("{difference}; {}", doubt.describe());
                    return Err(BackupError::comparison_incomplete(stream, &reason));
                }
                return Err(BackupError::ContentMismatch {
                    stream: stream.to_owned(),
                    difference,
                });
            }
            Err(error) => return Err(BackupError::comparison_incomplete(stream, &error)),
        }
    }
    // The messages exist, but their content was not compared.
    let reason = format!("the server's snapshot left out {total} messages");
    Err(BackupError::comparison_incomplete(stream, &reason))
}

/// The rules and the state by which the server may have removed messages.
struct Circumstances {
    /// The current time plus the tolerance, in nanoseconds since 1970.
    now_ns: i64,
    /// Whether the server sends scheduled messages and then removes them.
    has_schedules: bool,
    expiry: Expiry,
    acknowledgements: Acknowledgements,
    first_sequence: u64,
    /// Whether the stream has reached one of its limits.
    is_full: bool,
    is_near_limit: bool,
    /// Whether new messages can evict older ones with the same subject.
    evicts_per_subject: bool,
    max_evicted: u64,
    /// Whether new messages can be rollups.
    has_rollups: bool,
    /// Whether clients use the stream as a bucket. Each new version of an object deletes the messages of the old one.
    may_be_deleted: bool,
}

impl Circumstances {
    async fn fetch(job: &RestoreJob<'_>) -> Result<Self> {
        let (connection, plan) = (job.connection, job.plan);
        let failed = |error| BackupError::comparison_incomplete(&plan.stream, &error);
        let rules = plan.rules();
        let retention = &rules.limits;
        let consumers = connection.list_consumers(&plan.stream).await;
        let consumers = consumers.map_err(failed)?;
        let info = connection.leader_info(&plan.stream).await.map_err(failed)?;
        let state = info.state;
        let newer = state.last_seq.saturating_sub(job.backup.last_sequence());
        let reaches = |limit: Option<u64>, stored: u64| limit.is_some_and(|limit| stored >= limit);
        let fullness = Fullness::of(
            retention,
            Some(connection.max_payload() as u64),
            state.bytes,
            state.messages,
        );
        let is_full_of_bytes = fullness == Fullness::Full;
        Ok(Self {
            now_ns: own_time_ns()
                .unwrap_or(i64::MAX)
                .saturating_add_unsigned(EXPIRY_SKEW_NS),
            has_schedules: rules.allows_schedules,
            expiry: Expiry::from_config(&plan.config),
            acknowledgements: Acknowledgements::of(
                retention.policy,
                &plan.consumers,
                &consumers.infos,
            ),
            first_sequence: state.first_seq,
            is_full: newer > 0 && (reaches(retention.messages, state.messages) || is_full_of_bytes),
            is_near_limit: newer > 0 && fullness == Fullness::NearLimit,
            evicts_per_subject: newer > 0 && retention.per_subject.is_some(),
            // Each new message evicts at most one, unless the size is limited: then a large message may evict
            // several.
            max_evicted: if is_full_of_bytes { u64::MAX } else { newer },
            has_rollups: newer > 0 && rules.allows_rollups,
            may_be_deleted: newer > 0 && rules.allows_rollups && !job.is_copy(),
        })
    }

    /// Returns why the server may have removed the message, or `None` if there is no valid reason.
    fn reason(&self, message: &Message<'_>) -> Option<Reason> {
        if self.expiry.is_expired(message, self.now_ns) {
            return Some(Reason::Expired);
        }
        if self.has_schedules && message.header(SCHEDULE_HEADER).is_some() {
            return Some(Reason::Sent);
        }
        let acknowledged = self.acknowledgements.by_all(message);
        if acknowledged == Acknowledged::Yes {
            Some(Reason::Consumed)
        } else if self.evicts_per_subject
            || (self.is_full && message.sequence < self.first_sequence)
        {
            Some(Reason::Evicted)
        } else if acknowledged == Acknowledged::Unknown {
            Some(Reason::PossiblyConsumed)
        } else if self.is_near_limit && message.sequence < self.first_sequence {
            Some(Reason::PossiblyEvicted)
        } else {
            None
        }
    }
}
