//! What the earlier backups of a stream contain, and whether a later one continues them.
//!
//! The creation time of a stream is no identity: a wiped replica keeps it, and a restart can change it. The times of
//! messages are.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use time::OffsetDateTime;

use super::holdings::Holdings;
use super::last_values::LastValues;
use super::losses::Removal;
use super::value_collector::ValueCollector;
use crate::backup::error::Result;
use crate::backup::save::preflight::SourceState;
use crate::jetstream::{
    ConsumerList, DATES_RESTORES_SINCE, KnownSequences, StreamInfo, StreamState,
};
use lifeboat_archive::model::{Life, is_short_lived, parse_time_ns};
use lifeboat_archive::offline::{BackupFiles, sha256};
use lifeboat_archive::{Expiry, Level, Sequences, sequences_as_text};

/// How much the creation times differ that the servers of a cluster report for one stream.
const CREATION_JITTER_NS: i64 = 1_000_000_000;

/// What the backups of a stream contain. It has no headers or payloads, and of subjects only digests. Repositories store its serialized form.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Baseline {
    #[serde(with = "sequences_as_text")]
    pub(super) live: Sequences,
    /// The last sequence of the stream before its messages were read.
    pub(super) last_sequence: u64,
    /// The highest sequence that was saved, and the time of its message.
    pub(super) newest: Option<(u64, i64)>,
    /// The sequence and time of a mirror's first message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) oldest: Option<(u64, i64)>,
    /// The sequence and time of the first message that was saved since the stream last began again. It shows whose history
    /// the stream continues, also after the message is gone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) first_saved: Option<(u64, i64)>,
    /// No message up to the cursor is younger.
    pub(super) latest_time_ns: i64,
    /// For a backup in a directory, the sequence after which that does not hold.
    #[serde(skip)]
    pub(super) dated_sequence: Option<u64>,
    pub(super) created: Option<String>,
    /// The digest of the configuration, the state and the consumers.
    pub(super) fingerprint: String,
    #[serde(default)]
    pub(super) holdings: Holdings,
    /// The tenure of the leader at the last snapshot, if the gaps were too many to list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) tenure: Option<String>,
    /// The number of messages, the last sequence and the bytes that the leader has reported together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) totals: Option<(u64, u64, u64)>,
    #[serde(default, rename = "keys", skip_serializing_if = "Option::is_none")]
    pub(super) last_values: Option<LastValues>,
    #[serde(skip)]
    needs_full_backup: bool,
    /// When its consumers were created, if its server can change the creation time of a stream.
    #[serde(skip)]
    consumers_created_ns: Vec<i64>,
    /// For an [outline](Self::outline), the number of gaps between its messages. Their places are unknown.
    #[serde(skip)]
    pub(super) gaps: Option<u64>,
}

/// How a backup relates to the earlier ones of its stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Continuity {
    /// The backup has only the messages that the earlier ones lack.
    Continued,
    /// The backup has all messages, because there is no earlier one or that was requested.
    Full,
    /// The backup has all messages, because removed ones have returned, as after a restore.
    Returned,
    /// The backup has all messages, because the stream has lost its history: it was wiped, created again or restored.
    Replaced,
}

/// Removes what servers add to a configuration in some responses, and not in lists.
fn as_stored(mut config: Value) -> Value {
    if let Some(metadata) = config.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.retain(|key, _| !["_nats.ver", "_nats.level"].contains(&key.as_str()));
    }
    config
}

impl Baseline {
    /// Returns the sequences of the messages.
    pub fn live(&self) -> &Sequences {
        &self.live
    }

    /// Returns the highest sequence that the stream is known to have used.
    pub fn cursor(&self) -> u64 {
        self.last_sequence.max(self.live.max().unwrap_or(0))
    }

    /// Makes the next backup a full one.
    pub fn request_full_backup(&mut self) {
        self.needs_full_backup = true;
    }

    /// Replaces the names of the consumers by digests, and removes those of subjects, for a repository that is encrypted.
    pub fn conceal_consumers(&mut self) {
        self.last_values = None;
        self.holdings.conceal_consumers();
    }

