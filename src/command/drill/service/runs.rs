//! Saves and runs the drills of a service, and announces each result at once.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use lifeboat_check::history::{TimedEvent, read_history};
use lifeboat_spec::internal::access::remove_secrets;
use lifeboat_wait::pause_for;
use parking_lot::Mutex;

use super::super::init::files::create;
use crate::command::Failure;
use crate::command::paths::cannot;
use crate::drill::run_drill;
use crate::environment::{DrillSettings, Silent};
use crate::exit::Exit;
use crate::report::drills::service::{explain, verdict_text};
use crate::ui;
use lifeboat_drill::internal::scenario::Source;
use lifeboat_lab::internal::scheduler::{ResourceCost, ResourcePool};
use lifeboat_lab::internal::service::{
    Batch, DrillRow, Profile, Service, ServiceDrill, Verdict, reached_calls,
};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct ServiceRunner<'a> {
    pub(super) service: &'a Service,
    pub(super) directory: &'a Path,
    pub(super) settings: DrillSettings,
    pub(super) shows_progress: bool,
}

struct FinishedRun {
    batch: Batch,
    row: DrillRow,
    history: Vec<TimedEvent>,
}

/// The results of the faults so far.
struct Tally {
    faults: usize,
    rows: Vec<DrillRow>,
    /// The runs with several faults that have failed.
    shared_failures: Vec<(Batch, DrillRow)>,
    /// The runs whose service has exited beside other drills, which can have had its port.
    collisions: Vec<Batch>,
}

