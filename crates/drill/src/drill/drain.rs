//! Lets mirrors and consumers catch up after the last step.

use std::time::Duration;

use futures_util::future::join_all;
use lifeboat_wait::{Probe, until};

use super::absence::{is_consumer_absent, is_stream_absent};
use super::final_read::PATIENCE;
use crate::environment::{DrillContext, is_caught_up, is_on_no_server};
use crate::history::Event;
use crate::model::ConsumerRules;
use lifeboat_archive::model::ConsumerPosition;
use lifeboat_engine::jetstream::{Connection, RequestError};

/// The most time for mirrors to catch up. Servers ask an upstream less often the longer it is unavailable: after many minutes,
/// every 150 seconds.
pub(super) const MAX_MIRROR_PATIENCE: Duration = Duration::from_secs(180);
/// How often a consumer that makes progress gets that time again.
const MAX_ROUNDS: usize = 20;

/// Waits until consumers have received everything, and records their positions. The steps ran for `steps_took`, so no
/// outage was longer.
pub(super) async fn drain_consumers(context: &DrillContext<'_>, steps_took: Duration) {
    let mirror_patience = (PATIENCE + steps_took).min(MAX_MIRROR_PATIENCE);
    // The consumers of mirrors are still missing what the mirrors are missing.
    let streams = &context.setup.streams;
    let mirrors = streams.iter().filter(|one| !one.source.is_published());
    let catching_up = mirrors.map(async |stream| {
        if is_stream_absent(context, &stream.name).await {
            return;
        }
        let caught_up = until(mirror_patience, || is_caught_up(context, stream)).await;
        if let Err(timed_out) = caught_up {
            context.note(format!("{} did not catch up: {timed_out}", stream.name));
        }
    });
    join_all(catching_up).await;
    // In parallel, because a consumer without a leader takes the whole time.
    let consumers = streams.iter().flat_map(|stream| {
        let names = stream
            .consumers
            .iter()
            .filter(|name| context.intent.lock().has_consumer(&stream.name, name));
        names.map(move |name| (stream.name.as_str(), name.as_str()))
    });
    let draining = consumers.map(async |(stream, name)| {
        let drained = drain_consumer(context, stream, name).await;
        (stream, name, drained)
    });
    for (stream, name, drained) in join_all(draining).await {
        match drained {
            Ok(event) => context.record(event),
            Err(reason) => {
                context.stuck.add(stream, name);
                context.note(format!("{name} of {stream}: {reason}"));
            }
        }
    }
}

/// Waits for a consumer as long as it makes progress. Returns its position.
async fn drain_consumer(
    context: &DrillContext<'_>,
    stream: &str,
    name: &str,
) -> Result<Event, String> {
    let connection = context.connection_to(stream).await;
    let connection = connection.map_err(|error| error.reason().to_owned())?;
    let consumer = connection.consumer(stream, name);
    let intent = context.intent.lock().consumer(stream, name);
    let updated_at = intent.as_ref().and_then(|intent| intent.updated_at);
    let spec = context
        .stream(stream)
        .map_err(|error| error.reason().to_owned())?;
    let settings = intent
        .map(|intent| intent.requested)
        .filter(|fields| spec.has_settings(name) || *fields != spec.consumer_fields(name));
    let rules = settings.as_ref().map(ConsumerRules);
    let event = |position, undelivered, last_sequence| Event::ConsumerPosition {
        stream: stream.to_owned(),
        position,
        undelivered,
        last_sequence,
    };
    let mut last_floor = None;
    for _ in 0..MAX_ROUNDS {
        let drained = until(PATIENCE, || async {
            let ends = last_sequences(&connection, stream, rules).await;
            match (ends, consumer.position().await) {
                (Ok((last, last_due)), Ok((position, unacknowledged, undelivered))) => {
                    let last_due = if Some(last_due) > updated_at { last_due } else { 0 };
// A consumer that was just assigned reports for a moment that nothing is pending, so it also has
                    // to be at the end of the stream.
                    let floor = position.ack_floor.stream;
                    let reached = rules.map_or(floor, |_| position.delivered.stream);
                    let is_awaited = !rules.is_some_and(ConsumerRules::redelivers_late);
                    let has_floor = floor >= last_due || is_floor_final(&position, rules);
                    let is_acked = (unacknowledged == 0 && has_floor) || !is_awaited;
                    if undelivered == 0 && is_acked && reached >= last_due {
                        return Probe::Ready(Some((position, last)));
                    }
                    Probe::Pending(format!(
                        "{undelivered} undelivered, {unacknowledged} unacknowledged, ack floor {floor} of {last}"
                    ))
                }
                (Err(error), _)
                    if error.is_stream_not_found() && is_stream_absent(context, stream).await =>
                {
                    Probe::Ready(None)
                }
                (_, Err(error))
                    if error.is_consumer_not_found()
                        && is_consumer_absent(context, &connection, stream, name).await =>
                {
                    Probe::Ready(None)
                }
                (Err(error), _) | (_, Err(error)) => Probe::Pending(error.to_string()),
            }
        })
        .await;
        let timed_out = match drained {
            Ok(Some((position, last))) => return Ok(event(position, 0, Some(last))),
            Ok(None) => return Err(String::from("it does not exist")),
            Err(timed_out) => timed_out,
        };
        let response = consumer.position().await;
        // A consumer that does not respond twice in a row makes no progress either.
        let floor = response
            .as_ref()
            .ok()
            .map(|(position, ..)| position.ack_floor);
        let is_gone = floor.is_none() && is_on_no_server(context.cluster(), stream).await;
        if last_floor.replace(floor) == Some(floor) || is_gone {
            let (position, _, undelivered) =
                response.map_err(|error| format!("its position is unknown: {error}"))?;
            context.stuck.add(stream, name);
            context.note(format!("{name} of {stream} did not finish: {timed_out}"));
            return Ok(event(position, undelivered, None));
        }
    }
    Err(String::from(
        "it was still receiving messages when the drill ended",
    ))
}

/// Whether the ack floor need not rise. A replicated consumer reports a delivery before it counts it as pending.
fn is_floor_final(position: &ConsumerPosition, rules: Option<ConsumerRules<'_>>) -> bool {
    position.ack_floor.consumer >= position.delivered.consumer
        || rules.is_some_and(|rules| rules.gives_up_after().is_some())
}

/// Returns the last sequence of a stream, and the last one that a consumer with these settings has to deliver.
async fn last_sequences(
    connection: &Connection,
    stream: &str,
    rules: Option<ConsumerRules<'_>>,
) -> Result<(u64, u64), RequestError> {
    let last = connection.stream_info(stream).await?.state.last_seq;
    let Some(rules) = rules else {
        return Ok((last, last));
    };
    let all = (!rules.is_filtered()).then_some(">");
    let mut last_due = 0;
    for filter in rules.filters().chain(all).collect::<Vec<_>>() {
        let message = connection.last_message(stream, filter).await?;
        let message = message.filter(|message| !rules.skips_time(message.time_ns));
        last_due = last_due.max(message.map_or(0, |message| message.sequence));
    }
    Ok((last, last_due))
}
