//! Finds the changes of a configuration for which a server removes stored messages. Servers do that silently.

use std::time::Duration;

use super::retention::Limit;
use super::rules::RemovalRules;
use crate::config::RetentionPolicy;

/// What a backup or a stream contains, for the comparison with limits.
#[derive(Debug, Clone, Copy, Default)]
pub struct StoredAmount {
    pub messages: u64,
    pub bytes: u64,
    /// The age of the first message in nanoseconds.
    pub age_ns: u64,
}

/// A changed setting that removes stored messages.
#[derive(Debug, Clone, Copy)]
pub enum Eviction {
    Age(Duration),
    Capacity {
        field: &'static str,
        unit: &'static str,
        limit: u64,
        stored: u64,
    },
    /// It removes messages only if a subject has more than this limit.
    PerSubject(u64),
    Retention {
        before: RetentionPolicy,
        after: RetentionPolicy,
    },
    /// A server removes the messages before this sequence when it loads the stream.
    FirstSequence(u64),
}

impl Eviction {
    /// A raised `max_age` is no eviction, because it keeps all messages that the original would keep.
    pub fn find_all(
        original: &RemovalRules,
        rules: &RemovalRules,
        stored: StoredAmount,
    ) -> Vec<Self> {
        let RemovalRules {
            limits,
            stated_limits,
            first_sequence,
            // These act only through the limits, or on new messages.
            kind: _,
            discards_new: _,
            discards_new_per_subject: _,
            allows_rollups: _,
            denies_deletions: _,
            denies_purges: _,
            is_mirror: _,
            is_replicated: _,
            // These depend on the headers of the stored messages, which the caller reads.
            allows_ttls: _,
            allows_schedules: _,
            has_expiring_markers: _,
            // It matters only if its value changes, which the caller compares.
            unknown_setting: _,
        } = rules;
        let lowered_below = |limit: Limit, amount: u64| {
            let before = original.stated_limits.get(limit).unwrap_or(u64::MAX);
            stated_limits
                .get(limit)
                .filter(|value| *value < before.min(amount))
        };
        // A stream with `discard: new` evicts nothing, so it can have more than its own limit.
        let capacity = |limit: Limit, unit, stored| {
            let value = limits.get(limit).filter(|value| *value < stored)?;
            (original.limits.get(limit) != Some(value)).then_some(Self::Capacity {
                field: limit.field(),
                unit,
                limit: value,
                stored,
            })
        };
        let before = original.limits.policy;
        let after = limits.policy;

        let evictions = [
            lowered_below(Limit::Age, stored.age_ns)
                .map(|age| Self::Age(Duration::from_nanos(age))),
            capacity(Limit::Messages, "messages", stored.messages),
            capacity(Limit::Bytes, "bytes", stored.bytes),
            lowered_below(Limit::PerSubject, stored.messages).map(Self::PerSubject),
            (before != after && rules.is_queue()).then_some(Self::Retention { before, after }),
            first_sequence
                .filter(|first| Some(*first) > original.first_sequence)
                .map(Self::FirstSequence),
        ];
        evictions.into_iter().flatten().collect()
    }
}
