//! Corrects the saved states of consumers by what the running stream shows.
//!
//! Suppose that messages 1 to 3 are pending, and a purge of one subject removes 3. The server raises the consumer sequence of the ack
//! floor to 3, and then no longer writes the acknowledgements of 1 and 2 to its store (measured on 2.12.8 and 2.15.1). A snapshot
//! has both as pending, so the restored consumer would repeat them.

use super::report::MergeReport;
use lifeboat_archive::internal::{Consumer, ConsumerState};
use lifeboat_client::internal::ConsumerInfo;

/// Adds the repeats that it can't prevent to the `report`.
pub(super) fn correct_states(
    consumers: &mut [Consumer],
    infos: &[ConsumerInfo],
    report: &mut MergeReport,
) {
    for consumer in consumers {
        remove_false_dead_letters(consumer);
        if let Some(info) = infos.iter().find(|info| info.name == consumer.name) {
            report.add_repeats(&info.name, remove_acknowledged(consumer, info));
        }
    }
}

/// Removes the pending messages that the report shows as acknowledged. Returns the number of those that it can't identify.
fn remove_acknowledged(consumer: &mut Consumer, report: &ConsumerInfo) -> u64 {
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
fn remove_false_dead_letters(consumer: &mut Consumer) {
    if consumer.state.delivered.consumer == 0 {
        consumer.state.redelivered.clear();
    }
}

/// A consumer has its own Raft group. If empty servers have outvoted the disk of a queue, the consumer on that disk takes over the
/// acknowledgements of the new jobs, which have the sequences of the old ones. Such a consumer starts at the first salvaged job.
pub(super) fn remove_foreign_acknowledgements(salvaged: &mut [Consumer], live: &[Consumer]) {
    for consumer in salvaged {
        let is_copy_of = |live: &Consumer| {
            live.name == consumer.name
                && live.state.delivered.stream >= consumer.state.delivered.stream
        };
        if live.iter().any(is_copy_of) && !consumer.is_sourcing() {
            consumer.state = ConsumerState::default();
        }
    }
}
