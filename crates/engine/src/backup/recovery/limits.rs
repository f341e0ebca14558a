//! Finds the limits that an accident has lowered.

use serde_json::{Map, Value};

use lifeboat_model::internal::config::StreamConfig;

const LIMITS: [&str; 4] = ["max_msgs", "max_msgs_per_subject", "max_bytes", "max_age"];

/// Returns the saved values of the settings that now remove more messages.
pub(super) fn find_lowered(
    saved: &Map<String, Value>,
    current: &Map<String, Value>,
) -> Vec<(String, Value)> {
    let limit = |config: &Map<String, Value>, field: &str| {
        let stated = config.get(field).and_then(Value::as_u64);
        stated.filter(|limit| *limit > 0).unwrap_or(u64::MAX)
    };
    let lowered = LIMITS
        .into_iter()
        .filter(|field| limit(current, field) < limit(saved, field));
    let became_queue = StreamConfig::of(current).is_queue() && !StreamConfig::of(saved).is_queue();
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
