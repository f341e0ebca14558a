//! Creates, reads and lists consumers.

use std::collections::{BTreeMap, BTreeSet};

use std::time::Duration;

use lifeboat_model::internal::{
    SequencePair, filter_subjects, inactive_threshold, is_durable, is_short_lived, time_text,
};
use lifeboat_wait::pause_for;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::stream::{ClusterInfo, ConfigResponse};
use crate::error::Result;
use crate::transport::connection::Connection;
use crate::transport::memory::KnownConsumer;

/// The pauses with which a consumer is woken. The second is for a slow link, over which the first arrives after its end.
const LAST_PAUSES_NS: [i64; 2] = [100_000_000, 3_000_000_000];

/// The configuration and state of a consumer, as reported by its leader.
#[derive(Debug, Clone, Default, Deserialize, serde::Serialize)]
#[serde(default)]
pub struct ConsumerInfo {
    /// The name of the consumer.
    pub name: String,
    /// When the consumer was created, in RFC 3339.
    pub created: Option<String>,
    /// The configuration, as sent by the server.
    pub config: Map<String, Value>,
    /// The last delivered message.
    pub delivered: SequencePair,
    /// The acknowledgement floor: all messages up to this one are acknowledged.
    pub ack_floor: SequencePair,
    /// Number of delivered messages without an acknowledgement. Servers do not report their sequences.
    pub num_ack_pending: u64,
    /// Number of messages that have not been delivered yet.
    pub num_pending: u64,
    /// The Raft group of the consumer.
    pub cluster: Option<ClusterInfo>,
}

/// Whether only a client deletes a consumer. Servers create and delete those of mirrors and sources.
pub fn is_lasting(config: &Map<String, Value>) -> bool {
    is_durable(config)
        && inactive_threshold(config).is_none()
        && config.get("sourcing") != Some(&Value::Bool(true))
}

/// Whether a consumer receives every message of its stream.
pub fn receives_all(config: &Map<String, Value>) -> bool {
    filter_subjects(config).all(|filter| filter == ">")
        && (config.get("deliver_policy")).is_none_or(|policy| policy == "all")
}

/// Whether a consumer with this number of deliveries keeps all messages of an interest stream, because no client uses it.
pub fn is_unused_holder(config: &Map<String, Value>, deliveries: u64) -> bool {
    deliveries == 0 && is_lasting(config) && receives_all(config)
}

/// Whether a server has created a consumer for a source, and sets its deliver subject whenever that connects.
pub fn serves_source(config: &Map<String, Value>) -> bool {
    config.get("sourcing") == Some(&Value::Bool(true))
        && config
            .get("metadata")
            .is_some_and(|metadata| metadata["_nats.src.stream"].is_string())
}

/// Returns the stream for which a server has created a consumer, and the account of that.
pub fn reader_of(config: &Map<String, Value>) -> Option<(&str, Option<&str>)> {
    let metadata = config.get("metadata")?;
    ["src", "mirror"].into_iter().find_map(|kind| {
        let field = |name| metadata[format!("_nats.{kind}.{name}")].as_str();
        Some((field("stream")?, field("acc")))
    })
}

impl ConsumerInfo {
    /// Whether the consumer is durable, so that servers keep it while no client uses it.
    pub fn is_durable(&self) -> bool {
        is_durable(&self.config)
    }

    /// Returns the leader's server name, if there is a leader.
    pub fn leader(&self) -> Option<&str> {
        self.cluster.as_ref()?.leader()
    }

    /// Whether its counts are current, because it has a leader or needs none.
    pub fn is_led(&self) -> bool {
        self.cluster.is_none() || self.leader().is_some()
    }
}

/// The consumers of a stream.
#[derive(Debug, Clone, Default)]
pub struct ConsumerList {
    /// The consumers whose leader responded.
    pub infos: Vec<ConsumerInfo>,
    /// The names of the consumers that did not respond.
    pub unresponsive: Vec<String>,
}

impl ConsumerList {
    /// Returns when each consumer was created that only a client deletes.
    pub fn creation_times(&self) -> BTreeMap<String, String> {
        let lasting = self.infos.iter().filter(|info| is_lasting(&info.config));
        lasting
            .filter_map(|info| Some((info.name.clone(), info.created.clone()?)))
            .collect()
    }
}

/// How far a push consumer is, and whether it has a subscriber.
#[derive(Debug, Deserialize)]
pub struct Subscription {
    pub ack_floor: SequencePair,
    #[serde(default)]
    pub push_bound: bool,
}

impl Connection {
    /// Creates a durable pull consumer, or updates an existing one.
    ///
    /// # Errors
    /// [`crate::RequestError::Rejected`] with the server's reason.
    pub async fn create_consumer(&self, stream: &str, config: &Value) -> Result<()> {
        let name = config["durable_name"].as_str().unwrap_or_default();
        let body = json!({ "stream_name": stream, "config": config });
        let call = format!("CONSUMER.DURABLE.CREATE.{stream}.{name}");
        self.command(&call, &body).await
    }

    /// Creates or updates a durable consumer. Returns the resulting configuration.
    ///
    /// # Errors
    /// [`crate::RequestError::Rejected`] with the server's reason.
    pub async fn put_consumer(
        &self,
        stream: &str,
        name: &str,
        config: &Map<String, Value>,
        is_new: bool,
    ) -> Result<Map<String, Value>> {
        // Without an action, the server creates or updates, even if the consumer was deleted or created since
        // (2.10).
        let action = if is_new { "create" } else { "update" };
        let body = json!({ "stream_name": stream, "config": config, "action": action });
        let call = format!("CONSUMER.DURABLE.CREATE.{stream}.{name}");
        let response: ConfigResponse = self.call(&call, &body).await?;
        Ok(response.config)
    }

