//! Decides whether the configuration of a stream explains gaps between its messages.

use serde_json::{Map, Value};

use super::super::rewrite_source::is_mirror;
use lifeboat_model::internal::{Retention, RetentionPolicy};

/// Whether a stream has gaps only where clients deleted messages.
pub(super) fn removes_only_oldest(config: &Map<String, Value>) -> bool {
    let retention = Retention::from_config(config);
    let fields = ["allow_msg_ttl", "allow_msg_schedules", "allow_rollup_hdrs"];
    retention.policy == RetentionPolicy::Limits
        && retention.per_subject.is_none()
        && !is_mirror(config)
        && !fields
            .iter()
            .any(|field| config.get(*field) == Some(&Value::Bool(true)))
}
