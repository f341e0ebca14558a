//! Replays schedules on real servers. After each step, the server has to show what the simulation shows.

use async_nats::{Client, ConnectOptions, HeaderMap};
use lifeboat_harness::{Cluster, parse_version};
use serde_json::{Value, json};

use super::schedule::Schedule;
use super::stream::{Kind, Step, Stream};
use super::views::{sequences, survey};

const SCHEDULES: u64 = 40;
/// A server removes a finished job shortly after it has confirmed the acknowledgement.
const MAX_READS: usize = 2000;

struct Replay<'a> {
    client: &'a Client,
    simulated: Stream,
}

impl Replay<'_> {
    /// `{}` stands for the name of the stream.
    async fn call(&self, call: &str, body: Value) -> Value {
        let subject = format!("$JS.API.{}", call.replace("{}", self.simulated.name()));
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        let response = self.client.request(subject, body.into()).await.unwrap();
        let response: Value = serde_json::from_slice(&response.payload).unwrap();
        assert!(response["error"].is_null(), "{call}: {response}");
        response
    }

    async fn create(&self) {
        self.call("STREAM.CREATE.{}", self.simulated.config()).await;
        if self.simulated.kind == Kind::Queue {
            let config = json!({ "durable_name": "worker", "ack_policy": "explicit" });
            self.call(
                "CONSUMER.CREATE.{}.worker",
                json!({ "stream_name": "S", "config": config }),
            )
            .await;
        }
    }

    async fn purge_key(&self, key: u8) {
        self.call("STREAM.PURGE.{}", json!({ "filter": format!("k.{key}") }))
            .await;
    }

    async fn apply(&mut self, step: Step) {
        let before = self.simulated.clone();
        self.simulated.apply(step);
        match step {
            Step::Publish { key, size, .. } => {
                let payload = vec![0; size.try_into().unwrap()];
                self.client
                    .request(format!("k.{key}"), payload.into())
                    .await
                    .unwrap();
            }
            Step::DeleteKey { key, .. } => {
                let mut headers = HeaderMap::new();
                headers.insert("KV-Operation", "DEL");
                self.client
                    .request_with_headers(format!("k.{key}"), headers, "".into())
                    .await
                    .unwrap();
            }
            Step::Compact => {
                for key in before.deleted_keys() {
                    self.purge_key(key).await;
                }
            }
            Step::FinishJob if !before.messages.is_empty() => {
                let pull = async_nats::Request::new().inbox(self.client.new_inbox());
                let job = self
                    .client
                    .send_request("$JS.API.CONSUMER.MSG.NEXT.S.worker", pull)
                    .await
                    .unwrap();
                self.client
                    .request(job.reply.unwrap(), "+ACK".into())
                    .await
                    .unwrap();
            }
            Step::FinishJob | Step::ShiftClock(_) => {}
            Step::Edit(_) => drop(self.call("STREAM.UPDATE.{}", self.simulated.config()).await),
            // Without a filter, `keep` counts sequences instead of messages.
            Step::Purge { .. } => {
                let first = survey(&self.simulated).counts.first_sequence;
                if first > 1 {
                    self.call("STREAM.PURGE.{}", json!({ "seq": first })).await;
                }
            }
            Step::PurgeKey(key) => self.purge_key(key).await,
            Step::Wipe | Step::Recreate => {
                self.call("STREAM.DELETE.{}", Value::Null).await;
                self.create().await;
            }
        }
    }

    fn expected(&self) -> Value {
        let counts = survey(&self.simulated).counts;
        json!({
            "live": Vec::from_iter(sequences(&self.simulated.messages)),
            "last": counts.last_sequence,
            "bytes": counts.bytes,
            "subjects": counts.subjects,
            "deliveries": self.simulated.deliveries.len(),
        })
    }

    async fn observe(&self) -> Value {
        let info = self
            .call("STREAM.INFO.{}", json!({ "deleted_details": true }))
            .await;
        let number = |field: &str| info["state"][field].as_u64().unwrap_or(0);
        let deleted = info["state"]["deleted"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        let live = (number("first_seq").max(1)..=number("last_seq"))
            .filter(|sequence| !deleted.contains(&json!(sequence)));
        let consumers = self.call("CONSUMER.LIST.{}", Value::Null).await;
        json!({
            "live": Vec::from_iter(live),
            "last": number("last_seq"),
            "bytes": number("bytes"),
            "subjects": number("num_subjects"),
            "deliveries": consumers["consumers"][0]["delivered"]["consumer_seq"].as_u64().unwrap_or(0),
        })
    }
}

#[rstest::rstest]
#[tokio::test]
#[ignore = "slow"]
async fn servers_behave_like_the_simulation(
    #[values("2.10.26", "2.11.11", "2.12.8", "2.14.6", "2.15.1")] version: &str,
) {
    let cluster = Cluster::builder()
        .nodes(1)
        .version(parse_version(version).unwrap())
        .start()
        .await
        .unwrap();
    let user = cluster.credentials();
    let options = ConnectOptions::with_user_and_password(user.user.clone(), user.password.clone());
    let client = options.connect(cluster.client_urls()).await.unwrap();
    for seed in 0..SCHEDULES {
        let schedule = Schedule::draw(seed, false);
        let mut replay = Replay {
            client: &client,
            simulated: schedule.new,
        };
        replay.create().await;
        let steps = [
            schedule.before_snapshot,
            schedule.before_backup,
            schedule.before_loss,
            Vec::from_iter(schedule.loss),
            schedule.after_loss,
        ];
        for step in steps.concat() {
            replay.apply(step).await;
            let mut reads = 0;
            while let observed = replay.observe().await
                && observed != replay.expected()
            {
                reads += 1;
                assert!(
                    reads < MAX_READS,
                    "seed {seed}, {step:?}: {observed}, not {}",
                    replay.expected()
                );
            }
        }
        replay.call("STREAM.DELETE.{}", Value::Null).await;
    }
}
