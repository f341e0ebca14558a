//! Measures the throughput of an application with recording, relative to that without.
//!
//! `cargo bench --bench recording -- [MESSAGES]` starts a lab with one server and an application, whose only job is to
//! reveal its address. A client then alternates between this address and the ordinary one of the lab. Both lead through one
//! proxy. The result is the median ratio of these pairs, with its quartiles.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use async_nats::jetstream::consumer::{AckPolicy, pull};
use async_nats::jetstream::{self, Context, stream};
use async_nats::{ConnectOptions, ServerAddr};
use bytes::Bytes;
use futures_util::StreamExt as _;
use lifeboat_wait::{Probe, until};
use serde_json::Value;

const PAIRS: usize = 15;
const IN_FLIGHT: usize = 256;
const SCENARIO: &str = r#"
name = "recording"
guarantee = "recording"
about = "Reveals the address of an application."
cluster = { nodes = 1 }
workload = { rate = 0 }
stream = [{ name = "UNUSED", subjects = ["unused"] }]
app = [{ name = "bench", command = "echo $NATS_URL >new; mv new url; sleep 86400" }]
expect = { lost = "nothing" }
"#;

struct Lab(tempfile::TempDir);

impl Lab {
    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_lifeboat"));
        let home = self.0.path();
        command.arg("lab").args(arguments).current_dir(home);
        command.env("TMPDIR", home).env_remove("XDG_RUNTIME_DIR");
        command
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        let _ended = self.command(&["down"]).output();
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let messages = std::env::args().find_map(|argument| argument.parse().ok());
    let messages: usize = messages.unwrap_or(5000);
    let lab = Lab(tempfile::tempdir().unwrap());
    std::fs::write(lab.0.path().join("lab.toml"), SCENARIO).unwrap();
    let mut up =
        tokio::process::Command::from(lab.command(&["up", "--scenario", "lab.toml", "--json"]));
    // The lab is ready once its application has connected.
    let (up, (recorded, address)) = tokio::join!(up.output(), connect_as_app(lab.0.path()));
    let up: Value = serde_json::from_slice(&up.unwrap().stdout).unwrap();
    let plain = connect(&address, up["unrecorded_urls"][0].as_str().unwrap()).await;
    println!(
        "{:34} {:>10} {:>10} {:>7}  quartiles",
        "", "plain/s", "recorded/s", "ratio"
    );
    for (size, in_flight) in [(128, 1), (1024, 1), (128, IN_FLIGHT), (1024, IN_FLIGHT)] {
        let messages = if in_flight == 1 {
            messages / 5
        } else {
            messages
        };
        let mut pairs = Vec::new();
        for pair in 0..PAIRS {
            let mut rates = [[0.0; 2]; 2];
            for side in [pair % 2, 1 - pair % 2] {
                rates[side] = measure([&plain, &recorded][side], messages, size, in_flight).await;
            }
            pairs.push(rates);
        }
        for (operation, name) in ["publish", "consume"].iter().enumerate() {
            let rates = pairs.iter().map(|pair| pair.map(|side| side[operation]));
            print(
                &format!("{name} {size} B, {in_flight} at once"),
                &rates.collect::<Vec<_>>(),
            );
        }
    }
}

async fn connect_as_app(directory: &Path) -> (Context, ServerAddr) {
    let url = until(Duration::from_secs(120), || async {
        let url = std::fs::read_to_string(directory.join("url"));
        url.map_or_else(|error| Probe::Pending(error.to_string()), Probe::Ready)
    });
    let url = url.await.unwrap();
    let address = url.trim().parse().unwrap();
    (connect(&address, url.trim()).await, address)
}

async fn connect(login: &ServerAddr, url: &str) -> Context {
    let login = [login.username(), login.password()];
    let [user, password] = login.map(|part| part.unwrap().to_owned());
    let options = ConnectOptions::with_user_and_password(user, password);
    jetstream::new(options.connect(url).await.unwrap())
}

/// Returns how many messages per second a client publishes, and then pulls and acknowledges.
async fn measure(context: &Context, messages: usize, size: usize, in_flight: usize) -> [f64; 2] {
    let config = stream::Config {
        name: String::from("BENCH"),
        ..stream::Config::default()
    };
    let stream = context.create_stream(config).await.unwrap();
    let payload = Bytes::from(vec![7; size]);
    let publish = async |_| {
        context
            .publish("BENCH", payload.clone())
            .await
            .unwrap()
            .await
            .unwrap()
    };
    let started = Instant::now();
    let publishes = futures_util::stream::iter(0..messages).map(publish);
    publishes.buffer_unordered(in_flight).count().await;
    let publishing = started.elapsed();
    let config = pull::Config {
        ack_policy: AckPolicy::Explicit,
        ..pull::Config::default()
    };
    let consumer = stream.create_consumer(config).await.unwrap();
    let started = Instant::now();
    let pulls = consumer.stream().max_messages_per_batch(in_flight);
    let mut deliveries = pulls.messages().await.unwrap().take(messages);
    while let Some(message) = deliveries.next().await {
        message.unwrap().ack().await.unwrap();
    }
    // The response shows that the proxy has passed all acknowledgements on.
    stream.get_info().await.unwrap();
    let consuming = started.elapsed();
    context.delete_stream("BENCH").await.unwrap();
    [publishing, consuming].map(|time| messages as f64 / time.as_secs_f64())
}

fn print(name: &str, pairs: &[[f64; 2]]) {
    let quartiles = |value: fn(&[f64; 2]) -> f64| {
        let mut values: Vec<_> = pairs.iter().map(value).collect();
        values.sort_by(f64::total_cmp);
        [1, 2, 3].map(|quarter| values[values.len() * quarter / 4])
    };
    let (plain, recorded) = (quartiles(|pair| pair[0])[1], quartiles(|pair| pair[1])[1]);
    let [low, ratio, high] = quartiles(|pair| pair[1] / pair[0]);
    println!("{name:34} {plain:10.0} {recorded:10.0} {ratio:7.2}  {low:.2} to {high:.2}");
}
