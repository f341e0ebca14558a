//! Waits until the applications work after the last step.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use lifeboat_wait::{Probe, until};

use super::final_read::patience;
use crate::checker::{Activity, SilentConsumer};
use crate::environment::{App, DrillContext};
use crate::history::{AppConsumer, AppEvent, Backlog, ConsumerRules, Event, ServiceFact};

/// A consumer without a backlog gets this time to have one, because publishers may just be resuming.
const QUIET: Duration = Duration::from_secs(2);

/// An application that works gets this time to publish to each of its other streams.
const RESUMES_WITHIN: Duration = Duration::from_secs(5);

/// The consumers whose state is requested at once.
const PARALLEL_REQUESTS: usize = 16;

/// Gives the applications time to show that they work, and then stops them.
pub(super) async fn finish_apps(context: &DrillContext<'_>) {
    finish_service(context).await;
    // After a failed step, the cluster may be in no state to serve them.
    if !context.apps.all().is_empty() && context.intent.lock().is_finished() {
        let listener = &context.recorder.listener;
        listener.stage("waiting until the applications work");
        join_all(context.apps.all().iter().map(|app| await_app(context, app))).await;
    }
    context.apps.end().await;
}

/// Ends the faults of the applications, and lets their workers finish.
async fn finish_service(context: &DrillContext<'_>) {
    let mut outcome = context.end_fault().await;
    if !context.apps.all().is_empty() {
        context.record_service(ServiceFact::StepsEnded);
    }
    let has_failed = context.intent.lock().has_failed_step();
    if outcome.is_ok() && !has_failed && context.intent.lock().is_finished() {
        outcome = context.finish_work().await;
    }
    context.end_client_faults();
    context.record_ids();
    if let Err(error) = outcome {
        context.record(Event::DrillAborted {
            reason: error.reason().to_owned(),
        });
    }
}

async fn await_app(context: &DrillContext<'_>, app: &App) {
    app.record(AppEvent::Awaited);
    let (started, backlogs) = (Instant::now(), RefCell::new(BTreeMap::new()));
    // The checker decides from the events.
    let within = if context.has_service_failed() {
        Duration::ZERO
    } else {
        app.spec.within
    };
    let _works = until(within, || async {
        if !app.is_running() {
            return Probe::Ready(());
        }
        let silent = app.activity(Activity::silent_consumers);
        let states = join_all(silent.iter().map(|one| backlog(context, one))).await;
        let mut is_served = match silent.is_empty() {
            true => !app.activity(Activity::lacks_delivery),
            false => started.elapsed() >= QUIET,
        };
        for (consumer, state) in silent.into_iter().zip(states) {
            is_served &= state == Backlog::Messages(0)
                || (state == Backlog::Missing && consumer.has_successor);
            backlogs.borrow_mut().insert(consumer.name, state);
        }
        is_served &= started.elapsed() >= RESUMES_WITHIN
            || app.activity(Activity::silent_streams).is_empty();
        match is_served && app.activity(|all| !all.owes_connection() && !all.owes_publish()) {
            true => Probe::Ready(()),
            false => Probe::Pending(String::new()),
        }
    })
    .await;
    let mut backlogs = backlogs.into_inner();
    for consumer in app.activity(Activity::silent_consumers) {
        let state = backlogs.remove(&consumer.name);
        let state = state.unwrap_or_else(|| Backlog::Unknown(String::from("no response")));
        app.record(AppEvent::Backlog(consumer.name, state));
    }
    let consumers = futures_util::stream::iter(app.activity(Activity::durable_consumers));
    let record = |consumer| record_ack_floor(context, app, consumer);
    consumers
        .for_each_concurrent(PARALLEL_REQUESTS, record)
        .await;
}

/// Records the settings of a consumer, and up to which sequence it is done.
async fn record_ack_floor(context: &DrillContext<'_>, app: &App, name: AppConsumer) {
    let found = until(patience(context), || async {
        let Ok(connection) = context.connection().await else {
            return Probe::Pending(String::from("no connection"));
        };
        match connection.consumer(&name.stream, &name.name).info().await {
            Ok(info) => Probe::Ready(Some(info)),
            Err(error) if error.is_consumer_not_found() || error.is_stream_not_found() => {
                Probe::Ready(None)
            }
            Err(error) => Probe::Pending(error.to_string()),
        }
    });
    match found.await {
        Ok(Some(info)) => {
            let rules = ConsumerRules::with_config(info.config, false);
            let floor =
                AppEvent::AckFloor(name.clone(), rules.filters.clone(), info.ack_floor.stream);
            app.record(AppEvent::ConsumerFound(name, rules));
            app.record(floor);
        }
        Ok(None) => app.record(AppEvent::Backlog(name, Backlog::Missing)),
        Err(timed_out) => {
            let reason = format!(
                "the position of {} of {} is unknown: {timed_out}",
                name.name, name.stream
            );
            app.record(AppEvent::Unrecorded { reason });
        }
    }
}

async fn backlog(context: &DrillContext<'_>, silent: &SilentConsumer) -> Backlog {
    let connection = match context.connection().await {
        Ok(connection) => connection,
        Err(error) => return Backlog::Unknown(error.reason().to_owned()),
    };
    let consumer = connection.consumer(&silent.name.stream, &silent.name.name);
    match consumer.info().await {
        // The stream is read later, so it can only have grown.
        Ok(info) if info.num_pending == 0 && !(silent.owes_acks && info.num_ack_pending > 0) => {
            match connection.stream_info(&silent.name.stream).await {
                Ok(stream) if info.delivered.stream > stream.state.last_seq => {
                    Backlog::Ahead(info.delivered.stream - stream.state.last_seq)
                }
                Ok(_) => Backlog::Messages(0),
                Err(error) => Backlog::Unknown(error.to_string()),
            }
        }
        Ok(info) if silent.owes_acks => {
            Backlog::Messages(info.num_pending.saturating_add(info.num_ack_pending))
        }
        Ok(info) => Backlog::Messages(info.num_pending),
        Err(error) if error.is_consumer_not_found() || error.is_stream_not_found() => {
            Backlog::Missing
        }
        Err(error) => Backlog::Unknown(error.to_string()),
    }
}
