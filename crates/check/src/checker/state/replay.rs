//! Builds the model of a history. Each part needs the previous ones, of all streams.

use super::stream::{Model, StreamCheck, StreamState};
use crate::checker::index::HistoryIndex;
use crate::checker::rules::Rules;

impl<'a> Model<'a> {
    /// Replays a history.
    pub fn new(rules: &'a Rules, index: &'a HistoryIndex<'a>) -> Self {
        let mut model = Self::unexplained(rules, index);
        model.fill(
            |check| check.dropped_deliveries(),
            |state, dropped| {
                for (consumer, dropped) in state.consumers.values_mut().zip(dropped) {
                    consumer.dropped = dropped;
                }
            },
        );
        model.fill(
            |check| check.highest_saved_sequence(),
            |state, sequence| state.highest_saved = sequence,
        );
        model.fill(
            |check| check.successors(),
            |state, successors| state.successors = successors,
        );
        model.fill(
            |check| check.decide_fates(),
            |state, fates| state.fates = fates,
        );
        model.fill(
            |check| check.decide_copy_fates(),
            |state, fates| state.copy_fates = fates,
        );
        model
    }

    fn fill<T>(
        &mut self,
        compute: impl Fn(StreamCheck<'_>) -> T,
        set: impl Fn(&mut StreamState<'a>, T),
    ) {
        let parts: Vec<_> = self.streams().map(compute).collect();
        for (state, part) in self.streams.values_mut().zip(parts) {
            set(state, part);
        }
    }
}
