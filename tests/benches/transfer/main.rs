//! Measures restores with the engine, and backups of a busy bucket. `release_benchmark.py` measures whole commands.
//!
//! `cargo bench --bench transfer -- [MIB] [VERSION]...` fills a stream with messages of 1 KiB: 1024 MiB on the default
//! server version, unless arguments are given. The baseline of a restore only sends the chunks. Further measurements use a
//! connection with a round-trip time of 20 ms. Compare only results of the same run.

mod bucket;
#[path = "../distance/mod.rs"]
mod distance;

use std::fs::{self, File};
use std::future::pending;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use lifeboat_archive::internal::offline::{BackupFiles, RewriteOptions, convert};
use lifeboat_archive::internal::{ArchiveFormat, BackupLayout};
use lifeboat_engine::internal::backup::{
    BackupOptions, BackupSummary, RestoreOptions, back_up_stream, delete_stream, restore_stream,
};
use lifeboat_engine::internal::jetstream::{ConnectSettings, Connection, Login, RestoreTuning};
use lifeboat_harness::{Cluster, ClusterBuilder, parse_version};
use lifeboat_wait::{Probe, until};
use serde_json::{Value, json};

const STREAM: &str = "BENCH";
const PAYLOAD: usize = 1 << 10;
const ROUNDS: usize = 3;

#[tokio::main]
async fn main() {
    let (mut mib, mut versions) = (1024, Vec::new());
    // Cargo adds `--bench`.
    for argument in std::env::args().skip(1).filter(|text| text != "--bench") {
        match argument.parse::<u64>() {
            Ok(number) => mib = number,
            Err(_) => versions.push(parse_version(&argument).unwrap()),
        }
    }
    println!(
        "{:8} {:34} {:>8} {:>8} {:>8} {:>9}",
        "server", "step", "seconds", "ratio", "cpu s", "peak MiB"
    );
    let builder = Cluster::builder().nodes(1);
    if versions.is_empty() {
        run(builder.clone(), mib << 20).await;
    }
    for version in versions {
        run(builder.clone().version(version), mib << 20).await;
    }
}

/// A running server with its clients, and a directory for backups.
struct Bench {
    cluster: Cluster,
    connection: Connection,
    client: async_nats::Client,
    directory: tempfile::TempDir,
}

async fn run(builder: ClusterBuilder, bytes: u64) {
    let cluster = builder.start().await.unwrap();
    let user = cluster.credentials().clone();
    let client = async_nats::ConnectOptions::with_user_and_password(user.user, user.password);
    let parent = std::env::var_os("BENCH_DIR").unwrap_or("/var/tmp".into());
    let bench = Bench {
        connection: connect(&cluster, cluster.client_urls()).await,
        client: client.connect(cluster.client_urls()).await.unwrap(),
        directory: tempfile::tempdir_in(parent).unwrap(),
        cluster,
    };
    bench.measure_bucket().await;
    bench.fill(STREAM, bytes / PAYLOAD as u64).await;
    let backup = bench.directory.path().join("backup");
    bench.back_up(&backup).await;
    bench.measure_restores(&backup).await;
    bench.measure_latency().await;
}

async fn connect(cluster: &Cluster, servers: Vec<String>) -> Connection {
    let user = cluster.credentials();
    let settings = ConnectSettings {
        servers,
        login: Login::Password {
            user: user.user.clone(),
            password: user.password.clone(),
        },
        ..ConnectSettings::default()
    };
    Connection::open(&settings).await.unwrap()
}

impl Bench {
    /// Creates a stream with this number of messages. They have 100 subjects, and one half of each is random.
    async fn fill(&self, stream: &str, count: u64) {
        let config = json!({ "name": stream, "subjects": [format!("{stream}.>")] });
        let created = self.connection.create_stream(stream, &config).await;
        created.unwrap();
        let mut random = fastrand::Rng::with_seed(7);
        let mut payload = vec![b'x'; PAYLOAD];
        for number in 0..count {
            random.fill(&mut payload[..PAYLOAD / 2]);
            let subject = format!("{stream}.{}", number % 100);
            let payload = Bytes::copy_from_slice(&payload);
            // Servers drop messages that arrive faster than they can store them.
            if number % 500 == 499 {
                self.client.request(subject, payload).await.unwrap();
            } else {
                self.client.publish(subject, payload).await.unwrap();
            }
        }
        until(Duration::from_secs(600), || async {
            match self.connection.stream_info(stream).await {
                Ok(info) if info.state.messages == count => Probe::Ready(()),
                info => Probe::Pending(format!("{:?}", info.map(|info| info.state))),
            }
        })
        .await
        .unwrap();
    }

    async fn delete(&self, stream: &str) {
        delete_stream(&self.connection, stream, Duration::from_secs(60))
            .await
            .unwrap();
    }

    async fn back_up(&self, target: &Path) {
        self.back_up_stream(STREAM, target).await;
    }

    async fn back_up_stream(&self, stream: &str, target: &Path) -> BackupSummary {
        let options = BackupOptions::default();
        let summary = back_up_stream(&self.connection, stream, target, options, Arc::new(()));
        summary.await.unwrap()
    }

