//! Accounts for the messages that a stream has removed.

use super::edits::TightestLimits;
use super::history::relate;
use super::limits::is_expiry_skew;
use super::sighting::{EarlierLimits, Sighting};
use super::span::Span;
use super::verdict::{Doubt, Ledger, Relation};
use crate::Retention;

/// Accounts for the earlier messages that are gone. The sightings must not have [other histories](super::find_other_history).
pub fn explain(earlier: &Sighting, later: &Sighting) -> Ledger {
    let span = Span::new(earlier, later);
    let mut ledger = if earlier.has_other_limits_than(later) {
        explain_edit(&span)
    } else {
        explain_span(&span)
    };
    // What looks like ordinary work is a loss if the new creation time is true.
    if ledger.is_routine() && relate(earlier, later) == Relation::Unknown(Doubt::CreationTime) {
        ledger = Ledger::default();
        ledger.add_doubt(Doubt::CreationTime, span.removed.len());
    }
    ledger.deliveries = span.account_for_deliveries();
    ledger.has_unsaved_removals = !span.removed.is_empty() && span.unseen() > 0;
    ledger
}

/// Limits only leave a doubt then, because the edit can be the accident.
fn explain_edit(span: &Span<'_>) -> Ledger {
    let count_lost = |candidates: Vec<Retention>| {
        let counts = candidates.into_iter().map(|limits| {
            let keeps_history = matches!(
                &span.earlier.limits,
                EarlierLimits::Known(earlier) if earlier.per_subject == limits.per_subject
            );
            let mut later = span.later.clone();
            later.rules.limits = limits;
            // The keys were compared under the current limits.
            later.answers.keys = None;
            let edited = Span {
                is_edited: true,
                may_trim_subjects: !keeps_history && span.later.rules.limits.per_subject.is_some(),
                ..Span::new(span.earlier, &later)
            };
            explain_span(&edited).lost
        });
        counts.min().unwrap_or(0).min(span.removed.len())
    };
    let limits = TightestLimits::of(span.earlier, span.later);
    let lost = count_lost(limits.possible);
    let suspect = count_lost(limits.likely).max(lost);

    let mut ledger = Ledger {
        lost,
        ..Ledger::default()
    };
    ledger.add_doubt(Doubt::UnreadMessages, span.hidden());
    ledger.add_doubt(Doubt::EditOrPurge, suspect - lost);
    ledger.add_doubt(Doubt::EditedLimits, span.removed.len() - suspect);
    ledger
}

fn explain_span(span: &Span<'_>) -> Ledger {
    let Span { earlier, later, .. } = *span;
    let mut ledger = Ledger::default();
    ledger.add_doubt(Doubt::UnreadMessages, span.hidden());
    let rest = span.apply_limits(span.removed.clone(), &mut ledger);
    if span.has_transient_messages() {
        let doubt = match later.rules.unknown_setting {
            Some(_) => Doubt::UnknownSetting,
            None => Doubt::Transient,
        };
        ledger.add_doubt(doubt, rest.len());
    } else if later.rules.is_queue() {
        span.account_for_jobs(&rest, &mut ledger);
    } else if later.rules.replaces_values() {
        span.account_for_values(&rest, &mut ledger);
    } else {
        ledger.lost = rest.len();
    }
    if is_expiry_skew(&later.rules, &earlier.counts, &later.counts) && span.survivors() > 0 {
        let skewed = ledger.lost.min(rest.rank(later.counts.before_first()));
        ledger.lost -= skewed;
        ledger.add_doubt(Doubt::ExpirySkew, skewed);
    }
    ledger
}

/// Counts the new gaps of a stream whose configuration makes none. Their messages can be newer than the earlier sighting.
pub fn count_new_gaps(earlier: &Sighting, later: &Sighting) -> u64 {
    if later.rules.can_make_gaps() || earlier.has_other_limits_than(later) {
        return 0;
    }
    let before_first = later.counts.before_first();
    let common = earlier.counts.last_sequence.saturating_sub(before_first);
    let known = match &earlier.live {
        Some(live) => common.saturating_sub(live.len() - live.rank(before_first)),
        None => earlier.counts.gaps().min(common),
    };
    later.counts.gaps().saturating_sub(known)
}