    pub(super) fn known_sequences(&self) -> KnownSequences {
        KnownSequences {
            sequences: self.live.clone(),
            last_sequence: self.cursor(),
            tenure: self.tenure.clone(),
        }
    }

    /// Returns the last sequence at which a message shows whether a stream has its history.
    pub(crate) fn last_dated(&self) -> u64 {
        self.dated_sequence.unwrap_or(self.cursor())
    }

    pub(crate) fn life(&self) -> Life {
        let created = self.created.as_deref();
        Life::new(created, self.last_sequence, Some(self.latest_time_ns))
            .with_dated_sequence(self.dated_sequence)
            .with_messages(self.first_saved.into_iter().chain(self.newest))
    }

    /// Whether a stream was created after this one was read. After a restore or an update, servers can report several
    /// earlier times for one stream.
    pub(crate) fn precedes(&self, created: Option<&str>) -> bool {
        let read_ns = self.holdings.read_at_ns.unwrap_or(self.latest_time_ns);
        created != self.created.as_deref()
            && created
                .and_then(parse_time_ns)
                .is_none_or(|own| own > read_ns)
    }

    /// Whether a backup is of a stream that this one has replaced. Such a stream lives on behind a partition.
    pub(crate) fn has_replaced(&self, other: &Self, continuity: Continuity) -> bool {
        let created = |one: &Self| parse_time_ns(one.created.as_deref()?);
        let is_another = continuity == Continuity::Replaced || self.cursor() == 0;
        let times = created(self).zip(created(other));
        is_another
            && times.is_some_and(|(own, other)| other.saturating_add(CREATION_JITTER_NS) < own)
    }

    pub(crate) fn is_younger_than(&self, age: Duration) -> bool {
        let created_ns = self.created.as_deref().and_then(parse_time_ns);
        let now_ns = OffsetDateTime::now_utc().unix_timestamp_nanos();
        created_ns.is_some_and(|own| now_ns.abs_diff(own.into()) < age.as_nanos())
    }

    pub(crate) fn holdings(&self) -> &Holdings {
        &self.holdings
    }

    /// Keeps the consumers of an earlier backup, for one without consumers.
    pub(super) fn keep_consumers_of(&mut self, earlier: &Self) {
        self.holdings.keep_consumers_of(&earlier.holdings);
    }

