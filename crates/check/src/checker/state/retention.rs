//! The one rule by which a stream, a mirror or a stream with sources may remove a message.
//!
//! A full stream with `discard = "new"` rejects new messages, so its limit explains no absence.

use super::moments::Moment;
use super::reason::Reason;
use super::stream::StreamCheck;
use crate::checker::index::AckedMessage;
use lifeboat_model::internal::{Limit, Retention, RetentionPolicy};

/// A message as one stream holds it. A copy can have another sequence and subject than the original.
#[derive(Debug, Clone, Copy)]
pub(super) struct Entry<'m, 'a> {
    pub(super) message: &'m AckedMessage<'a>,
    /// Unknown in a stream with sources.
    pub(super) sequence: Option<u64>,
    pub(super) subject: &'m str,
}

/// What can have pushed a message out of its stream. The default is nothing.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Pressure {
    /// Whether no older message is left. Limits evict the oldest one first.
    pub(super) is_oldest: bool,
    pub(super) newer_messages: u64,
    pub(super) newer_of_subject: u64,
    pub(super) has_reached_size: bool,
}

impl<'a> StreamCheck<'a> {
    /// Returns why the stream can have removed a message until a moment.
    pub(super) fn removal(
        &self,
        entry: Entry<'_, 'a>,
        pressure: Pressure,
        moment: Moment<'_>,
    ) -> Option<Reason> {
        let Entry {
            message,
            sequence,
            subject,
        } = entry;
        let limits = &self.stream_rules.retention;
        let reaches = |limit: Option<u64>, messages| limit.is_some_and(|limit| messages >= limit);
        let is_full =
            pressure.has_reached_size || reaches(limits.messages, pressure.newer_messages);
        let at_us = self.index.events.get(moment.until).map(|timed| timed.at_us);
        if pressure.is_oldest && is_full {
            Some(Reason::Evicted)
        } else if reaches(limits.per_subject, pressure.newer_of_subject) {
            Some(Reason::Replaced)
        } else if self.is_consumed(message, sequence, subject) {
            Some(Reason::Consumed)
        } else if self.is_expired(message, at_us.unwrap_or_else(|| self.read_at_us())) {
            Some(Reason::Expired)
        } else if self.is_removed(message, sequence, subject, moment) {
            Some(Reason::Deleted)
        } else {
            None
        }
    }

    /// Whether the message had reached the maximum age, or its own end, at this time.
    pub(crate) fn is_expired(&self, message: &AckedMessage<'_>, at_us: u64) -> bool {
        let limit_us = self
            .stream_rules
            .retention
            .age_ns
            .map(|age_ns| age_ns / 1000);
        let mut limits = limit_us.into_iter().chain(self.index.lifetime_us(message));
        limits.any(|limit_us| message.age_us(at_us) >= limit_us)
    }
}

/// Returns a setting by which one stream removes messages that another one keeps.
pub(crate) fn stricter_setting(strict: &Retention, lenient: &Retention) -> Option<&'static str> {
    let is_queue = |retention: &Retention| retention.policy != RetentionPolicy::Limits;
    if is_queue(strict) && !is_queue(lenient) {
        return Some("retention");
    }
    let mut limits = [Limit::Age, Limit::Messages, Limit::Bytes, Limit::PerSubject].into_iter();
    limits
        .find(|limit| strict.is_lower(*limit, lenient))
        .map(Limit::field)
}
