//! Measures a large drill, relative to a bare client that publishes and consumes the same number of messages.
//!
//! `cargo bench --bench large_drill -- [MESSAGES]` uses three replicas and one consumer, each time on a new cluster of the
//! harness. The time of the drill includes its start, the reading of all replicas, and the checks. That of the client includes
//! only the messages.

mod client;

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use async_nats::jetstream::consumer::pull;
use futures_util::StreamExt as _;
use lifeboat_harness::Cluster;
use lifeboat_wait::pause_for;
use serde_json::Value;

const IN_FLIGHT: usize = 1024;

#[tokio::main]
async fn main() {
    let messages = std::env::args().find_map(|argument| argument.parse().ok());
    let messages = messages.unwrap_or(1_000_000);
    let bare = bare_client(messages).await;
    println!("bare client: {bare:.1?}");
    let directory = tempfile::tempdir().unwrap();
    let (time, peak_kib) = drill(messages, directory.path()).await;
    println!(
        "drill: {time:.1?}, ratio {:.2}",
        time.div_duration_f64(bare)
    );
    println!("peak memory: {} MB", peak_kib * 1024 / 1_000_000);
    println!("artifacts: {} MB", bytes_in(directory.path()) / 1_000_000);
}

async fn bare_client(messages: usize) -> Duration {
    let cluster = Cluster::builder().start().await.unwrap();
    let (context, stream) = client::create_stream(&cluster, 3).await;
    let config = pull::Config {
        durable_name: Some(String::from("c")),
        max_ack_pending: 10_000,
        ..pull::Config::default()
    };
    let consumer = stream.create_consumer(config).await.unwrap();
    let began = Instant::now();
    let consuming = tokio::spawn(async move {
        let deliveries = consumer.stream().max_messages_per_batch(IN_FLIGHT);
        let mut deliveries = deliveries.messages().await.unwrap().take(messages);
        while let Some(delivery) = deliveries.next().await {
            delivery.unwrap().ack().await.unwrap();
        }
    });
    client::publish(&context, messages, Duration::MAX, IN_FLIGHT).await;
    consuming.await.unwrap();
    began.elapsed()
}

/// Returns the time and the peak memory.
async fn drill(messages: usize, directory: &Path) -> (Duration, u64) {
    let scenario = format!(
        r#"
        name = "large"
        guarantee = "large"
        about = "Publishes and consumes many messages."
        cluster = {{ nodes = 3 }}
        workload = {{ rate = 0 }}
        stream = [{{ name = "S", subjects = ["s"], replicas = 3, consumers = ["c"] }}]
        step = [{{ publish = {{ stream = "S", messages = {messages} }} }}]
        expect = {{ lost = "nothing" }}
        "#
    );
    fs::write(directory.join("large.toml"), scenario).unwrap();
    let (began, mut peak_kib) = (Instant::now(), 0);
    let mut drill = Command::new(env!("CARGO_BIN_EXE_lifeboat"))
        .args(["drill", "run", "large.toml", "--json"])
        .current_dir(directory)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    while drill.try_wait().unwrap().is_none() {
        let status = fs::read_to_string(format!("/proc/{}/status", drill.id())).unwrap_or_default();
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
        let peak = peak.and_then(|peak| peak.trim_end_matches("kB").trim().parse().ok());
        peak_kib = peak.unwrap_or(peak_kib);
        pause_for(Duration::from_millis(20)).await;
    }
    let time = began.elapsed();
    let result: Value = serde_json::from_slice(&drill.wait_with_output().unwrap().stdout).unwrap();
    assert_eq!(result["runs"][0]["result"], "pass", "{result}");
    assert_eq!(result["runs"][0]["acknowledged"], messages, "{result}");
    (time, peak_kib)
}

fn bytes_in(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.map(|entry| bytes_in(&entry.unwrap().path())).sum(),
        Err(_) => path.metadata().unwrap().len(),
    }
}
