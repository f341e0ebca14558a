//! Compares the streams that a command has restored with the intended ones, before another restore can hide its mistakes.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use lifeboat_client::internal::{Connection, RequestError};
use lifeboat_wait::{Probe, until};

use super::account_read::consumer_state;
use crate::checker::{consumer_violations, stream_changes};
use crate::environment::DrillContext;
use crate::history::{ConsumerState, IntendedStream, OutsideOperation, Presence};
use lifeboat_spec::internal::StreamSpec;

/// How long a stream that is not as intended may delay each step. Its consumers can still be electing their leaders.
const STEP_DELAY: Duration = Duration::from_secs(2);

/// Records the restored streams that were not seen as intended yet.
pub(super) async fn read_recoveries(context: &DrillContext<'_>) {
    let open = context.outside.lock().uncompared.clone();
    if open.is_empty() || context.cluster().reachable().is_empty() {
        return;
    }
    let Ok(connections) = context.connections().await else {
        return;
    };
    let streams = context.setup.streams.iter();
    let streams = streams.filter(|one| open.contains(&one.name));
    join_all(streams.map(|one| read(context, &connections[one.details.account], one))).await;
}

/// The expectations of a scenario apply to its end, so the values before them are correct too.
fn intended_now(context: &DrillContext<'_>, spec: &StreamSpec) -> Option<IntendedStream> {
    let intent = context.intent.lock();
    let mut intended = intent.intended(spec)?;
    let now = |field: &String| {
        (
            field.clone(),
            intent.field(&spec.name, field).unwrap_or_default(),
        )
    };
    (intended.alternatives).extend(spec.expect.config.keys().map(now));
    (intended.consumers).retain(|one| one.presence == Presence::Present);
    Some(intended)
}

async fn read(context: &DrillContext<'_>, connection: &Connection, spec: &StreamSpec) {
    let Some(intended) = intended_now(context, spec) else {
        return;
    };
    let last = RefCell::new(None);
    let compared = until(STEP_DELAY, || async {
        match compare(connection, &intended).await {
            Ok((differences, consumers)) => {
                let is_intended = differences.is_empty();
                last.replace(Some(OutsideOperation::Recovered {
                    differences,
                    consumers,
                }));
                match is_intended {
                    true => Probe::Ready(()),
                    false => Probe::Pending(String::from("it is not as intended")),
                }
            }
            Err(error) => Probe::Pending(error.to_string()),
        }
    });
    if compared.await.is_ok() {
        context.outside.lock().uncompared.remove(&spec.name);
    }
    if let Some(operation) = last.take() {
        context.record_outside(&spec.name, operation);
    }
}

/// Returns how a stream differs from the intended one, and its consumers.
async fn compare(
    connection: &Connection,
    intended: &IntendedStream,
) -> Result<(Vec<String>, BTreeMap<String, ConsumerState>), RequestError> {
    let info = connection.stream_info(&intended.name).await?;
    let config = info.config.as_object().cloned().unwrap_or_default();
    let (mut differences, mut consumers) = (stream_changes(intended, &config), BTreeMap::new());
    for consumer in &intended.consumers {
        let name = &consumer.name;
        match consumer_state(connection, &intended.name, name).await {
            Ok(state) => {
                let all = consumer_violations(consumer, &state, &config).into_iter();
                differences.extend(all.map(|(_, text)| format!("consumer {name}: {text}")));
                consumers.insert(name.clone(), state);
            }
            Err(error) if error.is_consumer_not_found() => {
                differences.push(format!("it lacked consumer {name}"));
            }
            Err(error) => return Err(error),
        }
    }
    Ok((differences, consumers))
}
