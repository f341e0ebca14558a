//! Finds the limits that an accident has lowered.

use serde_json::{Map, Value};

use lifeboat_model::internal::{Limit, RemovalRules};

/// Returns the saved values of the settings that now remove more messages.
pub(super) fn find_lowered(
    saved: &Map<String, Value>,
    current: &Map<String, Value>,
) -> Vec<(String, Value)> {
    let [before, now] = [saved, current].map(RemovalRules::of);
    let lowered = Limit::ALL
        .into_iter()
        .filter(|limit| now.stated_limits.is_lower(*limit, &before.stated_limits))
        .map(Limit::field);
    let became_queue = now.is_queue() && !before.is_queue();
    let fields = lowered.chain(became_queue.then_some("retention"));
    fields
        .map(|field| {
            (
                field.to_owned(),
                saved.get(field).cloned().unwrap_or_default(),
            )
        })
        .collect()
}
