//! Runs one case: fills an account, backs it up while clients use it, deletes it, restores it, and checks the result.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use lifeboat_client::internal::{Connection, SnapshotOptions};
use lifeboat_engine::internal::backup::{
    AccountOptions, AccountRestoreOptions, BackupOptions, RestoreOptions, back_up_account,
    plan_account, restore_account,
};
use lifeboat_model::internal::NameFilter;
use lifeboat_model::internal::finding::Kind;
use lifeboat_wait::pause_for;
use memchr::memmem;
use time::OffsetDateTime;

use crate::account::WINDOW_BYTES;
use crate::case::{Case, Hold, Point};
use crate::client::{Result, TIMEOUT, View};
use crate::message::{Id, marker};
use crate::model::Model;
use crate::points::Points;
use crate::proxy::{Proxy, Trigger};
use crate::servers::Servers;
use crate::system::System;
use crate::violation::{Rule, Violations};
use crate::workload::Workload;

const PARALLEL_STREAMS: usize = 4;

/// Counts the races that really happened.
#[derive(Debug, Default)]
pub(crate) struct Races {
    /// Holds that the backup reached.
    pub(crate) holds: u32,
    /// Holds during which a stream changed.
    pub(crate) changes: u32,
    /// Holds during which the server had begun a snapshot and could not end it.
    pub(crate) stalls: u32,
    /// Stalled snapshots that lack a message that was removed meanwhile, or contain one that was added.
    pub(crate) torn_snapshots: u32,
    /// Streams whose changes a point has saved without a snapshot.
    pub(crate) increments: u32,
    /// Backups that have sent a direct get.
    pub(crate) direct_gets: u32,
}

pub(crate) async fn run_case(servers: &mut Servers, case: &Case, races: &mut Races) -> Violations {
    static NUMBER: AtomicU32 = AtomicU32::new(1);
    let model = Model::new(case.clone(), NUMBER.fetch_add(1, Ordering::Relaxed));
    let mut workload = Workload::new(servers, model);
    let mut violations = Violations::default();
    if let Err(error) = workload.run_case(races, &mut violations).await {
        violations.add(Rule::Inconclusive, error);
    }
    servers.client = workload.client;
    violations
}

