//! Plans the repairs of all damaged streams and of their copies, upstreams first.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Instant;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _};

use super::forecast::{Change, Forecast};
use super::gather::Witness;
use super::member::{Member, find_relatives};
use super::repair::{Outcome, Relations, Repair};
use super::request::{RecoveryRequest, SystemStream};
use lifeboat_archive::internal::offline::Staging;
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::{
    BackupError, RestorePlan, Result, StreamBackup, TargetAccount,
};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::{Sequences, group_by_upstreams};

/// The number of streams that are read at the same time.
const PARALLEL_READS: usize = 8;

/// The plan of a recovery. Its snapshots and merged backups are removed when it is dropped.
pub struct RecoveryPlan {
    /// The damaged streams, and the others that change, in the order of their repairs.
    pub forecasts: Vec<Forecast>,
    /// Each group follows those with its upstreams.
    pub(super) groups: Vec<Vec<Repair>>,
    /// The streams that the repairs read, by their labels.
    pub upstreams: BTreeMap<String, StreamAddress>,
    pub scratch: Staging,
    pub(super) made_at: Instant,
}

pub struct StreamAddress {
    pub connection: Connection,
    pub name: String,
}

struct Planner<'a> {
    request: RecoveryRequest<'a>,
    /// Each group follows those with its upstreams.
    groups: Vec<Vec<Member<'a>>>,
    /// The relatives that could not be read, by their labels.
    unread: BTreeMap<String, UnreadStream<'a>>,
}

struct UnreadStream<'a> {
    stream: &'a SystemStream,
    reason: String,
}

impl RecoveryPlan {
    /// Reads the damaged streams, their backups and their relatives. It changes nothing. What prevents the repair of a stream is
    /// in its forecast.
    ///
    /// # Errors
    /// If the servers do not list the streams of an account, or the work directory can't be written.
    pub fn new(request: RecoveryRequest<'_>) -> BoxFuture<'_, Result<Self>> {
        Box::pin(async move {
            let scratch = Staging::create_transient(request.work_directory)?;
            let relatives = find_relatives(request.streams);
            let accounts: BTreeSet<_> = relatives.iter().map(|stream| &stream.account).collect();
            let mut targets = BTreeMap::new();
            for (account, connection) in request
                .connections
                .iter()
                .filter(|(account, _)| accounts.contains(account))
            {
                targets.insert(account, TargetAccount::fetch(connection).await?);
            }
            let mut planner = Planner {
                request,
                groups: Vec::new(),
                unread: BTreeMap::new(),
            };
            planner.open(&relatives, &targets, scratch.path()).await;
            planner.read_running().await;
            let mut outcomes = planner.predict().await;
            planner.spread_obstacles(&mut outcomes);
            Ok(planner.finish(outcomes, scratch))
        })
    }

    /// Returns the backup with all that a stream gets back, if it is repaired.
    pub fn backup_of(&self, label: &str) -> Option<&Path> {
        Some(&self.repair_of(label)?.backup.files.path)
    }

    /// Returns the plan for the restore of a stream that has no repaired upstream.
    pub fn restore_plan_of(&self, label: &str) -> Option<&RestorePlan> {
        self.repair_of(label)?.plan.as_ref()
    }

    fn repair_of(&self, label: &str) -> Option<&Repair> {
        self.groups
            .iter()
            .flatten()
            .find(|repair| repair.label == label)
    }
}

impl<'a> Planner<'a> {
    async fn open(
        &mut self,
        relatives: &[&'a SystemStream],
        targets: &'a BTreeMap<&String, TargetAccount>,
        scratch: &Path,
    ) {
        let mut openings = Vec::new();
        for (number, &stream) in relatives.iter().enumerate() {
            match targets.get(&stream.account) {
                Some(target) => openings.push((
                    stream,
                    Member::open(stream, target, scratch.join(number.to_string())).boxed(),
                )),
                None => self.leave_out(stream, String::from("its account needs a --context")),
            }
        }
        let (streams, openings): (Vec<_>, Vec<_>) = openings.into_iter().unzip();
        let mut members = Vec::new();
        for (stream, opened) in streams.into_iter().zip(run_all(openings).await) {
            match opened {
                Ok(member) => members.push((
                    stream.label.clone(),
                    member.upstreams().into_values().collect(),
                    member,
                )),
                Err(error) => self.leave_out(stream, reason_of(error)),
            }
        }
        self.groups = group_by_upstreams(members);
    }

    /// Copies are read before their upstreams, so that only an accident puts one ahead.
    async fn read_running(&mut self) {
        let backups = self
            .groups
            .iter()
            .flatten()
            .flat_map(|member| &member.backups);
        let largest_backup = backups.map(StreamBackup::bytes).max().unwrap_or(0);
        for mut group in std::mem::take(&mut self.groups).into_iter().rev() {
            let readings = group
                .iter_mut()
                .map(|member| member.read_running(largest_backup).boxed());
            let results = run_all(readings.collect()).await;
            let mut read = Vec::new();
            for (member, result) in group.into_iter().zip(results) {
                match result {
                    Ok(()) => read.push(member),
                    Err(error) => self.leave_out(member.stream, reason_of(error)),
                }
            }
            self.groups.insert(0, read);
        }
    }

    fn leave_out(&mut self, stream: &'a SystemStream, reason: String) {
        self.unread
            .insert(stream.label.clone(), UnreadStream { stream, reason });
    }

    async fn predict(&self) -> BTreeMap<String, Outcome> {
        let mut outcomes = BTreeMap::new();
        for (level, group) in self.groups.iter().enumerate() {
            let predictions = group.iter().map(|member| {
                member
                    .predict(self.relations_of(member, level, &outcomes))
                    .boxed()
            });
            let results = run_all(predictions.collect()).await;
            for (member, result) in group.iter().zip(results) {
                let label = &member.stream.label;
                let outcome =
                    result.unwrap_or_else(|error| Outcome::refused(label, reason_of(error)));
                outcomes.insert(label.clone(), outcome);
            }
        }
        outcomes
    }

    fn relations_of<'r>(
        &'r self,
        member: &Member<'_>,
        level: usize,
        earlier: &'r BTreeMap<String, Outcome>,
    ) -> Relations<'r> {
        let SystemStream { label, account, .. } = member.stream;
        let is_queue = member
            .config()
            .is_ok_and(|config| StreamConfig::of(&config).is_queue());
        let mut relations = Relations {
            earlier,
            has_copies: self.request.streams.iter().any(|copy| copy.copies(label)),
            witnesses: Vec::new(),
            later_copies: BTreeSet::new(),
            harms: Vec::new(),
            request: self.request,
        };
        let describe_harm = |copy: &str, reason: &str| {
            format!("its copy {copy} can skip or repeat messages afterwards, because {reason}")
        };
        for copy in self
            .groups
            .iter()
            .skip(level + 1)
            .flatten()
            .filter(|copy| copy.stream.copies(label))
        {
            let links = copy.links_to(label);
            let is_handled = !copy.backups.is_empty() || (!links.is_empty() && !is_queue);
            if copy.stream.account == *account {
                relations
                    .later_copies
                    .extend(is_handled.then(|| copy.stream.name.clone()));
            } else if !is_handled {
                relations.harms.push(describe_harm(
                    &copy.stream.label,
                    "the two can't be compared",
                ));
            }
            for link in links {
                let witnesses = copy
                    .running
                    .iter()
                    .chain(&copy.backups)
                    .map(|content| Witness {
                        label: copy.stream.label.clone(),
                        link: link.clone(),
                        content: content.clone(),
                    });
                relations.witnesses.extend(witnesses);
            }
        }
        relations
            .witnesses
            .sort_by_key(|witness| !witness.link.is_mirror());
        // The plan of the restore checks the other copies in its own account.
        for UnreadStream { stream, reason } in self.unread.values() {
            if stream.copies(label) && stream.account != *account {
                relations.harms.push(describe_harm(
                    &stream.label,
                    &format!("it was not read ({reason})"),
                ));
            }
        }
        relations
    }

