//! Measures continuous backups, relative to full backups and to the same load without them.
//!
//! `cargo bench --bench repository -- [size MIB | rate [NUMBER [distant]] | streams | soak MINUTES]` runs one measurement, or all but the last
//! one. Messages have 1 KiB, of which one half is random. The repository is a directory, or below the location in
//! `BENCH_REPO`. Compare only results of the same run.

mod distance;

use std::fs;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use async_nats::{Client, ConnectOptions};
use bytes::Bytes;
use lifeboat_client::internal::{ConnectSettings, Connection, Login};
use lifeboat_engine::internal::backup::{AccountOptions, BackupOptions, delete_stream};
use lifeboat_harness::Cluster;
use lifeboat_model::internal::NameFilter;
use lifeboat_repository::internal::{Recipients, Repository, Writer};
use lifeboat_wait::pause_for;
use serde_json::{Value, json};

const POINTS: u64 = 1000;
const STREAMS: u64 = 200;
/// How long each rate is measured.
const SECONDS: u64 = 15;
/// Messages per second, and whether the server is distant.
const RATES: [(u64, bool); 4] = [
    (5000, false),
    (10_000, false),
    (25_000, false),
    (5000, true),
];

#[tokio::main]
async fn main() {
    let words: Vec<String> = std::env::args()
        .skip(1)
        .filter(|word| word != "--bench")
        .collect();
    let number = |default| words.get(1).map_or(default, |word| word.parse().unwrap());
    let selects = |name: &str| words.first().is_none_or(|word| word == name);
    if selects("size") {
        Bench::start().await.measure_size(number(1024) << 10).await;
    }
    if selects("rate") {
        let has = |word: &str| words.iter().any(|own| own == word);
        let chosen = words.get(1).map(|_| vec![(number(0), has("distant"))]);
        for (rate, is_distant) in chosen.unwrap_or(RATES.into()) {
            let mut bench = Bench::start().await;
            println!("round trip of 20 ms: {is_distant}");
            if is_distant {
                bench.server = distance::start_proxy(bench.server.replace("nats://", "")).await;
            }
            bench.measure_rate(rate).await;
        }
    }
    if selects("streams") {
        Bench::start().await.measure_streams().await;
    }
    if words.first().is_some_and(|word| word == "soak") {
        Bench::start().await.soak(number(30)).await;
    }
}

struct Bench {
    cluster: Cluster,
    connection: Connection,
    client: Client,
    directory: tempfile::TempDir,
    location: String,
    /// The address that the program gets.
    server: String,
}

impl Bench {
    async fn start() -> Self {
        let cluster = Cluster::builder().nodes(1).start().await.unwrap();
        let (user, password) = (
            cluster.credentials().user.clone(),
            cluster.credentials().password.clone(),
        );
        let client = ConnectOptions::with_user_and_password(user.clone(), password.clone());
        let settings = ConnectSettings {
            servers: cluster.client_urls(),
            login: Login::Password { user, password },
            ..ConnectSettings::default()
        };
        let directory = tempfile::tempdir().unwrap();
        let parent =
            std::env::var("BENCH_REPO").unwrap_or_else(|_| directory.path().display().to_string());
        Self {
            connection: Connection::open(&settings).await.unwrap(),
            client: client.connect(cluster.client_urls()).await.unwrap(),
            location: format!("{parent}/{:x}", fastrand::u64(..)),
            server: cluster.client_urls().remove(0),
            directory,
            cluster,
        }
    }

    async fn create(&self, stream: &str) {
        let config = json!({ "name": stream, "subjects": [format!("{stream}.>")] });
        self.connection
            .create_stream(stream, &config)
            .await
            .unwrap();
    }

    /// Returns when the messages are stored.
    async fn publish(&self, stream: &str, count: u64) {
        let mut payload = vec![b'x'; 1024];
        for left in (0..count).rev() {
            fastrand::fill(&mut payload[..512]);
            let (subject, payload) = (
                format!("{stream}.{}", left % 100),
                Bytes::copy_from_slice(&payload),
            );
            match left % 500 {
                0 => drop(self.client.request(subject, payload).await.unwrap()),
                _ => self.client.publish(subject, payload).await.unwrap(),
            }
        }
    }

