//! Lets mirrors and consumers catch up after the last step.

use std::time::Duration;

use futures_util::future::join_all;
use lifeboat_wait::{Probe, until};
use tokio::time::{Instant, timeout_at};

use super::absence::{is_consumer_absent, is_stream_absent};
use super::final_read::{PATIENCE, PATIENCE_AFTER_FAILURE};
use crate::environment::{ANSWER_WITHIN, DrillContext, is_caught_up, is_on_no_server};
use crate::history::{AccountFact, Event};
use crate::model::ConsumerRules;
use lifeboat_client::internal::{Connection, RequestError};
use lifeboat_model::internal::ConsumerPosition;

/// The most time for mirrors to catch up. Servers ask an upstream less often the longer it is unavailable: after many minutes,
/// every 150 seconds.
pub(super) const MAX_MIRROR_PATIENCE: Duration = Duration::from_secs(180);
/// How often a consumer that makes progress gets that time again.
const MAX_ROUNDS: usize = 20;

/// Waits until consumers have received everything, and records their positions. The steps ran for `steps_took`, so no
/// outage was longer.
pub(super) async fn drain_consumers(context: &DrillContext<'_>, steps_took: Duration) {
    let mirror_patience = (PATIENCE + steps_took).min(MAX_MIRROR_PATIENCE);
    let has_failed = context.intent.lock().has_failed_step();
    let deadline = || has_failed.then(|| Instant::now() + PATIENCE_AFTER_FAILURE);
    // The consumers of mirrors are still missing what the mirrors are missing.
    let streams = &context.setup.streams;
    let mirrors = streams.iter().filter(|one| !one.source.is_published());
    let catching_up = mirrors.map(async |stream| {
        if is_stream_absent(context, &stream.name).await {
            return;
        }
        let caught_up = until(mirror_patience, || is_caught_up(context, stream));
        match finish_by(deadline(), caught_up).await {
            Some(Ok(())) => {}
            Some(Err(timed_out)) => {
                context.note(format!("{} did not catch up: {timed_out}", stream.name))
            }
            None => record_not_awaited(context, &stream.name, None),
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
        let drained = finish_by(deadline(), drain_consumer(context, stream, name)).await;
        (stream, name, drained)
    });
    for (stream, name, drained) in join_all(draining).await {
        match drained {
            None => record_not_awaited(context, stream, Some(name)),
            Some(Ok(event)) => context.record(event),
            Some(Err(reason)) => {
                context.stuck.add(stream, name);
                context.note(format!("{name} of {stream}: {reason}"));
            }
        }
    }
}

/// Returns nothing if there is a deadline, and it passes.
async fn finish_by<T>(deadline: Option<Instant>, work: impl Future<Output = T>) -> Option<T> {
    match deadline {
        Some(deadline) => timeout_at(deadline, work).await.ok(),
        None => Some(work.await),
    }
}

fn record_not_awaited(context: &DrillContext<'_>, stream: &str, consumer: Option<&str>) {
    let fact = AccountFact::NotAwaited {
        stream: stream.to_owned(),
        consumer: consumer.map(str::to_owned),
    };
    context.record(Event::Account { fact });
}

/// Waits for a consumer as long as it makes progress. Returns its position.
async fn drain_consumer(
    context: &DrillContext<'_>,
    stream: &str,
    name: &str,
) -> Result<Event, String> {
    let connection = context.connection_to(stream).await;
    let connection = connection.map_err(|error| error.reason().to_owned())?;
    let intent = context.intent.lock().consumer(stream, name);
    let updated_at = intent.as_ref().and_then(|intent| intent.updated_at);
    let spec = context
        .stream(stream)
        .map_err(|error| error.reason().to_owned())?;
    let settings = intent
        .map(|intent| intent.requested)
        .filter(|fields| spec.has_settings(name) || *fields != spec.consumer_fields(name));
    let rules = settings.as_ref().map(ConsumerRules);
    let drain = Drain {
        context,
        connection,
        stream,
        name,
        rules,
        updated_at,
    };
    let mut last_floor = None;
    for _ in 0..MAX_ROUNDS {
        let timed_out = match until(drain.patience(), || drain.probe()).await {
            Ok(position) => return position.ok_or_else(|| String::from("it does not exist")),
            Err(timed_out) => timed_out,
        };
        let response = drain.connection.consumer(stream, name).position().await;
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
            return Ok(Event::ConsumerPosition {
                stream: stream.to_owned(),
                position,
                undelivered,
                last_sequence: None,
            });
        }
    }
    Err(String::from(
        "it was still receiving messages when the drill ended",
    ))
}

/// A consumer that has to catch up.
struct Drain<'c, 'a> {
    context: &'c DrillContext<'a>,
    connection: Connection,
    stream: &'c str,
    name: &'c str,
    /// Not set for a consumer that is only a name.
    rules: Option<ConsumerRules<'c>>,
    /// It can have passed the messages up to this sequence with other filters.
    updated_at: Option<u64>,
}

impl Drain<'_, '_> {
    /// How long it may make no progress. A single server has no elections, so only two redeliveries in a row can delay it.
    fn patience(&self) -> Duration {
        let is_single = self.context.cluster().nodes().len() == 1;
        let redelivery = self
            .rules
            .filter(|_| is_single)
            .and_then(|rules| rules.redelivery_delays().max());
        redelivery.map_or(PATIENCE, |delay| {
            (delay * 2 + ANSWER_WITHIN * 2).min(PATIENCE)
        })
    }

    /// Is ready with the final position, or with nothing if the consumer does not exist.
    async fn probe(&self) -> Probe<Option<Event>> {
        let Self {
            context,
            connection,
            stream,
            name,
            ..
        } = self;
        let ends = last_sequences(connection, stream, self.rules).await;
        match (ends, connection.consumer(stream, name).position().await) {
            (Ok((last, last_due)), Ok((position, unacknowledged, undelivered))) => {
                if undelivered == 0 && self.has_reached(&position, unacknowledged, last_due) {
                    return Probe::Ready(Some(Event::ConsumerPosition {
                        stream: (*stream).to_owned(),
                        position,
                        undelivered,
                        last_sequence: Some(last),
                    }));
                }
                let floor = position.ack_floor.stream;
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
                    && is_consumer_absent(context, connection, stream, name).await =>
            {
                Probe::Ready(None)
            }
            (Err(error), _) | (_, Err(error)) => Probe::Pending(error.to_string()),
        }
    }

    /// A consumer that was just assigned reports for a moment that nothing is pending, so it also has to be at its last message.
    fn has_reached(&self, position: &ConsumerPosition, unacknowledged: u64, last_due: u64) -> bool {
        let last_due = if Some(last_due) > self.updated_at {
            last_due
        } else {
            0
        };
        let floor = position.ack_floor.stream;
        let reached = self.rules.map_or(floor, |_| position.delivered.stream);
        let is_awaited = !self.rules.is_some_and(ConsumerRules::redelivers_late);
        let has_floor = floor >= last_due || is_floor_final(position, self.rules);
        reached >= last_due && ((unacknowledged == 0 && has_floor) || !is_awaited)
    }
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