    /// Describes that the stream no longer has these of its messages.
    pub(crate) fn removal(&self, sequences: Sequences) -> Removal<'_> {
        Removal {
            compacted: sequences.intersection_len(&self.holdings.markers),
            trimmed: self.holdings.markers.len(),
            is_unreplaced: false,
            sequences,
            earlier: &self.holdings,
            // The messages at its reserved sequences can have evicted others.
            last_sequence: self.dated_sequence.unwrap_or(self.last_sequence),
            newest: self.newest,
        }
    }

    /// Returns its lasting consumers that have none of these names.
    pub(crate) fn lacking_consumers<'a>(
        &self,
        names: impl Iterator<Item = &'a String>,
    ) -> Vec<String> {
        self.holdings.split_consumers(names).1
    }

    /// Keeps the earlier consumers that did not respond, and returns those that are gone.
    pub(super) fn follow_consumers(&mut self, earlier: &Self, now: &SourceState) -> Vec<String> {
        let (list, state) = (&now.consumers, &now.info.state);
        if state.last_seq >= earlier.cursor() && !earlier.precedes(now.info.created.as_deref()) {
            self.holdings
                .keep_lost_positions(&earlier.holdings, &list.infos, state);
        }
        let silent = earlier.holdings.split_consumers(list.unresponsive.iter());
        self.holdings.add_consumers(silent.0);
        let names = list.infos.iter().map(|one| &one.name);
        earlier.lacking_consumers(names.chain(&list.unresponsive))
    }

    /// Estimates the size of the messages that a stream has received since. It is exact unless it has removed others.
    pub(super) fn estimate_new_bytes(&self, now: &StreamState) -> u64 {
        let (earlier, messages) = (self.holdings.bytes.unwrap_or(0), self.live.len());
        let kept = (now.messages).saturating_sub(now.last_seq.saturating_sub(self.cursor()));
        let kept_bytes = (earlier / messages.max(1)).saturating_mul(kept.min(messages));
        now.bytes.saturating_sub(kept_bytes)
    }

    /// Returns the size of the messages that a stream has `retained`, if it is known.
    pub(super) fn bytes_of(&self, retained: &Sequences) -> Option<u64> {
        let (messages, last, bytes) = self.totals?;
        let has_all = (messages, last) == (retained.len(), self.cursor());
        has_all
            .then_some(bytes)
            .or(retained.is_empty().then_some(0))
    }

    pub(super) fn may_continue(&self) -> bool {
        !self.needs_full_backup
    }

    /// Describes a stream before its messages are read.
    pub(super) fn of(before: &SourceState, without_consumers: bool) -> Self {
        let infos = before.consumers.infos.iter();
        let mut infos: Vec<_> = infos.filter(|info| !is_short_lived(&info.config)).collect();
        infos.sort_by_key(|info| &info.name);
        let consumers = infos.into_iter().map(|info| {
            let positions = (info.delivered, info.ack_floor, info.num_ack_pending);
            json!([info.name, as_stored(json!(info.config)), positions])
        });
        let fields = ["messages", "bytes", "first_seq", "last_seq", "last_ts"];
        let described = json!([
            as_stored(before.info.config.clone()),
            fields.map(|field| &before.state[field]),
            consumers.collect::<Vec<_>>(),
            before.consumers.unresponsive,
            without_consumers,
        ]);
        let mut described = described.to_string();
        if before.unnamed_consumers > 0 {
            described += &before.unnamed_consumers.to_string();
        }
        // Its backup can be incomplete, so it gets another one when it has its followers again.
        if before.info.is_losing_quorum() {
            described += "no quorum";
        }
        let last_time = before.state["last_ts"].as_str().unwrap_or_default();
        let config = before.info.config.as_object().cloned().unwrap_or_default();
        let consumers = before.consumers.infos.iter().map(Into::into);
        let mut holdings = Holdings::new(&config, &before.state, consumers);
        holdings.read_at_ns = before.read_at_ns;
        let state = before.info.state;
        Self {
            consumers_created_ns: Self::consumer_times(&before.info, &before.consumers),
            last_sequence: state.last_seq,
            totals: Some((state.messages, state.last_seq, state.bytes)),
            latest_time_ns: parse_time_ns(last_time).unwrap_or(0),
            holdings,
            created: before.info.created.clone(),
            fingerprint: sha256(described.as_bytes()),
            ..Self::default()
        }
    }

    /// A new creation time has to be recorded while messages still show that the stream is the same.
    pub(super) fn has_same_state(&self, other: &Self) -> bool {
        self.fingerprint == other.fingerprint && self.created == other.created
    }

    /// Whether a stored message shows that its stream has another history.
    pub(super) fn is_contradicted_by(&self, sequence: u64, time_ns: i64) -> bool {
        let is_known = sequence <= self.last_sequence || self.live.contains(sequence);
        let mut ends = self.oldest.into_iter().chain(self.newest);
        (is_known && time_ns > self.latest_time_ns)
            || ends.any(|(end, time)| end == sequence && time != time_ns)
    }

    /// Adds the messages of a backup. `retained` are those that an incremental one has left out.
    pub(crate) fn complete(
        &mut self,
        backup: &BackupFiles,
        retained: Option<&Sequences>,
        previous: Option<&Self>,
        values: &mut Option<ValueCollector>,
    ) -> Result<Continuity> {
        let mut contradicting = Sequences::default();
        if let Some((previous, retained)) = previous.zip(retained) {
            self.holdings.retain_from(&previous.holdings, retained);
            self.tenure.clone_from(&previous.tenure);
        }
        // A stream that has used TTLs can have had further ones since.
        self.holdings.has_ttls = match previous.map(|one| one.holdings.has_ttls) {
            Some(None) if retained.is_some() => None,
            earlier => earlier.flatten().or(Some(false)),
        };
        let archive = backup.require_archive()?;
        let is_whole_mirror = retained.is_none()
            && (backup.config().and_then(|one| one.get("mirror"))).is_some_and(Value::is_object);
        let first = (backup.state().filter(|_| is_whole_mirror)).map(|state| state.first_seq);
        let scan = archive.scan_with(Level::Checksums, &mut |message| {
            let (sequence, time_ns) = (message.sequence, message.time_ns);
            self.holdings.add_message(sequence, time_ns);
            values.iter_mut().for_each(|all| all.add(message));
            if Expiry::has_own_ttl(message) {
                self.holdings.has_ttls = Some(true);
            }
            if first == Some(sequence) {
                self.oldest = Some((sequence, time_ns));
            }
            self.first_saved.get_or_insert((sequence, time_ns));
            self.newest = self.newest.max(Some((sequence, time_ns)));
            self.latest_time_ns = self.latest_time_ns.max(time_ns);
            if previous.is_some_and(|previous| previous.is_contradicted_by(sequence, time_ns)) {
                contradicting.insert(sequence);
            }
        })?;
        scan.defects.check()?;
        self.last_sequence = self.last_sequence.min(scan.indexed_sequence);
        self.holdings.add_scan(&scan);
        self.add_source_positions(backup);
        self.live = scan.live;
        let Some(previous) = previous else {
            return Ok(Continuity::Full);
        };
        let continuity = match retained {
            Some(retained) => {
                self.live |= retained;
                Continuity::Continued
            }
            None => self.compare(previous, &contradicting),
        };
        self.needs_full_backup = false;
        // Without a common message, only the creation time shows another stream.
        let is_unrelated = self.live.is_disjoint(&previous.live) && !previous.live.is_empty();
        if is_unrelated
            && previous.precedes(self.created.as_deref())
            && !previous.had_consumer(&self.consumers_created_ns)
        {
            return Ok(Continuity::Replaced);
        }
        if continuity != Continuity::Replaced {
            self.first_saved = self
                .first_saved
                .into_iter()
                .chain(previous.first_saved)
                .min();
        }
        if continuity == Continuity::Continued {
            self.newest = self.newest.max(previous.newest);
            self.latest_time_ns = self.latest_time_ns.max(previous.latest_time_ns);
        }
        Ok(continuity)
    }

    /// Returns when the consumers of a stream were created, if its server can change the creation time of the stream.
    pub(crate) fn consumer_times(info: &StreamInfo, consumers: &ConsumerList) -> Vec<i64> {
        let is_old = info.reported_version() < Some(DATES_RESTORES_SINCE);
        let all = consumers.infos.iter().filter(|_| is_old);
        all.filter_map(|one| parse_time_ns(one.created.as_deref()?))
            .collect()
    }

    /// Whether one of these consumers was created on this stream. Its deletion would have removed that.
    pub(crate) fn had_consumer(&self, created_ns: &[i64]) -> bool {
        let created = self.created.as_deref().and_then(parse_time_ns);
        (created.zip(self.holdings.read_at_ns))
            .is_some_and(|(from, to)| created_ns.iter().any(|own| (from..=to).contains(own)))
    }

    /// Compares a full backup with the earlier ones.
    fn compare(&self, previous: &Self, contradicting: &Sequences) -> Continuity {
        let first_new = (&self.live - &previous.live).min().unwrap_or(u64::MAX);
        // Workers finish the newest job of a queue.
        let is_rolled_back = !self.holdings.is_queue && previous.count_returned(&self.live) > 0;
        if self.cursor() < previous.cursor()
            || is_rolled_back
            || !contradicting.is_disjoint(&self.live)
        {
            Continuity::Replaced
        } else if first_new <= previous.last_sequence {
            Continuity::Returned
        } else if first_new <= previous.cursor()
            || previous.needs_full_backup
            || self.needs_full_backup
        {
            Continuity::Full
        } else {
            Continuity::Continued
        }
    }
}
