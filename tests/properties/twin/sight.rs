//! What a client sees of a stream.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lifeboat_compare::Player;
use lifeboat_wait::pause_for;
use serde_json::{Value, json};

pub(crate) use super::story::{kind_of, operation};

/// Queues remove acknowledged messages after they have responded.
const BACKGROUND_WORK: Duration = Duration::from_millis(5);
const COPIED_WITHIN: Duration = Duration::from_secs(20);
const DRAINED_WITHIN: Duration = Duration::from_secs(3);
/// While a consumer is drained, it repeats its open deliveries after this time.
const SHORT_ACK_WAIT_NS: u64 = 100_000_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Stored {
    pub(crate) sequence: u64,
    pub(crate) subject: String,
    pub(crate) headers: String,
    pub(crate) payload: String,
    pub(crate) time: String,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Sight {
    pub(crate) config: Value,
    pub(crate) messages: Vec<Stored>,
    /// The responses to `CONSUMER.INFO`.
    pub(crate) consumers: BTreeMap<String, Value>,
}

impl Stored {
    /// The payload of a drawn message is its number, unless it is empty.
    pub(super) fn content(&self) -> (&str, &str) {
        (&self.subject, &self.payload)
    }

    pub(super) fn header(&self, name: &str) -> Option<&str> {
        let mut lines = self.headers.lines();
        lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }

    pub(super) fn is_deletion(&self) -> bool {
        self.header("KV-Operation").is_some() || self.header("Nats-Marker-Reason").is_some()
    }

    pub(super) fn describe(&self) -> String {
        format!(
            "{} ({}: {:?})",
            self.sequence,
            self.subject,
            self.payload.trim()
        )
    }
}

impl Sight {
    /// Reads until two looks agree.
    pub(crate) async fn of(player: &mut Player, stream: &str) -> Self {
        let mut sight = Self::read(player, stream).await;
        while sight.is_queue() {
            pause_for(BACKGROUND_WORK).await;
            let again = Self::read(player, stream).await;
            if again == sight {
                break;
            }
            sight = again;
        }
        sight
    }

    async fn read(player: &mut Player, stream: &str) -> Self {
        let info = player
            .call(&format!("STREAM.INFO.{stream}"), Value::Null)
            .await
            .unwrap();
        let bound = |field: &str| info["state"][field].as_u64().unwrap_or(0);
        let mut messages = Vec::new();
        let mut next = bound("first_seq").max(1);
        while next <= bound("last_seq") {
            // A stream can have a gap of billions after a restore.
            let request = json!({ "seq": next, "next_by_subj": ">" });
            let response = player
                .call(&format!("STREAM.MSG.GET.{stream}"), request)
                .await
                .unwrap();
            let Some(message) = response.get("message").map(decode) else {
                break;
            };
            next = message.sequence + 1;
            messages.push(message);
        }

        let list = player
            .call(&format!("CONSUMER.LIST.{stream}"), Value::Null)
            .await
            .unwrap();
        let mut consumers = BTreeMap::new();
        for info in list["consumers"].as_array().into_iter().flatten() {
            let mut info = info.clone();
            info["config"] = without_own_metadata(&info["config"]);
            (info.as_object_mut().unwrap())
                .retain(|field, _| !["ts", "pause_remaining"].contains(&field.as_str()));
            consumers.insert(info["name"].as_str().unwrap().to_owned(), info);
        }
        Self {
            config: without_own_metadata(&info["config"]),
            messages,
            consumers,
        }
    }

    /// Returns the messages of an earlier sight whose subject and payload this one has less often.
    pub(super) fn lacks_content_of<'a>(&self, earlier: &'a Self) -> Vec<&'a Stored> {
        let mut lacking: Vec<_> = earlier.messages.iter().collect();
        for message in &self.messages {
            if let Some(index) = lacking
                .iter()
                .position(|other| other.content() == message.content())
            {
                lacking.remove(index);
            }
        }
        lacking
    }

    /// Gives a copy the time to take the messages of an earlier sight from its upstream again.
    pub(super) async fn of_copy(player: &mut Player, stream: &str, earlier: &Self) -> Self {
        let began = Instant::now();
        loop {
            let sight = Self::of(player, stream).await;
            if sight.lacks_content_of(earlier).is_empty() || began.elapsed() > COPIED_WITHIN {
                return sight;
            }
            pause_for(BACKGROUND_WORK * 20).await;
        }
    }

    pub(super) fn describe(&self) -> String {
        let messages: Vec<_> = self.messages.iter().map(Stored::describe).collect();
        let consumers = self.consumers.iter().map(|(name, info)| {
            let (delivered, pending) = (&info["delivered"], &info["num_ack_pending"]);
            format!("; {name} at {delivered}, with {pending} pending")
        });
        messages.join(", ") + &consumers.collect::<String>()
    }

    pub(super) fn is_queue(&self) -> bool {
        self.config["retention"]
            .as_str()
            .is_some_and(|policy| policy != "limits")
    }

    pub(super) fn is_counter(&self) -> bool {
        self.config["allow_msg_counter"] == true
    }

    /// Returns the last message of each subject.
    pub(super) fn values(&self) -> BTreeMap<&str, &Stored> {
        self.messages
            .iter()
            .map(|message| (&*message.subject, message))
            .collect()
    }

    /// Returns the consumers that the sequence has created. Servers create those of copies.
    pub(super) fn own_consumers(&self) -> impl Iterator<Item = (&String, &Value)> {
        self.consumers
            .iter()
            .filter(|(name, _)| ["C1", "C2"].contains(&name.as_str()))
    }
}

