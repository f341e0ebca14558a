//! Checks what the planned streams meet on their target: store limits, `max_payload`, copies and upstreams that
//! survived, and MQTT state. The checks take all plans at once, because a stream that is restored too is no survivor.

use super::backup_span::BackupSpan;
use super::copies::replaced_copies::refuse_replaced_readers;
use super::copies::surviving_copies::{check_copies, describe_other_domains};
use super::copies::surviving_upstreams::check_upstreams;
use super::messages::message_size::check_message_size;
use super::mqtt_state::check_mqtt_state;
use super::restore_plan::{Action, RestorePlan};
use super::room::{SharedLimits, check_limits};
use super::target_account::TargetAccount;
use crate::backup::error::Result;
use crate::backup::stream_backup::StreamBackup;
use lifeboat_model::internal::finding::topics;

/// Adds obstacles and notes to the plans. Returns those that belong to no single stream.
pub(crate) async fn check_surroundings(
    target: &TargetAccount,
    mut streams: Vec<(&StreamBackup, &mut RestorePlan)>,
    span: &BackupSpan,
) -> Result<SharedLimits> {
    streams.retain(|(_, plan)| !matches!(plan.action, Action::Skip | Action::NameInUse));
    for (backup, plan) in &mut streams {
        check_message_size(&target.connection, backup, plan).await?;
        plan.report_doubts();
    }
    let is_alone = streams.len() == 1;
    let plans = streams.iter_mut().map(|(_, plan)| &mut **plan);
    let mut plans: Vec<&mut RestorePlan> = plans.filter(|plan| plan.sends_messages()).collect();
    let mut surroundings = check_limits(target, &mut plans).await;
    // In an account, the others are restored without such a stream, so its existing one survives.
    streams.retain(|(_, plan)| is_alone || !plan.has_obstacle());
    check_upstreams(target, &mut streams, span).await?;
    let all = streams.iter_mut();
    refuse_replaced_readers(&mut Vec::from_iter(
        all.map(|(backup, plan)| (&target.connection, *backup, &mut **plan)),
    ));
    streams.retain(|(_, plan)| is_alone || !plan.has_obstacle());
    let unknown = check_copies(target, &mut streams).await;
    surroundings
        .findings
        .add_all(topics::RELATED_STREAM, unknown);
    let plans = streams.iter().map(|(_, plan)| &**plan);
    let unchecked = describe_other_domains(target, plans);
    surroundings
        .findings
        .add_all(topics::RELATED_STREAM, unchecked);
    check_mqtt_state(target, streams.into_iter().map(|(_, plan)| plan)).await;
    Ok(surroundings)
}
