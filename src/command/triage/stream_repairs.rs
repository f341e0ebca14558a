//! Plans the repair of all damaged streams, asks once, carries the plan out, and counts the result.

mod planning;

use std::path::{Path, PathBuf};

use futures_util::{StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use time::OffsetDateTime;
use time::macros::format_description;

use super::journal_file::JournalFile;
use super::operator::Operator;
use super::restored_queues::RestoredStream;
use super::saved_backups::open_backup;
use crate::cli::Triage as Arguments;
use crate::command::conclusion::Conclusion;
use crate::command::interrupt::supervise_restore;
use crate::command::tally::nanoseconds_of;
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::report::recovery::RecoveryReport;
use crate::report::recovery_plan::PlanReport;
use crate::ui;
use lifeboat_engine::internal::backup::IfExists;
use lifeboat_model::internal::finding::{Finding, Kind, topics};
use lifeboat_model::internal::{count, list_names};
use lifeboat_repair::internal::{AccountTally, Change, Count, RecoveryProgress};
use lifeboat_triage::internal::recovery::{
    Comparison, CountRequest, RepairState, StreamWork, compare_with_plan, count_restored,
};
use lifeboat_triage::internal::{StreamTriage, Triage};
use planning::Plan;

pub(super) struct StreamRepairs<'a> {
    pub(super) arguments: &'a Arguments,
    pub(super) operator: &'a Operator,
    pub(super) file: &'a mut JournalFile,
    pub(super) report: &'a mut RecoveryReport,
    pub(super) triage: &'a Triage,
}

/// Writes the end of each restore to the journal.
struct JournalWriter<'a> {
    file: Mutex<&'a mut JournalFile>,
    report: &'a PlanReport,
}