    async fn publish_at(&self, rate: u64, seconds: u64) {
        let mut ticks = tokio::time::interval(Duration::from_millis(20));
        for _ in 0..seconds * 50 {
            ticks.tick().await;
            self.publish("S", rate / 50).await;
        }
    }

    fn spawn(&self, line: &str) -> Child {
        let (user, line) = (
            self.cluster.credentials(),
            line.replace("REPO", &self.location),
        );
        let mut command = Command::new(env!("CARGO_BIN_EXE_lifeboat"));
        command
            .args(line.split(' '))
            .args(["--json", "--server", &self.server]);
        command.args(["--user", &user.user, "--password", &user.password]);
        let output = fs::File::create(self.directory.path().join("output")).unwrap();
        command
            .current_dir(&self.directory)
            .stdout(output)
            .stderr(Stdio::null())
            .spawn()
            .unwrap()
    }

    fn output(&self) -> String {
        fs::read_to_string(self.directory.path().join("output")).unwrap()
    }

    /// Runs the program, and prints its time and peak memory. Returns the time and the result.
    async fn run(&self, label: &str, line: &str) -> (f64, Value) {
        // Otherwise its first sync would wait for what earlier steps have written.
        rustix::fs::sync();
        let (began, mut child, mut peak) = (Instant::now(), self.spawn(line), 0);
        while child.try_wait().unwrap().is_none() {
            peak = peak.max(memory_mib(&child, "VmHWM:"));
            pause_for(Duration::from_millis(5)).await;
        }
        assert!(child.wait().unwrap().success(), "{line}");
        let seconds = began.elapsed().as_secs_f64();
        println!("{label:28} {seconds:7.2} s {peak:5} MiB");
        (seconds, serde_json::from_str(&self.output()).unwrap())
    }

    async fn writer(&self) -> (Writer, Repository) {
        let repository = Repository::open_or_create(&self.location, &Recipients::default())
            .await
            .unwrap();
        let options = AccountOptions {
            names: NameFilter::default(),
            jobs: 4,
            resume: false,
            stream: BackupOptions::default(),
        };
        (
            Writer::new(repository.clone(), options, std::env::temp_dir()),
            repository,
        )
    }

    async fn measure_size(&self, messages: u64) {
        self.create("S").await;
        self.publish("S", messages).await;
        self.run("first point", "backup stream S --repo REPO").await;
        self.publish("S", messages / 100).await;
        let (point, added) = self
            .run("point after 1 % of growth", "backup stream S --repo REPO")
            .await;
        let (full, saved) = self.run("full backup", "backup stream S full").await;
        let bytes = added["point"]["added_bytes"].as_f64().unwrap()
            / saved["manifest"]["archive_bytes"].as_f64().unwrap();
        println!(
            "the point takes {:.1} % of the bytes and {:.0} % of the time",
            100.0 * bytes,
            100.0 * point / full
        );
        fs::remove_dir_all(self.directory.path().join("full")).unwrap();
        let (mut writer, _) = self.writer().await;
        for _ in 2..POINTS {
            self.publish("S", 100).await;
            writer.add_point(&self.connection, &()).await.unwrap();
        }
        self.run("full backup", "backup stream S full").await;
        let mut times = Vec::new();
        for (label, line) in [
            ("restore of it", "restore stream full"),
            ("restore from 1,000 points", "restore stream S --repo REPO"),
        ] {
            delete_stream(&self.connection, "S", Duration::from_secs(600))
                .await
                .unwrap();
            times.push(self.run(label, line).await.0);
        }
        println!("the restore takes {:.2} times as long", times[1] / times[0]);
    }

