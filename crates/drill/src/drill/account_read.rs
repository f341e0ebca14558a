//! Reads the streams and consumers of the account after the last step, as a client finds them.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::{join, join_all};
use futures_util::stream::iter;
use lifeboat_wait::{Probe, until};
use serde_json::{Map, Value};
use tokio::time::{Instant, timeout_at};

use super::absence::{is_consumer_absent, is_stream_absent, response_limit};
use super::final_read::{PATIENCE, SettledStream};
use crate::checker::{Activity, consumer_violations, stream_changes};
use crate::environment::{DrillContext, leader_state};
use crate::history::{
    AccountFact, ConsumerState, Event, IntendedConsumer, IntendedStream, Lookup, Presence,
};
use crate::model::ConsumerRules;
use lifeboat_client::internal::{Connection, RequestError};
use lifeboat_engine::internal::backup::PLACEMENT_PROBE_PREFIX;

/// The time for a stream without a leader, for which the drill has waited already.
const WITHOUT_LEADER: Duration = Duration::from_secs(1);
/// The time for a consumer that did not catch up, for which the drill has waited already.
const WHEN_STUCK: Duration = Duration::from_secs(5);
const STREAMS_AT_ONCE: usize = 8;

/// A stream that is as intended.
pub(super) struct CorrectStream<'a> {
    pub(super) settled: &'a SettledStream,
    pub(super) intended: IntendedStream,
    /// Its consumers that are as intended and have caught up, each with its state.
    pub(super) consumers: Vec<(IntendedConsumer, ConsumerState)>,
}

/// Records the intended account and, if all steps succeeded, the actual one. Returns the streams that are as intended.
pub(super) async fn read_account<'a>(
    context: &DrillContext<'_>,
    streams: &'a [SettledStream],
) -> Vec<CorrectStream<'a>> {
    let intended = streams.iter();
    let intended =
        intended.filter_map(|one| Some((one, context.intent.lock().intended(&one.spec)?)));
    let intended: Vec<_> = intended.collect();
    for (_, stream) in &intended {
        record(context, AccountFact::Intended(stream.clone()));
    }
    if (intended.is_empty() && !context.setup.streams.is_empty())
        || !context.intent.lock().is_finished()
    {
        return Vec::new();
    }
    let connections = match context.connections().await {
        Ok(connections) => connections,
        Err(error) => {
            for (_, stream) in intended {
                let (stream, reason) = (stream.name, error.reason().to_owned());
                let found = Lookup::Unknown { reason };
                record(context, AccountFact::Stream { stream, found });
            }
            return Vec::new();
        }
    };
    let reader = |(account, connection)| Reader {
        context,
        account,
        connection,
    };
    let readers: Vec<_> = connections.into_iter().enumerate().map(reader).collect();
    let reads = intended.into_iter().map(|(settled, intended)| {
        readers[settled.spec.details.account].read_stream(settled, intended)
    });
    let lists = readers.iter().map(Reader::list_undeclared);
    let (correct, undeclared) = join(join_all(reads), join_all(lists)).await;
    let streams = undeclared.concat();
    if !streams.is_empty() {
        record(context, AccountFact::Undeclared { streams });
    }
    correct.into_iter().flatten().collect()
}

pub(super) fn record(context: &DrillContext<'_>, fact: AccountFact) {
    context.record(Event::Account { fact });
}

pub(super) async fn consumer_state(
    connection: &Connection,
    stream: &str,
    name: &str,
) -> Result<ConsumerState, RequestError> {
    // Other clients can add messages between the requests, and messages can expire.
    let before = connection.stream_info(stream).await?.state;
    let info = connection.consumer(stream, name).info().await?;
    let after = connection.stream_info(stream).await?.state;
    let mut state = ConsumerState::default();
    state.config = info.config;
    (state.delivered, state.deliveries) = (info.delivered.stream, Some(info.delivered.consumer));
    state.backlog = info.num_pending.saturating_add(info.num_ack_pending);
    state.messages = before.messages.min(after.messages);
    (state.first_sequence, state.last_sequence) = (after.first_seq, after.last_seq);
    Ok(state)
}