    fn print(&self, step: &str, cost: Cost, baseline: Cost) {
        println!(
            "{:8} {step:34} {:8.2} {:8.2} {:8.2} {:9.0}",
            self.cluster.binary().version.to_string(),
            cost.seconds,
            cost.seconds / baseline.seconds,
            cost.cpu_seconds,
            cost.peak_mib
        );
    }

    async fn measure_restores(&self, backup: &Path) {
        let block_archive = to_block_archive(backup);
        let (mut baseline, mut block, mut restore) = (Vec::new(), Vec::new(), Vec::new());
        for _ in 0..ROUNDS {
            self.delete(STREAM).await;
            baseline.push(measure(send(&self.connection, backup, None)).await);
            self.delete(STREAM).await;
            block.push(measure(send(&self.connection, &block_archive, None)).await);
            self.delete(STREAM).await;
            restore.push(
                measure(async {
                    let options = RestoreOptions::default();
                    restore_stream(&self.connection, backup, &options, &(), pending())
                        .await
                        .unwrap();
                })
                .await,
            );
        }
        let baseline = median(baseline);
        self.print("send (baseline)", baseline, baseline);
        self.print("send a block archive", median(block), baseline);
        self.print("restore and compare", median(restore), baseline);
    }

    /// Measures restores over a connection with latency. The baseline waits for the response to each chunk.
    async fn measure_latency(&self) {
        self.delete(STREAM).await;
        self.fill(STREAM, 64 << 10).await;
        let backup = self.directory.path().join("latency");
        self.back_up(&backup).await;
        let backup = to_block_archive(&backup);
        let address = self.cluster.client_urls()[0].replace("nats://", "");
        let proxy = distance::start_proxy(address).await;
        let connection = connect(&self.cluster, vec![proxy]).await;
        let one_by_one = RestoreTuning {
            chunk_bytes: 64 << 10,
            in_flight: 1,
        };
        self.delete(STREAM).await;
        let baseline = measure(send(&connection, &backup, Some(one_by_one))).await;
        self.delete(STREAM).await;
        let pipelined = measure(send(&connection, &backup, None)).await;
        self.print("20 ms: send one by one (baseline)", baseline, baseline);
        self.print("20 ms: send like restores", pipelined, baseline);
    }
}

/// Returns the backup with a block archive, which all servers restore. Converts it if necessary.
fn to_block_archive(backup: &Path) -> PathBuf {
    if BackupLayout::at(backup).formats() == [ArchiveFormat::Block] {
        return backup.to_owned();
    }
    let target = backup.with_extension("block");
    let options = RewriteOptions {
        format: ArchiveFormat::Block,
        rename: None,
        config: None,
        file_storage: false,
    };
    convert(&BackupFiles::open(backup).unwrap(), &target, &options, None).unwrap();
    target
}

/// Sends the archive of a backup.
async fn send(connection: &Connection, backup: &Path, tuning: Option<RestoreTuning>) {
    let layout = BackupLayout::at(backup);
    let metadata: Value = serde_json::from_slice(&fs::read(layout.metadata()).unwrap()).unwrap();
    let mut archive = File::open(layout.archive(layout.formats()[0])).unwrap();
    let tuning = tuning.unwrap_or_else(|| RestoreTuning::for_connection(connection));
    let mut transfer = connection
        .restore(
            metadata["config"]["name"].as_str().unwrap(),
            &metadata["config"],
            &metadata["state"],
            tuning,
        )
        .await
        .unwrap();
    loop {
        let mut chunk = Vec::new();
        let mut next = archive.by_ref().take(transfer.chunk_bytes() as u64);
        if next.read_to_end(&mut chunk).unwrap() == 0 {
            break;
        }
        transfer.send(chunk.into()).await.unwrap();
    }
    transfer.finish().await.unwrap();
}

/// The time and memory that an operation needed.
#[derive(Debug, Clone, Copy)]
struct Cost {
    seconds: f64,
    cpu_seconds: f64,
    peak_mib: f64,
}

async fn measure(operation: impl Future<Output = ()>) -> Cost {
    // Resets the peak memory of this process.
    fs::write("/proc/self/clear_refs", "5").unwrap();
    let (cpu_seconds_before, began) = (cpu_seconds(), Instant::now());
    operation.await;
    Cost {
        seconds: began.elapsed().as_secs_f64(),
        cpu_seconds: cpu_seconds() - cpu_seconds_before,
        peak_mib: peak_mib().unwrap(),
    }
}

fn median(mut costs: Vec<Cost>) -> Cost {
    costs.sort_by(|a, b| a.seconds.total_cmp(&b.seconds));
    costs[costs.len() / 2]
}

/// Returns the user and system time of this process and its finished children.
fn cpu_seconds() -> f64 {
    let text = fs::read_to_string("/proc/self/stat").unwrap();
    // The name in parentheses can contain spaces. Fields 12 to 15 after it are the times in ticks of 10 ms.
    let (_, fields) = text.rsplit_once(')').unwrap();
    let ticks = fields.split_whitespace().skip(11).take(4);
    let ticks = ticks.map(|field| field.parse::<f64>().unwrap());
    ticks.sum::<f64>() / 100.0
}

fn peak_mib() -> Option<f64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let peak = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:"))?;
    Some(peak.split_whitespace().next()?.parse::<f64>().ok()? / 1024.0)
}
