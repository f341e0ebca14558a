//! Compares one stream with its backups.

mod consumers;
mod doubts;
mod keys;
mod rollbacks;

use self::doubts::listed_consumers;
use self::rollbacks::Rollback;
use super::absence::{Absence, AbsenceKind};
use super::backups::{Backup, BackupContent, Ends};
use super::coverage::contradicts;
use super::dismissal::dismissal_of;
use super::facts::StreamFacts;
use super::finding::Severity;
use super::reader::{Reader, UnreadCopy, read_life};
use super::surplus::is_set_back;
use crate::backup::Baseline;
use crate::jetstream::{RequestError, StreamInfo};
use lifeboat_archive::model::{Identity, count};

/// The most earlier backups of a stream for which a message is read.
pub(super) const MAX_EARLIER_READS: usize = 7;
const UNKNOWN_ACCOUNT: &str =
    "whether these backups are of this account, because they or the servers do not name it";
const UNREAD: &str = "whether these streams were rolled back, because `STREAM.MSG.GET` is denied or could close a leaf connection";
const UNREAD_COPY: &str = "whether the copies of these queues have the jobs that are gone, because their state could not be read";
const DENIED_COPY: &str = "whether the copies of these queues have the jobs that are gone, because `STREAM.INFO` is denied for them";
const UNANSWERED: &str =
    "whether these streams were rolled back, because their messages were not read in time";

/// A stream and one of its backups, at first the newest.
#[derive(Clone, Copy)]
pub(super) struct Pair<'a> {
    reader: Reader<'a>,
    name: &'a str,
    backup: &'a Backup,
    baseline: &'a Baseline,
    /// The backup that follows this one.
    next: Option<&'a Baseline>,
    content: &'a BackupContent,
}

#[derive(Default)]
pub(super) struct Comparison {
    pub(super) stream: String,
    pub(super) absences: Vec<Absence>,
    /// Whether the backup is of another life, which the state of the stream alone does not show.
    pub(super) is_void: bool,
    pub(super) unchecked: Option<&'static str>,
}

/// Whether a check was left out because a server did not respond.
pub(super) fn is_unanswered(reason: &str) -> bool {
    [UNANSWERED, UNREAD_COPY].contains(&reason)
}

impl Comparison {
    /// No other reason replaces a timeout, because only that makes the result inconclusive.
    fn skip(&mut self, reason: &'static str) {
        if self.unchecked.is_none() || is_unanswered(reason) {
            self.unchecked = Some(reason);
        }
    }
}

fn describe_unread(error: &RequestError) -> &'static str {
    if error.is_transient() {
        UNANSWERED
    } else {
        UNREAD
    }
}

impl<'a> Pair<'a> {
    pub(super) fn new(
        reader: Reader<'a>,
        name: &'a str,
        backup: &'a Backup,
        content: &'a BackupContent,
    ) -> Self {
        Self {
            reader,
            name,
            backup,
            baseline: &content.baseline,
            next: None,
            content,
        }
    }

    fn absence(self, kind: AbsenceKind, what: &str, is_critical: bool) -> Absence {
        let (time, path) = (self.backup.taken_at_text(), self.backup.path.display());
        let dismissal = match kind {
            AbsenceKind::StreamGone | AbsenceKind::MessagesGone => {
                dismissal_of(&self.reader.label(self.name), self.backup)
            }
            AbsenceKind::ConsumerGone | AbsenceKind::PositionGone => String::from("--dismiss"),
        };
        let detail = format!(
            "{what}; restore its backup of {time} at {path}, or pass {dismissal} if that is intended"
        );
        Absence {
            severity: if is_critical {
                Severity::Critical
            } else {
                Severity::Warning
            },
            evidence: Some((self.backup.clone(), what.to_owned())),
            is_observed: true,
            ..Absence::new(kind, self.name, detail)
        }
    }

    /// Whether so many messages are at least half of the backup. Their loss is critical.
    fn is_most(self, lost: u64) -> bool {
        lost >= self.backup.messages.div_ceil(2)
    }