impl Workload<'_> {
    async fn run_case(&mut self, races: &mut Races, violations: &mut Violations) -> Result<()> {
        let case = self.model.case.clone();
        self.client.wipe().await?;
        self.create_streams().await?;
        self.create_consumers(false).await?;
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("backup");
        let mut points = None;
        if case.points {
            points = Some(Points::create(directory.path(), backup_options(&case)).await);
        }
        self.add_point(points.as_ref(), violations).await?;
        self.run(&case.early).await?;
        self.create_consumers(true).await?;
        if !case.batches {
            self.add_ballast().await?;
        }
        let (first, second) = case.before.split_at(case.before.len() / 2);
        self.add_point(points.as_ref(), violations).await?;
        self.run(first).await?;
        self.add_point(points.as_ref(), violations).await?;
        if case.batches {
            self.servers.delay_last_node().await;
            self.add_ballast().await?;
        }
        self.run(second).await?;

        self.model.record_state();
        if !self
            .back_up((&path, points.as_ref()), races, violations)
            .await?
        {
            return Ok(());
        }
        // The times of points are rounded up to milliseconds.
        pause_for(Duration::from_millis(2)).await;
        let time = OffsetDateTime::now_utc();
        self.observe().await?;
        self.client.wipe().await?;
        if let Some(points) = points {
            let connection = self.servers.connect_engine(self.servers.url()).await?;
            if let Err(error) = points.export(&connection, time, &path).await {
                violations.add(Rule::FalseAlarm, format!("export: {error}"));
                return Ok(());
            }
        }
        match self.restore(&path, violations).await? {
            Some(notes) => self.check_restored(&notes, violations).await,
            None => Ok(()),
        }
    }

    async fn add_point(&self, points: Option<&Points>, violations: &mut Violations) -> Result<()> {
        if let Some(points) = points {
            let connection = self.servers.connect_engine(self.servers.url()).await?;
            let added = points.add(&connection).await;
            for alarm in
                added.map_or_else(|error| vec![error.to_string()], |round| alarms_of(&round))
            {
                self.add_alarm("earlier point", &alarm, violations);
            }
        }
        Ok(())
    }

    /// A point is right to report the messages that the workload has deleted or purged, and the jobs that a full queue has dropped.
    fn add_alarm(&self, of: &str, alarm: &str, violations: &mut Violations) {
        let is_true = |name| alarm.starts_with(&format!("{name} lost "));
        let streams = self.model.case.streams.iter().enumerate();
        let limited: Vec<_> = streams
            .filter(|(_, settings)| {
                settings.kind.is_queue() && settings.max_msgs.or(settings.max_bytes).is_some()
            })
            .map(|(stream, _)| self.model.name(stream))
            .collect();
        let is_eviction = alarm.contains("had received them") && limited.iter().any(is_true);
        if !(self.reduced.iter().any(is_true) || is_eviction) || alarm.contains("The consumer") {
            violations.add(Rule::FalseAlarm, format!("{of}: {alarm}"));
        }
    }

    async fn connect_system(&self, url: &str) -> Result<Option<System>> {
        match self.model.case.system {
            true => System::connect(self.servers, url).await.map(Some),
            false => Ok(None),
        }
    }

    fn trigger(&self, hold: &Hold) -> Trigger {
        let name = self.model.name(hold.stream);
        if self.model.case.points {
            let info = format!("$JS.API.STREAM.INFO.{name}");
            return match hold.point {
                Point::BeforeSnapshot => Trigger::Before(info),
                Point::InSnapshot => Trigger::Before(format!("$JS.API.STREAM.MSG.GET.{name}")),
                Point::AfterSnapshot(requests) => Trigger::After(info, requests),
            };
        }
        let snapshot = format!("$JS.API.STREAM.SNAPSHOT.{name}");
        match hold.point {
            Point::BeforeSnapshot => Trigger::Before(snapshot),
            Point::InSnapshot if self.has_snapshots(hold.stream) => {
                Trigger::Stalled(snapshot, self.window())
            }
            Point::InSnapshot => Trigger::Before(format!("$JS.API.STREAM.MSG.GET.{name}")),
            Point::AfterSnapshot(requests) => Trigger::After(snapshot, requests),
        }
    }

    /// Returns whether there is a backup of every stream.
    async fn back_up(
        &mut self,
        (path, points): (&Path, Option<&Points>),
        races: &mut Races,
        violations: &mut Violations,
    ) -> Result<bool> {
        let holds = self.model.case.during.clone();
        let triggers = holds.iter().map(|hold| self.trigger(hold)).collect();
        let mut proxy = Proxy::start(&self.servers.url(), triggers).await;
        let connection = self.servers.connect_engine(proxy.url.clone()).await?;
        let options = backup_options(&self.model.case);
        let system = self.connect_system(&proxy.url).await?;
        let (ended, mut has_ended) = tokio::sync::oneshot::channel::<()>();
        let backup = async {
            let _ended = ended;
            match &system {
                Some(system) => {
                    tokio::time::timeout(4 * TIMEOUT, system.save(path, &options)).await
                }
                None => {
                    tokio::time::timeout(4 * TIMEOUT, save(&connection, (path, points), &options))
                        .await
                }
            }
        };
        let mut stalled = Vec::new();
        let operations = async {
            loop {
                let held = tokio::select! {
                    Some(held) = proxy.holds.recv() => held,
                    _ = &mut has_ended => return Result::Ok(()),
                };
                let hold = &holds[held.trigger];
                let ids = |model: &Model| model.views.iter().map(View::ids).collect::<Vec<_>>();
                let before = ids(&self.model);
                self.was_quiet = false;
                self.run(&hold.operations).await?;
                let after = ids(&self.model);
                races.holds += 1;
                races.changes += u32::from(before != after);
                if let Some(snapshot) = held
                    .snapshot
                    .clone()
                    .filter(|snapshot| !snapshot.lock().unwrap().has_ended)
                {
                    stalled.push((
                        snapshot,
                        before[hold.stream].clone(),
                        after[hold.stream].clone(),
                    ));
                }
            }
        };
        let (summary, operations) = tokio::join!(backup, operations);
        self.servers.cluster.heal().await;
        races.direct_gets += u32::from(proxy.has_seen_direct_get());
        operations?;
        for (snapshot, before, after) in stalled {
            races.stalls += 1;
            races.torn_snapshots +=
                u32::from(is_torn(&snapshot.lock().unwrap().bytes, &before, &after));
        }
        let (alarms, saved, increments) = summary.map_err(|_| "the backup did not end")?;
        races.increments += increments;
        for alarm in alarms {
            self.add_alarm("backup", &alarm, violations);
        }
        if saved != self.model.views.len() && violations.0.is_empty() {
            violations.add(
                Rule::MessageLost,
                format!("the backup has only {saved} streams"),
            );
        }
        Ok(saved == self.model.views.len())
    }

    /// Returns the notes of the plan if every stream was restored.
    async fn restore(&self, path: &Path, violations: &mut Violations) -> Result<Option<String>> {
        let connection = self.servers.connect_engine(self.servers.url()).await?;
        let options = AccountRestoreOptions {
            names: NameFilter::default(),
            jobs: PARALLEL_STREAMS,
            all_or_nothing: true,
            // Comparing every replica takes two elections for each stream.
            stream: RestoreOptions {
                every_replica: false,
                ..RestoreOptions::default()
            },
        };
        let mut notes = Vec::new();
        let system = self.connect_system(&self.servers.url()).await?;
        let restore = async {
            if let Some(system) = &system {
                return system.restore(path, &options, &mut notes).await;
            }
            let plan = plan_account(&connection, path, &options).await?;
            plan.check(true)?;
            notes.extend(plan.all_findings().texts(Kind::Information));
            restore_account(&connection, plan, &options, &(), std::future::pending()).await
        };
        let restored = tokio::time::timeout(4 * TIMEOUT, restore).await;
        let mut alarm = |text: &dyn std::fmt::Display| {
            violations.add(Rule::FalseAlarm, format!("restore: {text}"))
        };
        let summary = match restored.map_err(|_| "the restore did not end")? {
            Ok(summary) => summary,
            Err(error) => {
                alarm(&error);
                return Ok(None);
            }
        };
        summary.failed.values().for_each(|error| alarm(error));
        let findings = summary.all_findings();
        let alarms = findings
            .iter()
            .filter(|finding| finding.kind() != Kind::Information);
        alarms.for_each(|finding| alarm(finding));
        Ok(summary.failed.is_empty().then(|| notes.join("; ")))
    }
}

