//! Chooses between a snapshot and reading the new messages, by what they cost the server.

use lifeboat_client::internal::StreamInfo;
use lifeboat_model::internal::RemovalRules;

/// Up to this many new messages and bytes, no snapshot is cheaper for the server.
pub(super) const SMALL_BACKLOG: (u64, u64) = (10_000, 16 << 20);
/// The most messages that are read without a snapshot. Each takes memory.
const MAX_BACKLOG: u64 = 500_000;
/// A single message costs the server as much as this many in a snapshot (measured).
const MESSAGE_COST: u64 = 10;

pub(super) fn needs_snapshot(info: &StreamInfo, cursor: u64, amends_queues: bool) -> bool {
    let state = &info.state;
    let Some(backlog) = state.last_seq.checked_sub(cursor) else {
        return true;
    };
    let backlog = backlog.min(state.messages);
    let bytes = backlog.saturating_mul(state.bytes / state.messages.max(1));
    let is_small = backlog <= SMALL_BACKLOG.0 && bytes <= SMALL_BACKLOG.1;
    let is_costly = backlog > MAX_BACKLOG || backlog * MESSAGE_COST > state.messages;
    // An amended queue has the jobs of several instants. Only with all of them can it be kept within its limits.
    let rules = RemovalRules::of(&info.config);
    let limits = &rules.stated_limits;
    let is_half_full = |limit: Option<u64>, used| limit.is_some_and(|limit| used > limit / 2);
    let may_overflow = amends_queues
        && rules.is_queue()
        && (limits.per_subject.is_some()
            || is_half_full(limits.messages, state.messages)
            || is_half_full(limits.bytes, state.bytes));
    (is_costly && !is_small) || may_overflow
}
