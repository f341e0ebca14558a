//! Measures what power failures cost with each `sync_interval`, and what each one costs in throughput. It needs root.
//!
//! `cargo bench --bench power -- [losses|throughput] [VERSION...]` prints one table for each. `docs/evidence/performance.md` has the losses.

mod client;

use std::process::Command;
use std::time::{Duration, Instant};

use lifeboat_harness::Cluster;
use semver::Version;
use serde_json::Value;

const INTERVALS: [&str; 3] = ["2m", "10s", "always"];
/// The replicas of the stream, and the nodes that lose their power. Its leader is on `n1`.
const FAILURES: [(usize, &[&str]); 5] = [
    (1, &["n1"]),
    (1, &["n1", "n2", "n3"]),
    (3, &["n1"]),
    (3, &["n1", "n2"]),
    (3, &["n1", "n2", "n3"]),
];
const PUBLISH_FOR: Duration = Duration::from_secs(3);

#[tokio::main]
async fn main() {
    let skips = |other: &str| std::env::args().any(|argument| argument == other);
    let mut versions: Vec<Version> = std::env::args()
        .filter_map(|one| one.parse().ok())
        .collect();
    if versions.is_empty() {
        versions.push(lifeboat_harness::DEFAULT_VERSION);
    }
    for version in versions {
        if !skips("throughput") {
            losses(&version);
        }
        if !skips("losses") {
            throughput(&version).await;
        }
    }
}

/// Linux also writes files back by itself, after `vm.dirty_expire_centisecs`. That can shorten the losses.
fn scenario(name: &str, interval: &str, (replicas, dark): (usize, &[&str])) -> String {
    let nodes = &["n1", "n2", "n3"][..replicas];
    format!(
        r#"
        name = "{name}"
        guarantee = "sync-interval"
        about = "Nodes lose their power."
        cluster = {{ nodes = 3, sync_interval = "{interval}" }}
        workload = {{ rate = 50 }}
        stream = [{{ name = "S", subjects = ["s"], replicas = {replicas}, nodes = {nodes:?} }}]
        step = [
            {{ run = "58s" }},
            {{ power_off = {{ node = {dark:?} }} }},
            {{ start_all = {{}} }},
            {{ wait_replicas = {{ stream = "S" }} }},
            {{ run = "1s" }},
        ]
        expect = {{ lost = "unsynced" }}
        "#
    )
}

fn losses(version: &Version) {
    let directory = tempfile::tempdir().unwrap();
    let mut drills = Command::new(env!("CARGO_BIN_EXE_lifeboat"));
    drills.args(["drill", "run", "--json", "--jobs", "15", "--server-version"]);
    drills
        .arg(version.to_string())
        .current_dir(directory.path());
    for (replicas, dark) in FAILURES {
        for interval in INTERVALS {
            let name = format!("r{replicas}-{}-dark-sync-{interval}", dark.len());
            let file = directory.path().join(format!("{name}.toml"));
            std::fs::write(&file, scenario(&name, interval, (replicas, dark))).unwrap();
            drills.arg(file);
        }
    }
    let result: Value = serde_json::from_slice(&drills.output().unwrap().stdout).unwrap();
    for run in result["runs"].as_array().unwrap() {
        let findings = run["findings"].as_array().unwrap().iter();
        let kinds: Vec<_> = findings.map(|one| one["kind"].as_str().unwrap()).collect();
        let seconds = |field: &str| run[field].as_f64().unwrap_or(f64::NAN);
        println!(
            "{version} {}: {}, {} messages of {:.1} s lost, outage {:.1} s {kinds:?}",
            run["scenario"],
            run["result"],
            run["lost"],
            seconds("recovery_point_seconds"),
            seconds("write_outage_seconds"),
        );
    }
}

/// The stores are on the disk of the machine.
async fn throughput(version: &Version) {
    for replicas in [1, 3] {
        let mut rates = Vec::new();
        for interval in INTERVALS {
            let builder = Cluster::builder().version(version.clone());
            let cluster = builder.sync_interval(interval).start().await.unwrap();
            let (context, _) = client::create_stream(&cluster, replicas).await;
            for in_flight in [1, 256] {
                let began = Instant::now();
                let messages = client::publish(&context, usize::MAX, PUBLISH_FOR, in_flight).await;
                let rate = messages as f64 / began.elapsed().as_secs_f64();
                rates.push(rate);
                let ratio = rate / rates[(rates.len() - 1) % 2];
                println!(
                    "{version} R{replicas} {interval}, {in_flight} in flight: {rate:.0}/s, ratio {ratio:.2}"
                );
            }
        }
    }
}