    /// Publishes at a rate without and with a backup, and then wipes the server.
    async fn measure_rate(&self, rate: u64) {
        let config = json!({ "name": "S", "subjects": ["S.>"] });
        self.connection.create_stream("S", &config).await.unwrap();
        // Otherwise the stream would be so small that snapshots are cheaper.
        self.publish("S", 20 * rate).await;
        let (before, began) = (server_cpu_seconds(), Instant::now());
        self.publish_at(rate, SECONDS).await;
        let alone = (server_cpu_seconds() - before) / began.elapsed().as_secs_f64();
        self.run("first point", "backup account --repo REPO").await;
        let mut writer = self.spawn("backup account --repo REPO --every 1s");
        let (before, began) = (server_cpu_seconds(), Instant::now());
        self.publish_at(rate, SECONDS).await;
        let (elapsed, used) = (began.elapsed().as_secs_f64(), server_cpu_seconds() - before);
        let acknowledged = self
            .connection
            .stream_info("S")
            .await
            .unwrap()
            .state
            .last_seq;
        let node = self.cluster.node("n1");
        node.kill().await.unwrap();
        writer.kill().and_then(|()| writer.wait()).unwrap();
        let rounds: Vec<Value> = self
            .output()
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect();
        let largest = rounds
            .iter()
            .filter_map(|round| round["point"]["added_messages"].as_u64())
            .max();
        let snapshots = rounds
            .iter()
            .filter(|round| round["snapshots"] != json!([]))
            .count();
        node.wipe().await.unwrap();
        node.start().await.unwrap();
        let restored =
            self.run("restore", "restore stream S --repo REPO").await.1["last_sequence"].as_u64();
        println!(
            "{rate} messages a second for {elapsed:.1} s: the wipe lost {} ms; {} points, {snapshots} snapshots, at most {} ms \
             apart; server CPU {:.0} % of a core, {:.0} % without a backup",
            (acknowledged - restored.unwrap()) * 1000 / rate,
            rounds.len(),
            largest.unwrap_or(0) * 1000 / rate,
            100.0 * used / elapsed,
            100.0 * alone
        );
    }

    async fn measure_streams(&self) {
        for number in 0..STREAMS {
            self.create(&format!("S{number}")).await;
            self.publish(&format!("S{number}"), 100).await;
        }
        let (mut writer, repository) = self.writer().await;
        writer.add_point(&self.connection, &()).await.unwrap();
        for kind in ["idle", "heartbeat", "busy"] {
            for number in (0..STREAMS).filter(|_| kind == "busy") {
                self.publish(&format!("S{number}"), 10).await;
            }
            let (before, began) = (repository.requests(), Instant::now());
            match kind {
                "heartbeat" => writer.add_point(&self.connection, &()).await.unwrap(),
                _ => writer
                    .follow(&self.connection, Duration::ZERO)
                    .await
                    .unwrap(),
            };
            println!(
                "{kind} round of {STREAMS} streams: {} requests, {:.2?}",
                repository.requests() - before,
                began.elapsed()
            );
        }
    }

    async fn soak(&self, minutes: u64) {
        let config = json!({ "name": "S", "subjects": ["S.>"], "max_msgs": 1_000_000 });
        self.connection.create_stream("S", &config).await.unwrap();
        let mut writer = self.spawn("backup account --repo REPO --every 1s");
        for minute in 1..=minutes {
            self.publish_at(2000, 60).await;
            let (now, peak) = (memory_mib(&writer, "VmRSS:"), memory_mib(&writer, "VmHWM:"));
            println!(
                "minute {minute}: {} points, {now} MiB, peak {peak} MiB",
                self.output().lines().count()
            );
        }
        writer.kill().and_then(|()| writer.wait()).unwrap();
    }
}

fn memory_mib(child: &Child, field: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap_or_default();
    let kib = status.lines().find_map(|line| {
        line.strip_prefix(field)?
            .trim_end_matches("kB")
            .trim()
            .parse::<u64>()
            .ok()
    });
    kib.unwrap_or(0) >> 10
}

/// Returns the CPU time of the servers that this process has started.
fn server_cpu_seconds() -> f64 {
    let texts = glob::glob("/proc/[0-9]*/stat")
        .unwrap()
        .flatten()
        .filter_map(|path| fs::read_to_string(path).ok());
    let seconds = texts.filter_map(|text| {
        let fields: Vec<&str> = text.split_once(" (nats-server) ")?.1.split(' ').collect();
        let ticks = fields[11].parse::<f64>().ok()? + fields[12].parse::<f64>().ok()?;
        (fields[1] == std::process::id().to_string()).then_some(ticks / 100.0)
    });
    seconds.sum()
}