/// Returns the alarms, the number of saved streams, and the number of those without a snapshot.
async fn save(
    connection: &Connection,
    (path, points): (&Path, Option<&Points>),
    options: &AccountOptions,
) -> (Vec<String>, usize, u32) {
    let failed = |error: &dyn std::fmt::Display| (vec![error.to_string()], 0, 0);
    let Some(points) = points else {
        let summary = back_up_account(connection, path, options, &()).await;
        return summary.map_or_else(
            |error| failed(&error),
            |summary| {
                (
                    summary.record.missing().sentences(),
                    summary.streams.len(),
                    0,
                )
            },
        );
    };
    match points.add(connection).await {
        Ok(round) => {
            let increments = round.point.changed_streams().count() - round.snapshots.len();
            (
                alarms_of(&round),
                round.point.streams().count(),
                increments.try_into().unwrap(),
            )
        }
        Err(error) => failed(&error),
    }
}

fn backup_options(case: &Case) -> AccountOptions {
    let snapshot = SnapshotOptions {
        no_consumers: false,
        chunk_bytes: Some(WINDOW_BYTES / 2),
        window_bytes: Some(WINDOW_BYTES),
    };
    AccountOptions {
        names: NameFilter::default(),
        jobs: if case.parallel { PARALLEL_STREAMS } else { 1 },
        resume: false,
        stream: BackupOptions {
            snapshot,
            // The model knows every job, so a missing one fails the case in any event.
            accepts_jobs_in_transit: true,
            ..BackupOptions::default()
        },
    }
}

/// Whether a snapshot shows a change that was made after the server had begun to send it.
fn is_torn(snapshot: &[u8], before: &BTreeSet<Id>, after: &BTreeSet<Id>) -> bool {
    let contains = |id: &Id| memmem::find(snapshot, &marker(*id).as_bytes()[2..12]).is_some();
    !before.difference(after).all(contains) || after.difference(before).any(contains)
}

fn alarms_of(round: &lifeboat_repository::internal::Round) -> Vec<String> {
    let findings = round.findings().into_iter();
    let alarms = findings
        .filter(|finding| finding.topic != lifeboat_model::internal::finding::topics::POINT_NOTE);
    alarms.map(|finding| finding.text).collect()
}
