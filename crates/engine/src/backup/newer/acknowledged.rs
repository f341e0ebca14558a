//! Corrects the saved state of a live consumer by what its leader reports.
//!
//! Suppose that messages 1 to 3 are pending, and a purge of one subject removes 3. The server raises the consumer sequence of the ack
//! floor to 3, and then no longer writes the acknowledgements of 1 and 2 to its store (measured on 2.12.8 and 2.15.1). A snapshot
//! has both as pending, so the restored consumer would repeat them.

use crate::jetstream::ConsumerInfo;
use lifeboat_archive::Consumer;

/// Removes the pending messages that the report shows as acknowledged. Returns the number of those that it can't identify.
pub(super) fn remove_acknowledged(consumer: &mut Consumer, report: &ConsumerInfo) -> u64 {
    let state = &mut consumer.state;
    let acknowledged = (state.pending.len() as u64).saturating_sub(report.num_ack_pending);
    if report.delivered.consumer != state.delivered.consumer || acknowledged == 0 {
        return 0;
    }
    let floor = report.ack_floor.consumer;
    let suspects = state
        .pending
        .values()
        .filter(|pending| pending.sequence <= floor);
    if report.num_ack_pending == 0 {
        state.pending.clear();
    } else if suspects.count() as u64 == acknowledged {
        state.pending.retain(|_, pending| pending.sequence > floor);
    } else {
        return acknowledged;
    }
    0
}

/// Without a delivery, the jobs before the position of a consumer are no dead letters, and a server would not keep them.
pub(super) fn remove_false_dead_letters(consumer: &mut Consumer) {
    if consumer.state.delivered.consumer == 0 {
        consumer.state.redelivered.clear();
    }
}
