//! Accounts for the messages that a stream has removed.

use super::limits::is_expiry_skew;
use super::rules::StreamKind;
use super::sighting::Sighting;
use super::span::Span;
use super::verdict::{Doubt, Ledger};

/// Accounts for the earlier messages that are gone. The sightings must not have [other histories](super::find_other_history).
pub fn explain(earlier: &Sighting, later: &Sighting) -> Ledger {
    let span = Span::new(earlier, later);
    let mut ledger = Ledger::default();
    let rest = span.apply_limits(span.removed.clone(), &mut ledger);
    if let Some(doubt) = find_general_doubt(earlier, later) {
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
    ledger.add_doubt(Doubt::UnreadMessages, span.hidden());
    ledger
}

/// Finds a cause that can have removed any message.
fn find_general_doubt(earlier: &Sighting, later: &Sighting) -> Option<Doubt> {
    let rules = &later.rules;
    let has_ttls = rules.allows_ttls && (earlier.may_have_ttls || later.may_have_ttls);
    if has_ttls || rules.allows_schedules || rules.kind == StreamKind::Mqtt {
        Some(Doubt::Transient)
    } else {
        earlier
            .has_other_limits_than(later)
            .then_some(Doubt::EditedLimits)
    }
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