    /// A stream and its running copies are repaired together, or not at all.
    fn spread_obstacles(&self, outcomes: &mut BTreeMap<String, Outcome>) {
        let damaged = self
            .unread
            .iter()
            .filter(|(_, unread)| unread.stream.loss.is_some());
        let mut refused: Vec<_> = damaged.map(|(label, _)| label.clone()).collect();
        let members = || self.groups.iter().flatten();
        let labels = members().map(|member| &member.stream.label);
        refused.extend(
            labels
                .filter(|label| outcomes[*label].forecast.obstacle.is_some())
                .cloned(),
        );

        while let Some(cause) = refused.pop() {
            let running_cause =
                members().find(|member| member.stream.label == cause && member.info().is_some());
            let upstreams = running_cause.map(Member::upstreams).unwrap_or_default();
            for member in members() {
                let label = &member.stream.label;
                let is_copy = member.stream.copies(&cause);
                let is_upstream = upstreams.values().any(|upstream| upstream == label);
                if (is_copy || is_upstream) && outcomes[label].repair.is_some() {
                    let reason = format!("it has to be repaired together with {cause}");
                    outcomes.insert(label.clone(), Outcome::refused(label, reason));
                    refused.push(label.clone());
                }
            }
        }
    }

    fn finish(self, mut outcomes: BTreeMap<String, Outcome>, scratch: Staging) -> RecoveryPlan {
        let mut plan = RecoveryPlan {
            forecasts: Vec::new(),
            groups: Vec::new(),
            upstreams: BTreeMap::new(),
            scratch,
            made_at: Instant::now(),
        };
        for group in &self.groups {
            let mut repairs = Vec::new();
            for member in group {
                let SystemStream { label, name, .. } = member.stream;
                let address = StreamAddress {
                    connection: member.target.connection.clone(),
                    name: name.clone(),
                };
                plan.upstreams.insert(label.clone(), address);
                let Some(Outcome {
                    forecast, repair, ..
                }) = outcomes.remove(label)
                else {
                    continue;
                };
                repairs.extend(repair);
                let has_news = forecast.change != Change::None
                    || forecast.obstacle.is_some()
                    || !forecast.warnings.is_empty();
                plan.forecasts
                    .extend((has_news || member.loss().is_some()).then_some(forecast));
            }
            plan.groups.push(repairs);
        }
        let damaged = self
            .unread
            .into_iter()
            .filter(|(_, unread)| unread.stream.loss.is_some());
        plan.forecasts
            .extend(damaged.map(|(label, unread)| Forecast::refused(&label, unread.reason)));
        plan
    }
}

impl Outcome {
    fn refused(label: &str, obstacle: String) -> Self {
        Self {
            forecast: Forecast::refused(label, obstacle),
            content: None,
            withdrawn: Sequences::new(),
            repair: None,
        }
    }
}

async fn run_all<T>(jobs: Vec<BoxFuture<'_, T>>) -> Vec<T> {
    futures_util::stream::iter(jobs)
        .buffered(PARALLEL_READS)
        .collect()
        .await
}

/// The forecast names the stream itself.
fn reason_of(error: BackupError) -> String {
    if let BackupError::NotRestorable { reasons, .. } = error {
        return reasons;
    }
    error.to_string()
}
