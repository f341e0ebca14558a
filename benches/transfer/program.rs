//! Measures the commands of the program, with its start and its own memory.

use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

use lifeboat_wait::pause_for;

use super::{Bench, Cost, ROUNDS, STREAM, measure, median, peak_mib, receive, send};

const SMALL_STREAMS: usize = 200;

impl Bench {
    async fn run_program(&self, line: &str) -> Cost {
        let user = self.cluster.credentials();
        let mut command = Command::new(env!("CARGO_BIN_EXE_lifeboat"));
        command
            .args(line.split(' '))
            .args(["--server", &self.cluster.client_urls()[0]]);
        command.args(["--user", &user.user, "--password", &user.password]);
        command
            .current_dir(&self.directory)
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        // Otherwise its first sync would wait for what earlier steps have written.
        rustix::fs::sync();
        let mut peak = 0.0;
        let cost = measure(async {
            let mut child = command.spawn().unwrap();
            while child.try_wait().unwrap().is_none() {
                peak = peak_mib(&child.id().to_string()).unwrap_or(peak);
                pause_for(Duration::from_millis(5)).await;
            }
            assert!(child.wait().unwrap().success(), "{line}");
        });
        let cost = cost.await;
        Cost {
            peak_mib: peak,
            ..cost
        }
    }

    /// Runs a baseline and commands in turn. `prepare` comes before each, and gets the last word of a command.
    async fn compare(
        &self,
        label: &str,
        baseline: impl AsyncFn(),
        lines: [&str; 2],
        prepare: impl AsyncFn(Option<&str>),
    ) {
        let (mut bare, mut costs) = (Vec::new(), [Vec::new(), Vec::new()]);
        for _ in 0..ROUNDS {
            prepare(None).await;
            rustix::fs::sync();
            bare.push(measure(baseline()).await);
            for (line, costs) in lines.iter().zip(&mut costs) {
                prepare(line.rsplit(' ').next()).await;
                costs.push(self.run_program(line).await);
            }
        }
        let bare = median(bare);
        self.print(label, bare, bare);
        for (line, costs) in lines.iter().zip(costs) {
            self.print(line, median(costs), bare);
        }
    }

    async fn compare_backups(&self, label: &str, streams: &[String]) {
        let baseline = async || {
            for stream in streams {
                receive(&self.connection, stream).await;
            }
        };
        let remove = async |target: Option<&str>| {
            let _absent = target.map(|name| fs::remove_dir_all(self.directory.path().join(name)));
        };
        let lines = ["backup account all", "backup account --repo points"];
        self.compare(label, baseline, lines, remove).await;
    }

    pub(super) async fn measure_large_commands(&self) {
        self.compare_backups("receive (baseline)", &[STREAM.into()])
            .await;
    }

    pub(super) async fn measure_small_streams(&self) {
        self.delete(STREAM).await;
        let names = Vec::from_iter((0..SMALL_STREAMS).map(|number| format!("SMALL-{number}")));
        for name in &names {
            self.fill(name, 100).await;
        }
        self.compare_backups("200 streams: receive (baseline)", &names)
            .await;
        let baseline = async || {
            for name in &names {
                send(
                    &self.connection,
                    &self.directory.path().join("all").join(name),
                    None,
                )
                .await;
            }
        };
        let delete = async |_: Option<&str>| {
            for name in &names {
                self.delete(name).await;
            }
        };
        let lines = ["restore account all", "restore account --repo points"];
        self.compare("200 streams: send (baseline)", baseline, lines, delete)
            .await;
    }
}