fn decode(message: &Value) -> Stored {
    let text = |field: &str| message[field].as_str().unwrap_or_default().to_owned();
    let bytes = |field| String::from_utf8(STANDARD.decode(text(field)).unwrap()).unwrap();
    Stored {
        sequence: message["seq"].as_u64().unwrap(),
        subject: text("subject"),
        headers: bytes("hdrs"),
        payload: bytes("data"),
        time: text("time"),
    }
}

fn without_own_metadata(config: &Value) -> Value {
    let mut config = config.clone();
    if let Some(Value::Object(metadata)) = config.get_mut("metadata") {
        metadata.retain(|key, _| !key.starts_with("_nats"));
    }
    if let Some(fields) = config.as_object_mut() {
        fields.retain(|field, value| {
            *value != json!({}) && !(field == "pause_until" && *value == "0001-01-01T00:00:00Z")
        });
    }
    config
}

/// Returns the sequences that a consumer still delivers, and acknowledges them. `None` if it does not come to an end.
pub(super) async fn drain(
    player: &mut Player,
    stream: &str,
    info: &Value,
) -> Option<BTreeSet<u64>> {
    let name = info["name"].as_str().unwrap();
    let mut update = info["config"].clone();
    if update["ack_policy"] != "none" {
        update["ack_wait"] = json!(SHORT_ACK_WAIT_NS);
    }
    if update.get("deliver_subject").is_some() {
        update["deliver_subject"] = json!("push");
    }
    update["backoff"] = Value::Null;
    update["do"] = json!("create_consumer");
    update["consumer"] = json!(name);
    let mut fetch = json!({ "do": "fetch", "consumer": name, "batch": 2 });
    if update.get("priority_groups").is_some() {
        fetch["group"] = json!("g");
    }

    let (declared, _) = player.perform(&operation(update)).await.unwrap();
    if declared.error().is_some() {
        return None;
    }
    player
        .call(&format!("CONSUMER.PAUSE.{stream}.{name}"), Value::Null)
        .await
        .unwrap();

    let (began, mut delivered) = (Instant::now(), BTreeSet::new());
    while began.elapsed() < DRAINED_WITHIN {
        let state = player
            .call(&format!("CONSUMER.INFO.{stream}.{name}"), Value::Null)
            .await
            .unwrap();
        if state["num_pending"] == 0 && state["num_ack_pending"] == 0 {
            return Some(delivered);
        }
        let (answer, _) = player.perform(&operation(fetch.clone())).await.unwrap();
        let sequences = answer
            .sequences()
            .and_then(Value::as_array)
            .into_iter()
            .flatten();
        let sequences: Vec<_> = sequences.filter_map(Value::as_u64).collect();
        // The newest deliveries, and none from before the repair.
        for _ in &sequences {
            let acknowledgement = json!({ "do": "ack", "consumer": name, "skip": usize::MAX });
            player.perform(&operation(acknowledgement)).await.unwrap();
        }
        if sequences.is_empty() {
            pause_for(BACKGROUND_WORK * 4).await;
        }
        delivered.extend(sequences);
    }
    None
}