impl StreamRepairs<'_> {
    /// Shows the plan, and returns the exit code that the recovery would have.
    pub(super) async fn preview(&mut self, work: &[StreamWork]) -> Outcome {
        let plan = self.make_plan(work).await?;
        self.operator.tell(&plan.report.text(self.triage))?;
        plan.refuse_obstacles()?;
        let mut journal = self.file.journal.clone();
        plan.add_to(&mut journal, work);
        Ok(Conclusion::new(
            &self.report.all_findings(&journal),
            &self.arguments.allow.allowances(),
        )
        .exit())
    }

    pub(super) async fn carry_out(&mut self, work: &[StreamWork]) -> Result<(), Failure> {
        let mut plan = self.make_plan(work).await?;
        let is_agreed = |label: &str| self.file.journal.streams.contains_key(label);
        let needs_agreement = plan.report.needs_agreement(is_agreed);
        if needs_agreement || plan.report.has_remarks() {
            let separator = if JournalFile::exists() { "\n" } else { "" };
            self.operator
                .tell(&format!("{separator}{}", plan.report.text(self.triage)))?;
        }
        if needs_agreement {
            self.operator.get_agreement("this plan").await?;
        }
        self.operator
            .unless_stopped(plan.raise_limits(self.arguments))
            .await?;
        plan.add_to(&mut self.file.journal, work);
        if needs_agreement || JournalFile::exists() {
            self.file.save()?;
        }

        let mut failures = self.restore_streams(&plan).await?;
        failures.extend(self.restore_consumers(&plan).await?);
        let counted = self.count_streams(&plan).await;
        if let [first, others @ ..] = &failures[..] {
            others
                .iter()
                .for_each(|failure| ui::status(&format!("error: {failure}")));
            return Err(Failure::new(Exit::Failed, first.clone()));
        }
        counted?;
        plan.refuse_obstacles()
    }

    async fn make_plan(&mut self, work: &[StreamWork]) -> Result<Plan, Failure> {
        let planning = Plan::new(
            self.arguments,
            self.triage,
            &self.file.journal,
            work,
            saved_root()?,
        );
        let plan = self.operator.unless_stopped(planning).await?;
        self.report.plans.push(plan.report.clone());
        Ok(plan)
    }

    /// Returns a sentence for each stream that has failed.
    async fn restore_streams(&mut self, plan: &Plan) -> Result<Vec<String>, Failure> {
        let changes = plan
            .streams
            .forecasts
            .iter()
            .any(|forecast| forecast.change != Change::None);
        let Some(connection) = plan
            .connections
            .accounts
            .values()
            .next()
            .filter(|_| changes)
        else {
            return Ok(Vec::new());
        };
        let writer = JournalWriter {
            file: Mutex::new(self.file),
            report: &plan.report,
        };
        let execution = plan.streams.execute(&writer, self.operator.stop());
        let mut failures = Vec::new();
        for (label, result) in supervise_restore(connection, IfExists::Replace, execution).await? {
            match result {
                Ok(summary) => {
                    let findings = summary.findings.about_stream(&label).into_iter();
                    self.report
                        .findings
                        .extend(findings.filter(|finding| finding.kind() != Kind::Information));
                }
                Err(error) => failures.push(plan.report.describe_failure(&label, &error)),
            }
        }
        Ok(failures)
    }

    async fn restore_consumers(&mut self, plan: &Plan) -> Result<Vec<String>, Failure> {
        let mut failures = Vec::new();
        for repair in plan
            .consumers
            .iter()
            .filter(|repair| repair.forecast.obstacle.is_none())
        {
            let (label, consumer) = (&repair.forecast.stream, &repair.forecast.consumer);
            let directory = plan.report.saved_directory(&format!("{label}.{consumer}"));
            if repair.forecast.replaces_stream {
                self.file.journal.saved_streams.push(directory.clone());
            }
            match repair
                .execute(
                    self.operator,
                    &self.arguments.allow.allowances(),
                    &directory,
                )
                .await
            {
                Ok(()) => {
                    let record = self.file.journal.streams.entry(label.clone()).or_default();
                    record.consumers.insert(consumer.clone());
                    self.file.save()?;
                }
                Err(failure) if failure.exit == Exit::Interrupted => return Err(failure),
                Err(failure) => failures.push(format!(
                    "consumer {label}/{consumer} is not repaired: {failure}"
                )),
            }
        }
        Ok(failures)
    }

    /// A stream that differs from its plan leaves the journal, so that the next run plans for it anew.
    async fn count_streams(&mut self, plan: &Plan) -> Result<(), Failure> {
        let mut all_counts = Vec::new();
        for (account, connection) in &plan.connections.accounts {
            let tallies = AccountTally::new(connection);
            all_counts.extend(Box::pin(self.count_account(plan, account, &tallies)).await?);
        }
        let (mut lacking, mut uncounted) = (Vec::new(), Vec::new());
        for (label, counted) in all_counts {
            let comparison = compare_with_plan(&counted, &self.file.journal.streams[&label]);
            self.report.add_count(label.clone(), counted);
            let is_allowed = self
                .arguments
                .allow
                .allowances()
                .covers(&Finding::new(topics::UNCOUNTED, "").of_stream(&label));
            let records = &mut self.file.journal.streams;
            match comparison {
                Comparison::Lacks(messages) => {
                    lacking.push(format!("{label} by {}", count(messages, "message")));
                    records.remove(&label);
                }
                Comparison::Omitted if !is_allowed => uncounted.push(label),
                Comparison::Failed => uncounted.push(label),
                Comparison::AsPlanned | Comparison::Omitted => {
                    let record = records.entry(label).or_default();
                    record.state = RepairState::Ended;
                    record.counted_ns = Some(nanoseconds_of(OffsetDateTime::now_utc()));
                }
            }
        }
        self.file.save()?;
        if !lacking.is_empty() {
            Err(Failure::new(
                Exit::Failed,
                format!("the count differs from the plan: {}", list_names(lacking)),
            ))
        } else if !uncounted.is_empty() {
            Err(Failure::new(
                Exit::Inconclusive,
                format!(
                    "these streams could not be counted: {}",
                    list_names(uncounted)
                ),
            ))
        } else {
            Ok(())
        }
    }

    /// Counts the restored streams of an account. Returns their labels and counts.
    async fn count_account(
        &self,
        plan: &Plan,
        account: &str,
        tallies: &AccountTally<'_>,
    ) -> Result<Vec<(String, Count)>, Failure> {
        let restored = self.triage.streams.iter().filter(|stream| {
            let record = self.file.journal.streams.get(&stream.label());
            stream.evidence.account_id == account
                && record.is_some_and(|record| record.state == RepairState::Restored)
        });
        let restored: Vec<_> = restored.collect();
        // The backups of an earlier run are exported again, which needs room.
        let has_all_backups = restored
            .iter()
            .all(|stream| plan.streams.backup_of(&stream.label()).is_some());
        let parallel = if has_all_backups {
            tallies.capacity()
        } else {
            1
        };
        let counts = restored.into_iter().map(|stream| async move {
            Box::pin(self.record_restore(plan, stream)).await?;
            ui::status(&format!("counting {}", stream.label()));
            let count = Box::pin(self.count_stream(plan, stream, tallies)).await?;
            Ok((stream.label(), count))
        });
        let counts = futures_util::stream::iter(counts.collect::<Vec<_>>());
        counts.buffered(parallel).try_collect().await
    }

    /// Without the record, a triage can doubt the stream until its next backup. That is no reason to stop.
    async fn record_restore(&self, plan: &Plan, stream: &StreamTriage) -> Result<(), Failure> {
        let restored = RestoredStream {
            connection: &plan.connections.accounts[&stream.evidence.account_id],
            name: &stream.stream,
            sources: &self.file.journal.streams[&stream.label()].sources,
        };
        let recording = async { Ok(restored.record(&self.arguments.backups).await) };
        if let Err(failure) = self.operator.unless_stopped(recording).await? {
            ui::status(&format!(
                "warning: the restore of {} is not recorded: {failure}",
                stream.label()
            ));
        }
        Ok(())
    }

    async fn count_stream(
        &self,
        plan: &Plan,
        stream: &StreamTriage,
        tallies: &AccountTally<'_>,
    ) -> Result<Count, Failure> {
        let label = stream.label();
        let record = &self.file.journal.streams[&label];
        let counting = async {
            let mut backups = plan
                .streams
                .backup_of(&label)
                .map(Path::to_owned)
                .into_iter()
                .collect::<Vec<_>>();
            // An earlier run has restored it, and its merged backup is gone.
            let mut reopened = Vec::new();
            for place in record.sources.iter().filter(|_| backups.is_empty()) {
                let connection = &plan.connections.accounts[&stream.evidence.account_id];
                reopened
                    .push(open_backup(self.arguments, place, &stream.stream, connection).await?);
            }
            backups.extend(reopened.iter().map(|source| source.path.clone()));
            let request = CountRequest {
                stream: &stream.stream,
                record,
                backups,
                began_ns: nanoseconds_of(self.file.began_at),
                work_directory: &std::env::current_dir()?,
            };
            Ok(count_restored(tallies, request).await)
        };
        self.operator.unless_stopped(counting).await
    }
}

impl RecoveryProgress for JournalWriter<'_> {
    fn saved_directory(&self, label: &str) -> PathBuf {
        self.report.saved_directory(label)
    }

    fn restored(&self, label: &str, withdrawn: u64) {
        let mut file = self.file.lock();
        let record = file.journal.streams.entry(label.to_owned()).or_default();
        record.state = RepairState::Restored;
        record.withdrawn = withdrawn;
        // The next run would find the stream healthy, and only leave out its count.
        if let Err(failure) = file.save() {
            ui::status(&format!("warning: {failure}"));
        }
    }
}

/// Returns the directory in which one plan saves the streams that it replaces.
fn saved_root() -> Result<PathBuf, Failure> {
    let format = format_description!("[year][month][day]-[hour][minute][second]");
    let name = format!(
        "lifeboat-replaced-{}",
        OffsetDateTime::now_utc().format(format).unwrap_or_default()
    );
    let numbered = (2..).map(|number| format!("{name}-{number}"));
    let mut names = [name.clone()].into_iter().chain(numbered);
    let unused = names.find(|name| !Path::new(name).exists());
    Ok(std::path::absolute(unused.unwrap_or_default())?)
}
