//! Waits until a work queue or an interest stream has removed the messages that the workload has completed.

use std::time::Duration;

use lifeboat_wait::{Probe, until};
use serde_json::{Map, Value};

use crate::environment::{DrillContext, leader_state};
use crate::history::{AccountFact, Event};
use crate::model::ConsumerRules;
use lifeboat_model::internal::RetentionPolicy;
use lifeboat_spec::internal::StreamSpec;

/// How long a replica may keep messages that all consumers have acknowledged. Servers remove those that they missed every
/// 120 to 150 seconds (`defaultCheckInterestStateT` in their `stream.go`).
pub(super) const CLEANUP_PATIENCE: Duration = Duration::from_secs(160);
/// How long a mirror or source may take to acknowledge the messages that it has copied.
const ACKNOWLEDGED_WITHIN: Duration = Duration::from_secs(10);

type Config = Map<String, Value>;

/// The last acknowledgements would otherwise reach only some replicas while the servers stop. If messages stay, the checkers
/// decide whether a consumer still needs them.
pub(super) async fn wait_until_consumed(context: &DrillContext<'_>, stream: &StreamSpec) {
    let keeps_everything = |(_, config): &(String, Config)| !ConsumerRules(config).is_filtered();
    if stream.retention.policy == RetentionPolicy::Interest
        && other_readers(context, stream).iter().any(keeps_everything)
    {
        return;
    }
    let is_clean = async || match find_leftover(context, stream).await {
        Ok(None) => Probe::Ready(()),
        Ok(Some(text)) | Err(text) => Probe::Pending(text),
    };
    let Err(timed_out) = until(ACKNOWLEDGED_WITHIN, &is_clean).await else {
        return;
    };
    context.note(format!("{} did not become empty: {timed_out}", stream.name));
    // Only replicated streams leave a removal to the periodic cleanup.
    if stream.replicas > 1
        && (!is_worth_waiting(context, stream) || until(CLEANUP_PATIENCE, &is_clean).await.is_ok())
    {
        return;
    }
    let fact = AccountFact::CleanupTimedOut {
        stream: stream.name.clone(),
    };
    context.record(Event::Account { fact });
}

/// Returns the consumers that exist and that the workload does not read, each with its configuration.
fn other_readers(context: &DrillContext<'_>, stream: &StreamSpec) -> Vec<(String, Config)> {
    let mut consumers = context.intent.lock().existing_consumers(stream);
    consumers.retain(|(name, _)| !stream.consumers.contains(name));
    consumers
}

/// Returns how many messages those consumers can need at most.
async fn count_backlogs(context: &DrillContext<'_>, stream: &StreamSpec) -> Result<u64, String> {
    let mut backlogs = 0_u64;
    for (name, _) in other_readers(context, stream) {
        let connection = context.connection_to(&stream.name).await;
        let connection = connection.map_err(|error| error.reason().to_owned())?;
        // Nothing shows what a lost consumer needs.
        let info = connection.consumer(&stream.name, &name).info().await;
        let backlog = info.map_or(u64::MAX, |info| {
            info.num_pending.saturating_add(info.num_ack_pending)
        });
        backlogs = backlogs.saturating_add(backlog);
    }
    Ok(backlogs)
}

/// Describes what the stream should have removed. A work queue keeps the messages that no worker selects.
async fn find_leftover(
    context: &DrillContext<'_>,
    stream: &StreamSpec,
) -> Result<Option<String>, String> {
    let messages = leader_state(context.cluster(), &stream.name)
        .await?
        .messages;
    if messages == 0 {
        return Ok(None);
    }
    if stream.retention.policy == RetentionPolicy::Interest {
        let unneeded = messages.saturating_sub(count_backlogs(context, stream).await?);
        return Ok((unneeded > 0).then(|| format!("{unneeded} messages")));
    }
    let connection = context.connection_to(&stream.name).await;
    let connection = connection.map_err(|error| error.reason().to_owned())?;
    let workers = stream
        .consumers
        .iter()
        .filter_map(|name| Some((name, context.intent.lock().consumer(&stream.name, name)?)));
    for (name, worker) in Vec::from_iter(workers.filter(|(_, worker)| !worker.is_deleted)) {
        let rules = ConsumerRules(&worker.requested);
        // A job whose delivery was lost returns only after the drill has ended.
        if rules.redelivers_late() {
            let position = connection.consumer(&stream.name, name).position().await;
            if position.is_ok_and(|(_, unacknowledged, _)| unacknowledged >= messages) {
                continue;
            }
        }
        let everything = (!rules.is_filtered()).then_some(">");
        for filter in Vec::from_iter(rules.filters().chain(everything)) {
            let job = connection.last_message(&stream.name, filter).await;
            if job
                .map_err(|error| error.to_string())?
                .map(|job| job.sequence)
                > worker.updated_at
            {
                return Ok(Some(format!("it has messages of {filter}")));
            }
        }
    }
    Ok(None)
}

/// Whether only a defect can keep messages in the stream.
fn is_worth_waiting(context: &DrillContext<'_>, stream: &StreamSpec) -> bool {
    let intent = context.intent.lock();
    let completes_all = |name: &String| {
        let fields = stream.consumer_fields(name);
        let rules = ConsumerRules(&fields);
        rules.can_return_jobs()
            && rules.gives_up_after().is_none()
            && rules.deliver_policy() == "all"
            && !context.stuck.contains(&stream.name, name)
            && intent
                .consumer(&stream.name, name)
                .is_none_or(|consumer| consumer.updated_at.is_none())
    };
    let mut upstreams = context
        .setup
        .streams
        .iter()
        .flat_map(|other| other.source.upstreams());
    intent.is_finished()
        && intent.is_original(&stream.name)
        && stream.consumers.iter().all(completes_all)
        && upstreams.all(|upstream| *upstream != stream.name)
}
