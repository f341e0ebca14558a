//! What the earlier backups of a stream contain, in the form that points store.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use time::OffsetDateTime;

use super::holdings::Holdings;
use crate::backup::save::preflight::SourceState;
use crate::continuity::last_values::LastValues;
use lifeboat_archive::internal::offline::sha256;
use lifeboat_client::internal::{KnownSequences, StreamState};
use lifeboat_model::internal::{
    RemovalRules, Retention, Sequences, StreamKind, is_short_lived, parse_time_ns,
    sequences_as_text,
};

/// How much the creation times differ that the servers of a cluster report for one stream.
const CREATION_JITTER_NS: i64 = 1_000_000_000;

/// What the backups of a stream contain. It has no headers or payloads, and of subjects only digests. Repositories store its serialized form.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Baseline {
    #[serde(with = "sequences_as_text")]
    pub live: Sequences,
    /// The last sequence of the stream before its messages were read.
    pub last_sequence: u64,
    /// The highest sequence that was saved, and the time of its message.
    pub newest: Option<(u64, i64)>,
    /// The sequence and time of a mirror's first message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) oldest: Option<(u64, i64)>,
    /// The sequence and time of the first message that was saved since the stream last began again. It shows whose history
    /// the stream continues, also after the message is gone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) first_saved: Option<(u64, i64)>,
    /// No message up to the cursor is younger.
    pub(super) latest_time_ns: i64,
    pub created: Option<String>,
    /// The digest of the configuration, the state and the consumers.
    pub(super) fingerprint: String,
    #[serde(default)]
    pub(super) holdings: Holdings,
    /// The tenure of the leader at the last snapshot, if the gaps were too many to list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) tenure: Option<String>,
    #[serde(default, rename = "keys", skip_serializing_if = "Option::is_none")]
    pub(super) last_values: Option<LastValues>,
    #[serde(skip)]
    pub(super) needs_full_backup: bool,
    /// Not set for a point.
    #[serde(skip)]
    pub directory: Option<DirectoryFacts>,
    /// Points before version 5 of the repository format have only their digest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<Retention>,
}

/// How a backup in a directory differs from a point.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct DirectoryFacts {
    /// The sequence after which messages can be younger than the latest time.
    pub(super) dated_sequence: u64,
    /// The sequence after which the backup can have left out messages that the stream keeps.
    pub(super) settled_sequence: u64,
    /// For an [outline](Baseline::outline), the number of gaps between its messages. Their places are unknown.
    pub gaps: Option<u64>,
    pub(super) replaces_values: bool,
}

/// How a backup relates to the earlier ones of its stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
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

    /// Counts the messages that have gone since an earlier backup, with those that neither has.
    pub fn count_gone_since(&self, earlier: &Self) -> u64 {
        let saved = earlier.live.difference_len(&self.live);
        let used = self.cursor().saturating_sub(earlier.cursor());
        let stored = self.live.len() - self.live.rank(earlier.cursor());
        saved + used.saturating_sub(stored)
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

    /// Returns the ack floor of a consumer. If that has started again, a restore point keeps the one from before.
    pub fn ack_floor(&self, consumer: &str) -> Option<u64> {
        self.holdings.ack_floor(consumer)
    }

    /// Returns when the stream was read, by the clock of its server.
    pub fn read_at_ns(&self) -> Option<i64> {
        self.holdings.read_at_ns
    }

    /// Returns the limits of the stream. Points of earlier releases lack them.
    pub fn limits(&self) -> Option<&Retention> {
        self.limits.as_ref()
    }

    /// Returns the consumers that only a client deletes. An encrypted repository has a digest of each name.
    pub fn consumers(&self) -> &[String] {
        self.holdings.consumers()
    }

    pub(crate) fn holdings(&self) -> &Holdings {
        &self.holdings
    }

    /// Keeps the consumers of an earlier backup, for one without consumers.
    pub(super) fn keep_consumers_of(&mut self, earlier: &Self) {
        self.holdings.keep_consumers_of(&earlier.holdings);
    }

    /// Returns its lasting consumers that have none of these names.
    pub(crate) fn lacking_consumers<'a>(
        &self,
        stream: &str,
        names: impl Iterator<Item = &'a String>,
    ) -> Vec<String> {
        if StreamKind::of(stream) == StreamKind::Mqtt {
            return Vec::new();
        }
        self.holdings.split_consumers(names).1
    }

    /// Estimates the size of the messages that a stream has received since. It is exact unless it has removed others.
    pub(super) fn estimate_new_bytes(&self, now: &StreamState) -> u64 {
        let (earlier, messages) = (self.holdings.bytes.unwrap_or(0), self.live.len());
        let kept = (now.messages).saturating_sub(now.last_seq.saturating_sub(self.cursor()));
        let kept_bytes = (earlier / messages.max(1)).saturating_mul(kept.min(messages));
        now.bytes.saturating_sub(kept_bytes)
    }

    pub(super) fn may_continue(&self) -> bool {
        !self.needs_full_backup
    }

    /// Describes a stream before its messages are read.
    pub fn of(before: &SourceState, without_consumers: bool) -> Self {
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
        Self {
            last_sequence: before.info.state.last_seq,
            latest_time_ns: parse_time_ns(last_time).unwrap_or(0),
            holdings,
            limits: Some(RemovalRules::of(&config).limits),
            created: before.info.created.clone(),
            fingerprint: sha256(described.as_bytes()),
            ..Self::default()
        }
    }

    /// A new creation time has to be recorded while messages still show that the stream is the same. Likewise, a point
    /// without the limits needs a successor before they are edited.
    pub(super) fn has_same_state(&self, other: &Self) -> bool {
        self.fingerprint == other.fingerprint
            && self.created == other.created
            && self.limits == other.limits
            && self.holdings.creation_times() == other.holdings.creation_times()
    }
}