    /// Reports a loss that counts show. Without the archive of a bucket, a compaction looks the same.
    fn counted_loss(self, what: &str, lost: u64, info: &StreamInfo) -> Absence {
        let kind = AbsenceKind::MessagesGone;
        if self.baseline.hides_markers() && self.name.starts_with("KV_") && info.state.messages > 0
        {
            let what = format!(
                "{what}, unless they were of deleted keys; the archive that shows this was not read"
            );
            return self.absence(kind, &what, false);
        }
        self.absence(kind, what, self.is_most(lost))
    }

    pub(super) async fn compare(self, stream: Option<&StreamFacts>) -> Comparison {
        let messages = self.backup.messages;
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
        if let Reader::Account(connection) = self.reader
            && is_set_back(connection, info).await
        {
            let what = "it was set back with its upstream, and counts more messages than it has";
            let is_critical = info.state.last_seq < self.backup.last_sequence;
            let absence = self.absence(AbsenceKind::MessagesGone, what, is_critical);
            result.absences.push(absence);
            return result;
        }
        self.compare_messages(stream, info, result).await
    }

    async fn compare_messages(
        self,
        stream: &StreamFacts,
        info: &StreamInfo,
        mut result: Comparison,
    ) -> Comparison {
        let baseline = self.baseline;
        let (life, read) = read_life(self.reader, info, baseline).await;
        let (own, last_sequence) = (baseline.life(), info.state.last_seq);
        let ends = Ends {
            life,
            last_sequence,
        };
        result.absences.extend(self.find_orphan(&ends, info));
        let life = own.compare(&ends.life);
        if let Err(error) = &read {
            result.unchecked = Some(describe_unread(error));
        } else if life == Identity::Same {
            result.unchecked = None;
        }
        let is_continued = life != Identity::Another && last_sequence >= self.backup.last_sequence;
        if !is_continued {
            result.absences.extend(self.find_lost_history(info));
            result.is_void = !contradicts(self.backup, stream);
        } else {
            result
                .absences
                .extend(self.find_lost_messages(stream, info).await);
        }
        let pairs = if is_continued {
            self.with_earlier(&ends)
        } else {
            vec![self]
        };
        if result.absences.is_empty() {
            match self.find_earlier_loss(&pairs, stream, info).await {
                Ok(loss) => result.absences.extend(loss),
                Err(error) => result.skip(describe_unread(&error)),
            }
        }
        if let Reader::Account(connection) = self.reader
            && result.absences.is_empty()
            && is_continued
        {
            match Self::find_rollback(&pairs, connection, info).await {
                Ok(Rollback::None) => {}
                Ok(Rollback::Found(doubt)) => result.absences.push(*doubt),
                Ok(Rollback::Unproved(reason)) => result.skip(reason),
                Err(error) => result.skip(describe_unread(&error)),
            }
        }
        if result.absences.is_empty() && is_continued {
            match Self::find_doubt(&pairs, stream, info).await {
                Ok(doubt) => result.absences.extend(doubt),
                Err(UnreadCopy::Denied) => result.skip(DENIED_COPY),
                Err(UnreadCopy::Silent) => result.skip(UNREAD_COPY),
            }
        }
        result.absences.extend(
            self.compare_consumers(&pairs, stream, Some(info).filter(|_| is_continued))
                .await,
        );
        result
    }

    /// Even a backup without messages has a last sequence, on which the copies and consumers of its stream rely.
    fn find_lost_history(self, info: &StreamInfo) -> Option<Absence> {
        let what = "the stream has lost its history: it was wiped, created again or restored";
        let is_critical = self.backup.messages > 0 || info.state.last_seq == 0;
        (self.backup.last_sequence > 0)
            .then(|| self.absence(AbsenceKind::MessagesGone, what, is_critical))
    }

    /// Adds the earlier backups since the stream last began again. They show the losses that later ones have saved.
    fn with_earlier(self, stream: &Ends) -> Vec<Self> {
        let earlier = self
            .content
            .earlier
            .iter()
            .take_while(|(backup, baseline)| {
                let (life, last_sequence) = (baseline.life(), backup.last_sequence);
                !Ends {
                    life,
                    last_sequence,
                }
                .is_lost_in(stream)
            });
        let mut later = self.baseline;
        let earlier = earlier.map(|(backup, baseline)| {
            let later = std::mem::replace(&mut later, baseline);
            let empty = self.content.empty_successors.get(&backup.taken_at);
            Self {
                backup,
                baseline,
                next: empty.or(Some(later)),
                ..self
            }
        });
        [self].into_iter().chain(earlier).collect()
    }