struct Reader<'c, 'a> {
    context: &'c DrillContext<'a>,
    account: usize,
    connection: Connection,
}

impl Reader<'_, '_> {
    async fn read_stream<'s>(
        &self,
        settled: &'s SettledStream,
        intended: IntendedStream,
    ) -> Option<CorrectStream<'s>> {
        let name = &intended.name;
        let has_leader = settled.is_settled
            || intended.has_quorum && leader_state(self.context.cluster(), name).await.is_ok();
        let within = if has_leader { PATIENCE } else { WITHOUT_LEADER };
        let found = if settled.is_missing {
            Lookup::Missing
        } else {
            self.stream_config(&intended, within).await
        };
        let fact = AccountFact::Stream {
            stream: name.clone(),
            found: found.clone(),
        };
        record(self.context, fact);
        let Lookup::Exists(config) = found else {
            return None;
        };
        if intended.presence == Presence::Deleted {
            return None;
        }
        let consumers = intended.consumers.iter().map(|consumer| {
            let is_stuck = self.context.stuck.contains(name, &consumer.name);
            let within = if is_stuck { WHEN_STUCK } else { within };
            self.read_consumer(name, &config, consumer, within)
        });
        let consumers = join_all(consumers).await.into_iter().flatten().collect();
        let is_correct = stream_changes(&intended, &config).is_empty();
        is_correct.then_some(CorrectStream {
            settled,
            intended,
            consumers,
        })
    }

    async fn stream_config(
        &self,
        intended: &IntendedStream,
        within: Duration,
    ) -> Lookup<Map<String, Value>> {
        let name = &intended.name;
        let is_clustered = self.context.cluster().nodes().len() > 1;
        let may_lag = is_clustered && self.context.intent.lock().was_changed(name);
        let last = RefCell::new(None);
        let found = until(within, || async {
            let config = match self.connection.stream_info(name).await {
                Ok(info) => info.config.as_object().cloned().unwrap_or_default(),
                Err(error)
                    if error.is_stream_not_found()
                        && is_stream_absent(self.context, name).await =>
                {
                    return Probe::Ready(Lookup::Missing);
                }
                Err(error) => return Probe::Pending(error.to_string()),
            };
            if may_lag && !stream_changes(intended, &config).is_empty() {
                last.replace(Some(Lookup::Exists(config)));
                return Probe::Pending(String::from("it has another configuration"));
            }
            Probe::Ready(Lookup::Exists(config))
        });
        found.await.unwrap_or_else(|timed_out| {
            let reason = timed_out.to_string();
            last.take().unwrap_or(Lookup::Unknown { reason })
        })
    }

    /// Records a consumer. Returns it if it should deliver a probe message.
    async fn read_consumer(
        &self,
        stream: &str,
        stream_config: &Map<String, Value>,
        intended: &IntendedConsumer,
        within: Duration,
    ) -> Option<(IntendedConsumer, ConsumerState)> {
        let (context, name) = (self.context, &intended.name);
        let last = RefCell::new(None);
        let found = until(within, || async {
            match consumer_state(&self.connection, stream, name).await {
                Ok(state) => Probe::Ready(Lookup::Exists(state)),
                Err(error) if error.is_consumer_not_found() => {
                    last.replace(Some(Lookup::Missing));
                    if is_consumer_absent(context, &self.connection, stream, name).await {
                        return Probe::Ready(Lookup::Missing);
                    }
                    Probe::Pending(error.to_string())
                }
                Err(error) => {
                    last.replace(None);
                    Probe::Pending(error.to_string())
                }
            }
        });
        let found = found.await.unwrap_or_else(|timed_out| {
            let reason = timed_out.to_string();
            last.take().unwrap_or(Lookup::Unknown { reason })
        });
        let fact = AccountFact::Consumer {
            stream: stream.to_owned(),
            consumer: name.clone(),
            found: found.clone(),
        };
        record(context, fact);
        let Lookup::Exists(state) = found else {
            return None;
        };
        let is_correct = intended.presence == Presence::Present
            && consumer_violations(intended, &state, stream_config).is_empty()
            && state.delivered
                <= (state.last_sequence).max(ConsumerRules(&state.config).skipped_sequences())
            && (state.backlog == 0 || !context.stuck.contains(stream, name));
        is_correct.then(|| (intended.clone(), state))
    }

    /// Returns the streams that the scenario does not declare in this account, and records those that have vanished.
    async fn list_undeclared(&self) -> Vec<String> {
        let names = until(response_limit(self.context), || async {
            let names = self.connection.stream_names().await;
            names.map_or_else(|error| Probe::Pending(error.to_string()), Probe::Ready)
        });
        let Ok(mut streams) = names.await else {
            record(self.context, AccountFact::Unlisted { stream: None });
            return Vec::new();
        };
        let followed = self.context.followed_streams();
        let own = (followed.iter())
            .filter(|name| streams.contains(name) && self.context.account_of(name) == self.account);
        let own: Vec<_> = own.cloned().collect();
        let deadline = Instant::now() + PATIENCE;
        let consumers = iter(own).for_each_concurrent(STREAMS_AT_ONCE, |name| async move {
            let listed = timeout_at(deadline, self.list_consumers(name.clone())).await;
            if !matches!(listed, Ok(Ok(()))) {
                record(self.context, AccountFact::Unlisted { stream: Some(name) });
            }
        });
        consumers.await;
        let declared = self.context.setup.streams.iter();
        let declared = declared.filter(|stream| stream.details.account == self.account);
        let declared: BTreeSet<_> = declared.map(|stream| &stream.name).collect();
        let expected = (self.context.outside.lock().announced).expected_in(self.account);
        for name in expected {
            let is_known =
                streams.contains(&name) || declared.contains(&name) || followed.contains(&name);
            if !is_known && !name.starts_with(PLACEMENT_PROBE_PREFIX) {
                let stream = self.label(&name);
                record(self.context, AccountFact::UndeclaredGone { stream });
            }
        }
        streams.retain(|name| !declared.contains(name));
        streams.sort();
        streams.iter().map(|name| self.label(name)).collect()
    }

    /// Returns the name of a stream, after that of its account if there are several.
    fn label(&self, stream: &str) -> String {
        let cluster = self.context.cluster_spec();
        match cluster.other_accounts.is_empty() {
            true => stream.to_owned(),
            false => format!("{}/{stream}", cluster.account_of(self.account)),
        }
    }

    /// Records the durable consumers of a stream that nothing in the drill uses. One that does not respond may be durable.
    async fn list_consumers(&self, stream: String) -> Result<(), RequestError> {
        let context = self.context;
        let spec = context.setup.streams.iter().find(|one| one.name == stream);
        let intended = spec.and_then(|spec| context.intent.lock().intended(spec));
        let intended = intended.into_iter().flat_map(|one| one.consumers);
        let of_apps = (context.apps.all().into_iter())
            .flat_map(|app| app.activity(Activity::durable_consumers));
        let of_apps = of_apps
            .filter(|one| one.stream == stream)
            .map(|one| one.name);
        let known: BTreeSet<_> = intended.map(|one| one.name).chain(of_apps).collect();
        let names = self.connection.consumer_names(&stream).await?;
        let mut consumers = Vec::new();
        for name in names.into_iter().filter(|name| !known.contains(name)) {
            let is_durable = match self.connection.consumer(&stream, &name).info().await {
                // Servers create consumers for mirrors and sources.
                Ok(info) => {
                    info.is_durable()
                        && ConsumerRules(&info.config).ack_policy() != "flow_control"
                        && !info.config.contains_key("sourcing")
                }
                Err(error) => !error.is_consumer_not_found(),
            };
            consumers.extend(is_durable.then_some(name));
        }
        if !consumers.is_empty() {
            record(
                context,
                AccountFact::UndeclaredConsumers { stream, consumers },
            );
        }
        Ok(())
    }
}
