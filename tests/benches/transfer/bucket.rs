//! Measures the backup of a bucket whose keys are updated, compared with that of the same bucket at rest.

use std::fs;
use std::time::Duration;

use bytes::Bytes;
use serde_json::json;
use tokio::time::{MissedTickBehavior, interval};

use super::{Bench, PAYLOAD, measure, median};

const BUCKET: &str = "KV_BENCH";
const KEYS: u64 = 100_000;
const ROUNDS: usize = 5;
/// The time between ten updates: 1,000 per second.
const UPDATE_INTERVAL: Duration = Duration::from_millis(10);

/// Puts a value of which one half is random.
async fn put(client: &async_nats::Client, key: u64, is_acknowledged: bool) {
    let mut value = vec![b'x'; PAYLOAD];
    fastrand::fill(&mut value[..PAYLOAD / 2]);
    let (subject, value) = (format!("$KV.BENCH.key-{key}"), Bytes::from(value));
    match is_acknowledged {
        true => drop(client.request(subject, value).await.unwrap()),
        false => client.publish(subject, value).await.unwrap(),
    }
}

/// Updates keys until it is dropped. Half of the updates are of ten keys.
async fn update(client: async_nats::Client) {
    let mut ticks = interval(UPDATE_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
    loop {
        ticks.tick().await;
        for keys in [10, KEYS].repeat(5) {
            put(&client, fastrand::u64(..keys), false).await;
        }
    }
}

impl Bench {
    pub(super) async fn measure_bucket(&self) {
        let config = json!({
            "name": BUCKET,
            "subjects": ["$KV.BENCH.>"],
            "max_msgs_per_subject": 1,
            "discard": "new",
            "allow_rollup_hdrs": true,
        });
        let created = self.connection.create_stream(BUCKET, &config).await;
        created.unwrap();
        for key in 0..KEYS {
            put(&self.client, key, key % 500 == 499).await;
        }
        let target = self.directory.path().join("bucket");
        let back_up = || async {
            let cost = measure(async {
                let summary = self.back_up_stream(BUCKET, &target).await;
                assert_eq!((summary.manifest.messages, summary.missing), (KEYS, vec![]));
            });
            let cost = cost.await;
            fs::remove_dir_all(&target).unwrap();
            cost
        };
        let (mut quiet, mut busy) = (Vec::new(), Vec::new());
        for _ in 0..ROUNDS {
            quiet.push(back_up().await);
            let updates = tokio::spawn(update(self.client.clone()));
            busy.push(back_up().await);
            updates.abort();
            put(&self.client, 0, true).await;
        }
        let quiet = median(quiet);
        self.print("100,000 keys at rest (baseline)", quiet, quiet);
        self.print("100,000 keys, 1,000 updates/s", median(busy), quiet);
        self.delete(BUCKET).await;
    }
}
