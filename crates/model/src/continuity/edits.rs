//! Accounts for the removed messages of a stream whose limits were edited between two sightings.
//!
//! Either set of limits can have removed a message, so the tighter one of each kind counts. An old restore point has only a digest
//! of the earlier limits, but its content bounds them: a stream that had 500 messages had no `max_msgs` below 500.

use super::sighting::{EarlierLimits, Sighting};
use crate::Retention;
use crate::config::RetentionPolicy;

/// The limits that explain the most removals.
pub(super) struct TightestLimits {
    /// What these leave unexplained is lost, whatever the edit was. It is empty if the limits can have been anything.
    pub(super) possible: Vec<Retention>,
    /// The same, unless the edit has added, lifted or lowered a limit, or was undone again. What these leave unexplained is suspect.
    pub(super) likely: Vec<Retention>,
}

impl TightestLimits {
    pub(super) fn of(earlier: &Sighting, later: &Sighting) -> Self {
        let now = &later.rules.limits;
        match &earlier.limits {
            EarlierLimits::Known(limits) => {
                let policies = [limits.policy, now.policy];
                Self {
                    possible: with_policies(&tighter(limits, now), policies),
                    likely: with_policies(limits, policies),
                }
            }
            EarlierLimits::Digest => {
                let bounds = bounds_of(earlier, later);
                // The policy can have changed too, but an interest stream keeps messages only for consumers.
                let has_consumers = earlier.workers.as_ref().is_none_or(|all| !all.is_empty());
                let other = match now.policy {
                    RetentionPolicy::Limits if has_consumers => RetentionPolicy::Interest,
                    RetentionPolicy::Limits | RetentionPolicy::WorkQueue => now.policy,
                    RetentionPolicy::Interest => RetentionPolicy::Limits,
                };
                let likely = tighter(&of_same_kinds(&bounds, now), now);
                Self {
                    possible: with_policies(&tighter(&bounds, now), [now.policy, other]),
                    likely: vec![likely],
                }
            }
            // The limits of a stream that removes messages every day are tuned up and down.
            EarlierLimits::EditedAgain => Self {
                possible: Vec::new(),
                likely: (!now.removes_messages())
                    .then(|| now.clone())
                    .into_iter()
                    .collect(),
            },
        }
    }
}

/// Returns the tightest limits under which a stream can have had its earlier content.
fn bounds_of(earlier: &Sighting, later: &Sighting) -> Retention {
    let counts = earlier.counts;
    let ages = earlier.read_at_ns.zip(counts.first_time_ns);
    let age_ns =
        ages.and_then(|(read_ns, first_ns)| u64::try_from(read_ns.saturating_sub(first_ns)).ok());
    // A log that its size has limited stays about as large.
    let is_as_large = |bytes: &u64| later.counts.bytes.is_none_or(|now| now >= bytes / 2);
    Retention {
        policy: later.rules.limits.policy,
        messages: Some(counts.messages.max(1)),
        per_subject: Some(1),
        bytes: Some(counts.bytes.unwrap_or(1)).filter(is_as_large),
        age_ns: Some(age_ns.unwrap_or(0).max(1)),
    }
}

fn of_same_kinds(limits: &Retention, other: &Retention) -> Retention {
    Retention {
        policy: other.policy,
        messages: other.messages.and(limits.messages),
        per_subject: other.per_subject.and(limits.per_subject),
        bytes: other.bytes.and(limits.bytes),
        age_ns: other.age_ns.and(limits.age_ns),
    }
}

fn tighter(limits: &Retention, other: &Retention) -> Retention {
    let least = |limit: Option<u64>, other: Option<u64>| limit.into_iter().chain(other).min();
    Retention {
        policy: other.policy,
        messages: least(limits.messages, other.messages),
        per_subject: least(limits.per_subject, other.per_subject),
        bytes: least(limits.bytes, other.bytes),
        age_ns: least(limits.age_ns, other.age_ns),
    }
}

fn with_policies(limits: &Retention, policies: [RetentionPolicy; 2]) -> Vec<Retention> {
    let with = |policy| Retention {
        policy,
        ..limits.clone()
    };
    policies.map(with).into()
}