impl ServiceRunner<'_> {
    pub(super) async fn run_without_fault(&self) -> Result<(DrillRow, Profile), Failure> {
        let batch = Batch::single(ServiceDrill::NoFault);
        let source = self.save(&batch, &Profile::default())?;
        ui::status(&format!(
            "starting the service on nats-server {}, first without a fault",
            self.settings.server.version
        ));
        let run = self.run(batch, &source).await?;
        announce(&run.row, "");
        Ok((run.row, Profile::of(self.service, &run.history)))
    }

    pub(super) async fn run_all(
        &self,
        batches: Vec<Batch>,
        profile: &Profile,
        jobs: Option<usize>,
    ) -> Result<Vec<DrillRow>, Failure> {
        let mut tally = Tally {
            faults: batches.iter().map(|batch| batch.faults.len()).sum(),
            rows: Vec::new(),
            shared_failures: Vec::new(),
            collisions: Vec::new(),
        };
        for batch in batches.iter().filter(|batch| batch.is_shared()) {
            for fault in &batch.faults {
                self.save(&Batch::single(*fault), profile)?;
            }
        }
        let jobs = if tally.faults == 1 { Some(1) } else { jobs };
        self.run_together(batches, profile, jobs, &mut tally)
            .await?;
        let collisions = std::mem::take(&mut tally.collisions);
        self.run_together(collisions, profile, Some(1), &mut tally)
            .await?;
        let mut rows = tally.into_rows();
        self.confirm_failures(&mut rows, profile).await?;
        Ok(rows)
    }

    /// Repeats the drills that can have failed because they have skipped a wait. That is slow, so it stops at a sure failure.
    async fn confirm_failures(
        &self,
        rows: &mut [DrillRow],
        profile: &Profile,
    ) -> Result<(), Failure> {
        // Each crash costs a whole `ack_wait`.
        rows.sort_by_key(|row| row.drill == ServiceDrill::Crash);
        let is_sure = |row: &DrillRow| row.verdict() == Verdict::Fail && !row.depends_on_timers();
        while !rows.iter().any(is_sure)
            && let Some(row) = rows.iter_mut().find(|row| row.depends_on_timers())
        {
            let name = row.drill.name();
            ui::status(&format!(
                "{name}: a lease can explain that failure, so the drill runs again with real timers"
            ));
            let batch = Batch::with_real_timers(row.drill);
            let source = self.save(&batch, profile)?;
            *row = self.run(batch, &source).await?.row;
            announce(row, "");
        }
        Ok(())
    }

    async fn run_together(
        &self,
        batches: Vec<Batch>,
        profile: &Profile,
        jobs: Option<usize>,
        tally: &mut Tally,
    ) -> Result<(), Failure> {
        let pool = ResourcePool::for_jobs(jobs);
        let unfinished = Mutex::new(BTreeSet::new());
        let start = async |batch: Batch| {
            let source = self.save(&batch, profile)?;
            let _permit = pool.acquire(ResourceCost::of(&source.scenario)).await;
            unfinished.lock().insert(batch.drill);
            self.run(batch, &source).await
        };
        let mut running: FuturesUnordered<_> = batches.into_iter().map(&start).collect();
        loop {
            let run = tokio::select! {
                run = running.next() => run,
                () = pause_for(PROGRESS_INTERVAL), if self.shows_progress => {
                    let names: Vec<_> = unfinished.lock().iter().map(|drill| drill.name()).collect();
                    ui::status(&format!("waiting for {}", names.join(", ")));
                    continue;
                }
            };
            let Some(FinishedRun {
                batch,
                row,
                history,
            }) = run.transpose()?
            else {
                return Ok(());
            };
            unfinished.lock().remove(&batch.drill);
            let name = batch.drill.name();
            if jobs != Some(1) && row.may_be_collision() {
                ui::status(&format!(
                    "{name}: the service exited, so the drill will run again alone"
                ));
                tally.collisions.push(batch);
            } else if !batch.is_shared() {
                tally.add(row);
            } else if row.is_flawless() {
                let orders = self.service.count_orders(&batch, profile, &history);
                for (fault, orders) in batch.faults.iter().zip(orders) {
                    tally.add(row.share(*fault, orders));
                }
            } else {
                ui::status(&format!(
                    "{name}: each of these faults now gets its own drill"
                ));
                running.extend(batch.faults.iter().copied().map(Batch::single).map(&start));
                if row.verdict() == Verdict::Fail && !row.depends_on_timers() {
                    tally.shared_failures.push((batch, row));
                }
            }
        }
    }

    /// A drill that runs again replaces its file.
    fn save(&self, batch: &Batch, profile: &Profile) -> Result<Source, Failure> {
        let path = self.directory.join(format!("{}.toml", batch.drill.name()));
        let text = self.service.scenario(batch, profile);
        let _replaced = std::fs::remove_file(&path);
        create(&path, &remove_secrets(&text), 0o600)
            .map_err(|error| cannot("write", &path, &error))?;
        Ok(Source::parse(&path, text)?)
    }

    async fn run(&self, batch: Batch, source: &Source) -> Result<FinishedRun, Failure> {
        let run = run_drill(source, &self.settings, Arc::new(Silent)).await?;
        let history = read_history(&run.artifacts.join("history.jsonl"));
        let history = history.map_err(|error| Failure::new(Exit::Unexpected, error))?;
        let row = DrillRow {
            drill: batch.drill,
            delivery: run.delivery.clone().unwrap_or_default(),
            reached_calls: reached_calls(&history),
            run,
        };
        Ok(FinishedRun {
            batch,
            row,
            history,
        })
    }
}

impl Tally {
    fn add(&mut self, row: DrillRow) {
        announce(&row, &format!("[{}/{}] ", self.rows.len() + 1, self.faults));
        self.rows.push(row);
    }

    /// A run with several faults has its own row if none of them fails alone.
    fn into_rows(mut self) -> Vec<DrillRow> {
        for (batch, row) in self.shared_failures {
            let mut singles = self
                .rows
                .iter()
                .filter(|single| batch.faults.contains(&single.drill));
            if singles.all(|single| single.verdict() != Verdict::Fail) {
                self.rows.push(row);
            }
        }
        self.rows
    }
}

fn announce(row: &DrillRow, position: &str) {
    let cause = explain(row).map_or_else(String::new, |explanation| {
        format!(", {}", explanation.cause)
    });
    ui::status(&format!(
        "{position}{}: {}{cause}",
        row.drill.name(),
        verdict_text(row.verdict())
    ));
}