    /// A backup after a loss must not hide it.
    fn find_orphan(self, stream: &Ends, info: &StreamInfo) -> Option<Absence> {
        let (backup, ends) = self.content.orphan.as_ref()?;
        let what = format!(
            "the stream lost {} before its newest backup: it was wiped, created again or restored",
            count(backup.messages, "message")
        );
        let is_certain = ends.is_lost_in(stream);
        let mut earlier = self.content.earlier.iter();
        // Without a message from that time, it can also have been restored since.
        let is_possible = self.backup.last_sequence > 0
            && info.state.first_seq > backup.last_sequence
            && !earlier.any(|(one, baseline)| one == backup && baseline.has_expired_in(info));
        (is_certain || is_possible)
            .then(|| Self { backup, ..self }.absence(AbsenceKind::MessagesGone, &what, is_certain))
    }

    /// Returns the newest backups that can be compared by counts. Other limits in between can have removed anything.
    fn under_same_limits<'p>(
        pairs: &'p [Self],
        info: &'p StreamInfo,
    ) -> impl Iterator<Item = &'p Self> {
        pairs
            .iter()
            .take_while(|one| !one.baseline.has_other_limits_than(info))
    }

    /// Finds a purge by the counts of the backups before the newest, or a rollback by their last messages.
    async fn find_earlier_loss(
        self,
        pairs: &[Self],
        stream: &StreamFacts,
        info: &StreamInfo,
    ) -> Result<Option<Absence>, RequestError> {
        let (mut losses, is_system) = (Vec::new(), matches!(self.reader, Reader::System(_)));
        // A login adds to the counts of the system account only which markers are gone.
        let counted = Self::under_same_limits(pairs, info).skip(1);
        for one in Vec::from_iter(counted.filter(|one| is_system || one.baseline.has_markers())) {
            let lost = one.count_lost(stream, info).await;
            let what = format!(
                "before its newest backup, it lost {} that its limits do not remove",
                count(lost, "message")
            );
            losses.extend((lost > 0).then(|| one.counted_loss(&what, lost, info)));
        }
        if is_system || !losses.is_empty() {
            return Ok((losses.into_iter()).min_by_key(|one| one.severity != Severity::Critical));
        }
        for one in pairs.iter().skip(1).take(MAX_EARLIER_READS) {
            let (life, read) = read_life(self.reader, info, one.baseline).await;
            if one.baseline.life().compare(&life) == Identity::Another {
                let what = "before its newest backup, it was rolled back or restored";
                return Ok(Some(one.absence(AbsenceKind::MessagesGone, what, true)));
            }
            read?;
        }
        Ok(None)
    }

    async fn count_lost(self, stream: &StreamFacts, info: &StreamInfo) -> u64 {
        let (baseline, consumers) = (self.baseline, &stream.consumers);
        match self.reader {
            Reader::Account(connection) => baseline.count_lost(connection, info, consumers).await,
            Reader::System(view) => {
                baseline.count_observed(info, consumers, view.observe(self.name))
            }
        }
    }

    async fn find_lost_messages(self, stream: &StreamFacts, info: &StreamInfo) -> Option<Absence> {
        let baseline = self.baseline;
        let lost = self.count_lost(stream, info).await;
        if lost > 0 {
            let what = format!(
                "it has lost {} that its limits do not remove",
                count(lost, "message")
            );
            return Some(self.counted_loss(&what, lost, info));
        }
        let has_none = baseline
            .live()
            .max()
            .is_some_and(|last| last < info.state.first_seq);
        if !has_none || !self.is_older_than(info) {
            return None;
        }
        let consumers = match self.reader {
            Reader::Account(connection) => connection
                .list_consumers(self.name)
                .await
                .unwrap_or_default(),
            Reader::System(_) => listed_consumers(stream),
        };
        let last_time_ns = self.reader.last_time_ns(self.name).await;
        let is_restored =
            baseline.ends_at((info.state.last_seq, last_time_ns), info.config.as_object());
        self.unless_continued(info, &consumers, is_restored)
    }
}
