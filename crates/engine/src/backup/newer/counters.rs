//! Finds the counters of a merged stream that have begun again, and appends their saved totals.

use serde_json::json;

use super::selection::Draft;
use crate::backup::undo::content::Content;
use crate::backup::undo::{Carry, CounterLedger, CounterMessage, CounterRepairs};
use lifeboat_archive::internal::{Message, Result, Supplement};
use lifeboat_model::internal::effects::CounterLoss;

/// A counter that has not changed since its loss needs no increment, because its saved message returns.
pub(super) fn find_repairs(
    saved: Content<'_>,
    draft: Draft<'_>,
    is_new_stream: bool,
) -> Result<CounterRepairs> {
    let mut ledger = CounterLedger::default();
    saved.for_each(|message| ledger.add_saved(message.subject, CounterMessage::of(message)))?;
    let live = saved.only(draft.live);
    live.for_each(|message| ledger.add_live(message.subject, CounterMessage::of(message)))?;

    let expected = draft.survivors(draft.rules)? & draft.survivors(draft.saved_rules)?;
    let expiries = [draft.rules.expiry, draft.saved_rules.expiry];
    let mut repairs = ledger.repairs(|saved| {
        if is_new_stream {
            CounterLoss::NewStream
        } else if expected.contains(saved.sequence) && !saved.has_expired(&expiries, draft.now_ns) {
            CounterLoss::Removed
        } else {
            CounterLoss::Unproven
        }
    });
    repairs.carries.retain(|carry| carry.has_later);
    Ok(repairs)
}

/// Adds the message that a server would store for the increment.
pub(super) fn append(
    supplement: &mut Supplement,
    carry: &Carry,
    sequence: u64,
    time_ns: i64,
) -> Result<()> {
    supplement.add(&Message {
        sequence,
        subject: &carry.subject,
        headers: &carry.headers().to_bytes(),
        payload: json!({ "val": carry.total.to_string() })
            .to_string()
            .as_bytes(),
        time_ns,
    })
}
