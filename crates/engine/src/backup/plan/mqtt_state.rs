//! Warns if the streams of MQTT are restored under a server that has loaded its MQTT state. Servers load it once, when
//! the first MQTT client of the account connects.

use super::restore_plan::{Action, RestorePlan};
use super::target_account::TargetAccount;
use lifeboat_model::internal::finding::topics;

const STREAM_PREFIX: &str = "$MQTT_";
const RETAINED_MESSAGES: &str = "$MQTT_rmsgs";
/// A server with MQTT state subscribes to the stored sessions of other servers here, and ignores an empty message.
const SESSION_UPDATES: &str = "$MQTT.JSA.lifeboat.SP.lifeboat.lifeboat";

/// Adds the note to one of the MQTT streams, because one restart serves all of them.
pub(super) async fn check_mqtt_state(
    target: &TargetAccount,
    plans: impl Iterator<Item = &mut RestorePlan>,
) {
    let plans = plans.filter(|plan| plan.stream.starts_with(STREAM_PREFIX));
    let plans: Vec<&mut RestorePlan> = plans.collect();
    let is_replaced = plans.iter().any(|plan| plan.action == Action::Replace);
    let plans = plans.into_iter();
    let Some(plan) = plans.max_by_key(|plan| plan.stream == RETAINED_MESSAGES) else {
        return;
    };
    // The state outlives streams that were deleted.
    if is_replaced || target.connection.has_responder(SESSION_UPDATES).await {
        plan.findings.add(topics::TARGET_BEHAVIOUR, String::from(
            "a server that has served MQTT clients since its start keeps its old MQTT state, and does not serve the \
             restored retained messages and sessions; restart every such server after the restore",
        ));
    }
}