    pub async fn subscription_of(&self, stream: &str, name: &str) -> Result<Subscription> {
        let call = format!("CONSUMER.INFO.{stream}.{name}");
        self.read(&call, &json!({})).await
    }

    /// Lets a consumer continue at a sequence. That needs nats-server 2.14.
    pub async fn move_consumer(&self, stream: &str, name: &str, next: u64) -> Result<()> {
        let call = format!("CONSUMER.RESET.{stream}.{name}");
        self.command(&call, &json!({ "seq": next })).await
    }

    /// Ends the pause of a consumer, which lasts until `end_ns` by the clock of its server.
    ///
    /// A server that just removes a pause leaves a push consumer asleep until the next publish (measured on 2.15.1). A pause
    /// that runs out wakes it.
    pub async fn resume_consumer(&self, stream: &str, name: &str, end_ns: i64) -> Result<()> {
        let call = format!("CONSUMER.PAUSE.{stream}.{name}");
        let mut end_ns = end_ns;
        let mut remaining_ns = self.pause_until(&call, end_ns).await?;
        for wait_ns in LAST_PAUSES_NS {
            end_ns = end_ns - remaining_ns + wait_ns;
            remaining_ns = self.pause_until(&call, end_ns).await?;
            if remaining_ns > 0 {
                pause_for(Duration::from_nanos(
                    (remaining_ns + wait_ns).unsigned_abs(),
                ))
                .await;
                break;
            }
        }
        self.command(&call, &json!({})).await
    }

    /// Returns the nanoseconds that remain of the pause.
    async fn pause_until(&self, call: &str, end_ns: i64) -> Result<i64> {
        #[derive(Deserialize)]
        struct Pause {
            #[serde(default)]
            pause_remaining: i64,
        }
        let pause: Pause = self
            .call(call, &json!({ "pause_until": time_text(Some(end_ns)) }))
            .await?;
        Ok(pause.pause_remaining.clamp(0, end_ns))
    }

    pub async fn remove_consumer(&self, stream: &str, name: &str) -> Result<()> {
        let call = format!("CONSUMER.DELETE.{stream}.{name}");
        self.command(&call, &json!({})).await
    }

    /// Returns the configuration of a consumer, or `None` if the consumer does not exist.
    ///
    /// # Errors
    /// [`crate::RequestError::is_stream_not_found`] is true if the stream does not exist.
    pub async fn consumer_config(
        &self,
        stream: &str,
        name: &str,
    ) -> Result<Option<Map<String, Value>>> {
        let call = format!("CONSUMER.INFO.{stream}.{name}");
        match self.read::<ConfigResponse>(&call, &json!({})).await {
            Ok(response) => Ok(Some(response.config)),
            Err(error) if error.is_consumer_not_found() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Lists the consumers of a stream. This takes four seconds if a leader does not respond.
    ///
    /// # Errors
    /// [`crate::RequestError::is_stream_not_found`] is true if the stream does not exist.
    pub async fn list_consumers(&self, stream: &str) -> Result<ConsumerList> {
        if self.fits_list(None, None).await {
            return Ok(self.survey_consumers(stream, None).await?.0);
        }
        let names = self.consumer_names(stream).await?;
        Ok(self.ask_consumers(stream, names, &BTreeMap::new()).await.0)
    }

    /// Also returns the short-lived consumers that did not respond. `expected` is the number that the stream has reported.
    pub(crate) async fn survey_consumers(
        &self,
        stream: &str,
        expected: Option<usize>,
    ) -> Result<(ConsumerList, Vec<String>)> {
        let call = format!("CONSUMER.LIST.{stream}");
        let pages = (self.read_pages::<ConsumerInfo>(&call, self.list_timeout())).await?;
        // A consumer whose nodes are all offline is listed without a name, but with its configuration.
        let all = pages.items.into_iter();
        let (mut infos, offline): (Vec<_>, Vec<_>) = all.partition(|info| !info.name.is_empty());
        let listed: BTreeSet<String> = infos.iter().map(|info| info.name.clone()).collect();
        let mut unlisted = Vec::new();
        if expected != Some(listed.len()) || !offline.is_empty() || !pages.missing.is_empty() {
            unlisted = self.consumer_names(stream).await?;
            unlisted.retain(|name| !listed.contains(name));
        }
        // They may have been created after the list was made. Those of a lost node do not respond.
        let known = unlisted.iter().map(|name| {
            let mut configs = offline.iter().map(|info| &info.config);
            let config = configs.find(|config| config.get("name").is_some_and(|one| one == name));
            let consumer = KnownConsumer {
                is_silent: config.is_some() || pages.missing.contains(name),
                is_short_lived: config.is_some_and(is_short_lived),
            };
            (name.clone(), consumer)
        });
        let known: BTreeMap<_, _> = known.collect();
        let (mut list, gone) = self.ask_consumers(stream, unlisted, &known).await;
        infos.append(&mut list.infos);
        Ok((ConsumerList { infos, ..list }, gone))
    }

    /// Returns the names of a stream's consumers, in the order of the server.
    ///
    /// # Errors
    /// [`crate::RequestError::is_stream_not_found`] is true if the stream does not exist.
    pub async fn consumer_names(&self, stream: &str) -> Result<Vec<String>> {
        let call = format!("CONSUMER.NAMES.{stream}");
        let error = match self.read_names(&call).await {
            Ok(names) => return Ok(names),
            Err(error) => error,
        };
        // For a stream that an abandoned restore left behind, the meta leader of a 2.15 cluster reports that it
        // does not exist, although the stream's own leader responds (measured).
        if error.is_stream_not_found()
            && let Ok(info) = self.stream_info(stream).await
            && info.state.consumer_count == 0
        {
            return Ok(Vec::new());
        }
        Err(error)
    }
}
