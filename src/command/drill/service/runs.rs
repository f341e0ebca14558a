//! Saves and runs the drills of a service, and announces each result at once.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use lifeboat_drill::internal::access::remove_secrets;
use lifeboat_wait::pause_for;
use parking_lot::Mutex;

use super::super::init::files::create;
use crate::command::Failure;
use crate::command::paths::cannot;
use crate::drill::run_drill;
use crate::environment::{DrillSettings, Silent};
use crate::report::service::explain;
use crate::scenario::Source;
use crate::scheduler::{ResourceCost, ResourcePool};
use crate::service::{DrillRow, Profile, Service, ServiceDrill};
use crate::ui;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct ServiceRunner<'a> {
    pub(super) service: &'a Service,
    pub(super) directory: &'a Path,
    pub(super) settings: DrillSettings,
    pub(super) shows_progress: bool,
}

impl ServiceRunner<'_> {
    pub(super) async fn run_without_fault(&self) -> Result<DrillRow, Failure> {
        let drill = ServiceDrill::NoFault;
        let source = self.save(drill, &Profile::default())?;
        ui::status(&format!(
            "starting the service on nats-server {}, first without a fault",
            self.settings.server.version
        ));
        let row = self.run(drill, &source).await?;
        announce(&row, "");
        Ok(row)
    }

    /// A service that exits beside other drills runs again alone, because they can have had its port.
    pub(super) async fn run_all(
        &self,
        drills: &[ServiceDrill],
        profile: &Profile,
        jobs: Option<usize>,
    ) -> Result<Vec<DrillRow>, Failure> {
        let sources = drills
            .iter()
            .map(|drill| Ok((*drill, self.save(*drill, profile)?)));
        let mut sources: Vec<_> = sources.collect::<Result<_, Failure>>()?;
        let mut rows = Vec::new();
        if jobs != Some(1) && drills.len() > 1 {
            let is_final = |row: &DrillRow| !row.may_be_collision();
            self.run_together(&sources, jobs, is_final, &mut rows)
                .await?;
            sources.retain(|(drill, _)| rows.iter().all(|row| row.drill != *drill));
        }
        self.run_together(&sources, Some(1), |_| true, &mut rows)
            .await?;
        Ok(rows)
    }

    async fn run_together(
        &self,
        sources: &[(ServiceDrill, Source)],
        jobs: Option<usize>,
        is_final: impl Fn(&DrillRow) -> bool,
        rows: &mut Vec<DrillRow>,
    ) -> Result<(), Failure> {
        let total = rows.len() + sources.len();
        let pool = ResourcePool::for_jobs(jobs);
        let unfinished = Mutex::new(BTreeSet::new());
        let mut running =
            FuturesUnordered::from_iter(sources.iter().map(async |(drill, source)| {
                let _permit = pool.acquire(ResourceCost::of(&source.scenario)).await;
                unfinished.lock().insert(*drill);
                self.run(*drill, source).await
            }));
        loop {
            let row = tokio::select! {
                row = running.next() => row,
                () = pause_for(PROGRESS_INTERVAL), if self.shows_progress => {
                    let names: Vec<_> = unfinished.lock().iter().map(|drill| drill.name()).collect();
                    ui::status(&format!("waiting for {}", names.join(", ")));
                    continue;
                }
            };
            let Some(row) = row.transpose()? else {
                return Ok(());
            };
            unfinished.lock().remove(&row.drill);
            if is_final(&row) {
                announce(&row, &format!("[{}/{total}] ", rows.len() + 1));
                rows.push(row);
            } else {
                ui::status(&format!(
                    "{}: the service exited, so the drill will run again alone",
                    row.drill.name()
                ));
            }
        }
    }

    fn save(&self, drill: ServiceDrill, profile: &Profile) -> Result<Source, Failure> {
        let path = self.directory.join(format!("{}.toml", drill.name()));
        let text = self.service.scenario(drill, profile);
        create(&path, &remove_secrets(&text), 0o600)
            .map_err(|error| cannot("write", &path, &error))?;
        Ok(Source::parse(&path, text)?)
    }

    async fn run(&self, drill: ServiceDrill, source: &Source) -> Result<DrillRow, Failure> {
        let run = run_drill(source, &self.settings, Arc::new(Silent)).await?;
        let delivery = run.delivery.clone().unwrap_or_default();
        Ok(DrillRow {
            drill,
            run,
            delivery,
        })
    }
}

fn announce(row: &DrillRow, position: &str) {
    let cause = explain(row).map_or_else(String::new, |explanation| {
        format!(", {}", explanation.cause)
    });
    ui::status(&format!(
        "{position}{}: {}{cause}",
        row.drill.name(),
        row.verdict()
    ));
}
