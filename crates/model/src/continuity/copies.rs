//! Decides whether a mirror or a source has the history of its upstream.
//!
//! An upstream that began again can have outgrown the copy, so their ends show nothing. A copied message decides: if a mirror
//! ends at sequence 500, that message has to equal message 500 of the upstream. If either has removed the message, the times
//! are compared, and a difference of under a minute is unknown.

use super::sighting::Mark;
use crate::message::StoredMessage;

/// By how much the clock of an upstream can be ahead of the clock of its copy, which can be in another region.
const REGION_SKEW_NS: i64 = 60_000_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fit {
    Continues,
    Parted,
    Unknown(CopyDoubt),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CopyDoubt {
    /// The upstream has none of the copied messages, and is younger than they are.
    Unrelated,
    /// The message was removed, and the times are too close.
    CloseTimes,
    /// The copy has stored messages after the backup of its upstream, and one of the two lacks the message.
    CopiedLater,
    UnreadMessage,
    NoLogin,
}

/// What a copy shows of a message of its upstream.
#[derive(Debug, Clone, Default)]
pub enum CopiedContent {
    /// The copy has removed the message, or is a counter that has changed it.
    #[default]
    Unknown,
    /// A mirror keeps the time.
    Time,
    /// A source keeps the payload.
    Payload(Vec<u8>),
}

/// A message that a copy has taken from its upstream.
#[derive(Debug, Clone, Default)]
pub struct LastCopied {
    /// The sequence in the upstream, or 0 if nothing was copied.
    pub sequence: u64,
    /// When the copy has stored the message, or a later time. Backups of other tools can lack that.
    pub time_ns: Option<i64>,
    pub content: CopiedContent,
}

#[derive(Debug, Clone, Copy)]
pub struct UpstreamStart {
    pub created_ns: Option<i64>,
    pub first: Option<Mark>,
}

/// The backup of an upstream.
#[derive(Debug, Clone)]
pub struct SavedUpstream {
    pub start: UpstreamStart,
    pub oldest: Option<u64>,
    pub newest: Option<u64>,
    pub ended_ns: Option<i64>,
}

impl LastCopied {
    /// Describes a position without its message.
    pub fn at(sequence: u64, time_ns: Option<i64>) -> Self {
        Self {
            sequence,
            time_ns,
            content: CopiedContent::Unknown,
        }
    }

    pub fn of_mirror(sequence: u64, time_ns: Option<i64>, is_stored: bool) -> Self {
        let content = if is_stored {
            CopiedContent::Time
        } else {
            CopiedContent::Unknown
        };
        Self {
            sequence,
            time_ns,
            content,
        }
    }

    /// Describes a message of a stream with sources and this configuration.
    pub fn of_source(sequence: u64, message: &StoredMessage, config: &serde_json::Value) -> Self {
        let content = if config["allow_msg_counter"] == true {
            CopiedContent::Unknown
        } else {
            CopiedContent::Payload(message.payload.to_vec())
        };
        Self {
            sequence,
            time_ns: Some(message.time_ns),
            content,
        }
    }

    pub fn is_stored(&self) -> bool {
        !matches!(self.content, CopiedContent::Unknown)
    }

    /// Compares with the last message that the upstream has up to the sequence.
    pub fn fit(&self, original: &StoredMessage) -> Fit {
        match (self.equals(original), self.fit_time(original.time_ns)) {
            (Some(false), _) | (_, Fit::Parted) => Fit::Parted,
            (Some(true), _) => Fit::Continues,
            (None, by_time) => by_time,
        }
    }

    /// Compares with the start of a running upstream. Returns nothing if a message has to be read for [`Self::fit`].
    pub fn fit_start(&self, start: UpstreamStart, oldest: Option<u64>) -> Option<Fit> {
        let predates = self.predates(start);
        if !self.overlaps(oldest) {
            return Some(if predates {
                Fit::Unknown(CopyDoubt::Unrelated)
            } else {
                Fit::Continues
            });
        }
        let is_too_young = start
            .first
            .is_some_and(|first| self.fit_time(first.time_ns) == Fit::Parted);
        // A stored message decides better than the clocks of two servers.
        (is_too_young || (predates && !self.is_stored())).then_some(Fit::Parted)
    }

    /// Compares the backup of a copy, whose newest message has the time `stored_ns`, with a backup of its upstream.
    pub fn fit_backup(
        &self,
        stored_ns: Option<i64>,
        upstream: &SavedUpstream,
        original: Option<&StoredMessage>,
    ) -> Fit {
        if !self.overlaps(upstream.oldest) {
            let is_later = self.is_stored() && !self.precedes(upstream, self.time_ns);
            let is_unrelated = is_later || self.predates(upstream.start);
            return if is_unrelated {
                Fit::Unknown(CopyDoubt::Unrelated)
            } else {
                Fit::Continues
            };
        }
        let Some(original) = original else {
            return Fit::Unknown(CopyDoubt::UnreadMessage);
        };
        let stored_ns = self.time_ns.into_iter().chain(stored_ns).min();
        let fit = self.fit(original);
        let is_proved = self.equals(original).is_some() || self.precedes(upstream, stored_ns);
        if fit == Fit::Continues && !is_proved {
            Fit::Unknown(CopyDoubt::CopiedLater)
        } else {
            fit
        }
    }

    /// Whether a running copy needs no message to show that it has the history of a backup of its upstream.
    pub fn is_covered_by(&self, upstream: &SavedUpstream) -> bool {
        (!self.overlaps(upstream.oldest) && !self.is_stored())
            || self.precedes(upstream, self.time_ns)
    }

    /// Whether the message is from before the creation of an upstream that has no older one. A restore creates a stream again
    /// too, but with its old messages. Those can be gone since, so a position alone counts only from the first message on.
    pub fn predates(&self, start: UpstreamStart) -> bool {
        let (Some(copied_ns), Some(created_ns), Some(first)) =
            (self.time_ns, start.created_ns, start.first)
        else {
            return false;
        };
        (self.is_stored() || first.sequence <= self.sequence)
            && copied_ns < created_ns
            && created_ns <= first.time_ns
    }

    /// Returns nothing unless the content is known, and the original has the copied sequence.
    pub fn equals(&self, original: &StoredMessage) -> Option<bool> {
        match &self.content {
            _ if original.sequence != self.sequence => None,
            CopiedContent::Unknown => None,
            CopiedContent::Time => Some(self.time_ns? == original.time_ns),
            CopiedContent::Payload(payload) => Some(*payload == original.payload),
        }
    }

    fn overlaps(&self, oldest: Option<u64>) -> bool {
        oldest.is_some_and(|oldest| oldest <= self.sequence)
    }

    /// Whether a message that was stored at this time was copied before the backup ended.
    fn precedes(&self, upstream: &SavedUpstream, stored_ns: Option<i64>) -> bool {
        // A backup marks the sequences as used that copies have received while it ran.
        let margin_ns = if upstream.newest < Some(self.sequence) {
            REGION_SKEW_NS
        } else {
            0
        };
        let times = stored_ns.zip(upstream.ended_ns);
        times.is_some_and(|(stored_ns, ended_ns)| stored_ns <= ended_ns.saturating_add(margin_ns))
    }

    /// An original is not younger than its copy.
    fn fit_time(&self, original_ns: i64) -> Fit {
        match self.time_ns {
            Some(copied_ns) if original_ns <= copied_ns => Fit::Continues,
            Some(copied_ns) if original_ns > copied_ns.saturating_add(REGION_SKEW_NS) => {
                Fit::Parted
            }
            Some(_) | None => Fit::Unknown(CopyDoubt::CloseTimes),
        }
    }
}
