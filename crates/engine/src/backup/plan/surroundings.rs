//! Checks what the planned streams meet on their target: store limits, `max_payload`, copies and upstreams that
//! survived, and MQTT state. The checks take all plans at once, because a stream that is restored too is no survivor.

use super::account_limits::exceeded_limits;
use super::backup_span::BackupSpan;
use super::message_size::check_message_size;
use super::mqtt_state::check_mqtt_state;
use super::replaced_copies::refuse_replaced_readers;
use super::restore_plan::{Action, RestorePlan};
use super::room_text::describe_shortage;
use super::store_limits::check_store_limits;
use super::stream_backup::StreamBackup;
use super::surviving_copies::{check_copies, describe_other_domains};
use super::surviving_upstreams::check_upstreams;
use super::target_account::TargetAccount;
use crate::backup::error::Result;

/// What concerns the streams of a restore together.
#[derive(Debug, Default)]
pub(crate) struct Surroundings {
    /// Limits of the account or its servers that the streams exceed together.
    pub(crate) exceeded_limits: Vec<String>,
    /// Checks without a result.
    pub(crate) notes: Vec<String>,
}

/// Adds obstacles and notes to the plans. Returns those that belong to no single stream.
pub(crate) async fn check_surroundings(
    target: &TargetAccount,
    mut streams: Vec<(&StreamBackup, &mut RestorePlan)>,
    span: &BackupSpan,
) -> Result<Surroundings> {
    streams.retain(|(_, plan)| !matches!(plan.action, Action::Skip | Action::NameInUse));
    for (backup, plan) in &mut streams {
        check_message_size(&target.connection, backup, plan).await?;
        plan.report_doubts();
    }
    let is_alone = streams.len() == 1;
    let plans = streams.iter_mut().map(|(_, plan)| &mut **plan);
    let mut plans: Vec<&mut RestorePlan> = plans.filter(|plan| plan.sends_messages()).collect();
    let counted = plans.iter().map(|plan| &**plan);
    let counted = counted.filter(|plan| is_alone || plan.obstacles.is_empty());
    let mut surroundings = Surroundings {
        exceeded_limits: exceeded_limits(&counted.collect::<Vec<_>>(), &target.totals),
        notes: Vec::new(),
    };
    // Servers reject a stream with the same error whether the account's limit or their own is exceeded.
    if surroundings.exceeded_limits.is_empty() {
        (surroundings.exceeded_limits, surroundings.notes) =
            check_store_limits(target, &mut plans).await;
    }
    // A stream that does not fit at all has a better explanation already.
    for plan in plans.into_iter().filter(|plan| plan.obstacles.is_empty()) {
        if let Some(bytes) = plan.upload.shortage
            && surroundings.exceeded_limits.is_empty()
        {
            plan.obstacles.push(describe_shortage(plan, bytes));
        }
    }
    // In an account, the others are restored without such a stream, so its existing one survives.
    streams.retain(|(_, plan)| is_alone || plan.obstacles.is_empty());
    check_upstreams(target, &mut streams, span).await?;
    let all = streams.iter_mut();
    refuse_replaced_readers(&mut Vec::from_iter(
        all.map(|(backup, plan)| (&target.connection, *backup, &mut **plan)),
    ));
    streams.retain(|(_, plan)| is_alone || plan.obstacles.is_empty());
    let unknown = check_copies(target, &mut streams).await;
    surroundings.notes.extend(unknown);
    let plans = streams.iter().map(|(_, plan)| &**plan);
    let unchecked = describe_other_domains(target, plans);
    surroundings.notes.extend(unchecked);
    check_mqtt_state(target, streams.into_iter().map(|(_, plan)| plan)).await;
    Ok(surroundings)
}
