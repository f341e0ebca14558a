//! `restore system`: restores the JWTs and the streams of all accounts.

use std::collections::BTreeMap;
use std::path::PathBuf;

use futures_util::FutureExt as _;
use glob::Pattern;

use super::account::{exit_of_not_restorable, report_failures};
use super::permissions::{permissions_to_grant, report_permissions};
use super::stream::{check_keep_newer, restore_options};
use crate::cli::RestoreSystem;
use crate::command::conclusion::Conclusion;
use crate::command::drill_backups::refuse_backup_of_drill;
use crate::command::interrupt::supervise_restore;
use crate::command::output::{print_result, start_output};
use crate::command::replaced_streams::ReplacedStreams;
use crate::command::repo_source::Source;
use crate::command::tally::{Repairs, exit_of_tally};
use crate::command::{Failure, Outcome, interruption, unless, worst_exit};
use crate::exit::Exit;
use crate::report::tally::{TallyRow, with_tally_json, with_tally_text};
use crate::report::{system_plan_json, system_plan_text, system_restore_json, system_restore_text};
use crate::ui::{self, AccountBars};
use lifeboat_archive::internal::offline::{SystemFiles, SystemRecord};
use lifeboat_engine::internal::backup::{
    AccountRestoreSummary, BackupError, IfExists, MissingPermissions,
};
use lifeboat_engine::internal::system::{
    Logins, SystemConnection, SystemPlan, SystemRestoreOptions, SystemRestoreSummary, plan_system,
    restore_system,
};
use lifeboat_model::internal::finding::{Findings, topics};
use lifeboat_repair::internal::Count;

pub(crate) async fn run(arguments: RestoreSystem) -> Outcome {
    let can_draw = start_output(&arguments.output);
    let stop = interruption().shared();
    let planning = async {
        let (system, logins) = arguments.connect.open().await?;
        let (options, source) = open_source(&arguments, &system).await?;
        let backup = SystemFiles::open(&source.path)?;
        let plan = plan_system(&system, &logins, &backup, &options)
            .await
            .map_err(reword)?;
        Ok::<_, Failure>((system, logins, options, source, backup.record, plan))
    };
    let (system, logins, options, source, mut record, plan) = tokio::select! {
        planned = planning => planned?,
        () = stop.clone() => return Err(BackupError::Interrupted.into()),
    };
    if options.only_jwts {
        record.ignore_lacks_of(|_, account| account.jwt.is_some());
    }
    let allowances = &options.stream.allowances;
    let expected = check_plan(&arguments, &options, &plan, &record, &source)?;
    if arguments.restore.dry_run {
        Conclusion::new(&findings_of_backup(&record, &source), allowances).report();
        return Ok(source.exit(expected));
    }
    let replaced = ReplacedStreams::for_repositories(
        arguments.source.repo.as_slice(),
        options.stream.keep_old.as_deref(),
    )
    .await?;
    let bars = AccountBars::new(can_draw);
    let repair = SystemRepair::begin(&source, &plan, &record);
    let summary = supervise_restore(
        system.connection(),
        options.stream.if_exists,
        restore_system(&system, &logins, plan, &options, &bars, stop.clone()),
    )
    .await;
    bars.clear();
    let mut summary = summary
        .inspect_err(|_| ui::status("what was restored or pushed so far stays; --resume continues"))
        .map_err(reword)?;
    let mut rows = Vec::new();
    if arguments.restore.ends_with_tally() {
        rows = unless(stop, repair.count(&system, &logins, &summary).map(Ok)).await?;
    }
    let accounts = summary.accounts.values_mut();
    let directories = accounts.flat_map(AccountRestoreSummary::replaced_backups_mut);
    replaced.protect(directories.collect())?;
    let mut findings = findings_of_backup(&record, &source);
    for (name, account) in &summary.accounts {
        findings.extend(account.all_findings().in_account(name));
    }
    let conclusion = Conclusion::new(&findings, allowances).folded();
    let json = || with_tally_json(source.add_to(system_restore_json(&summary, &record)), &rows);
    let text = || with_tally_text(system_restore_text(&summary), &rows);
    let exit = conclusion.print(&arguments.output, json, text)?;
    let exits = [exit, report_accounts(&summary), exit_of_tally(&rows)];
    Ok(source.exit(worst_exit(exits)))
}

/// Prints the plan of a dry run, and fails if the restore is refused. Returns the exit code that the restore would have.
fn check_plan(
    arguments: &RestoreSystem,
    options: &SystemRestoreOptions,
    plan: &SystemPlan,
    record: &SystemRecord,
    source: &Source,
) -> Outcome {
    report_permissions(missing_permissions(plan, arguments.restore.dry_run));
    let checked = plan.check(options.all_or_nothing);
    let mut findings = findings_of_backup(record, source);
    for (name, account) in plan.accounts() {
        findings.extend(account.all_findings().in_account(name));
    }
    let forecast = Conclusion::new(&findings, &options.stream.allowances);
    let expected = worst_exit([forecast.exit(), exit_of_refused(plan)]);
    if arguments.restore.dry_run {
        let json = || {
            forecast.add_to(source.add_to(system_plan_json(plan, record, checked.as_ref().err())))
        };
        print_result(arguments.output.json, json, || {
            ui::wrap_prose(&system_plan_text(plan, ui::detail()))
        })?;
    }
    checked.map_err(|error| {
        Failure::new(worst_exit([Exit::Refused, expected]), reword(error).error)
    })?;
    Ok(expected)
}

/// What the tallies need to know of a plan, which the restore consumes.
struct SystemRepair<'a> {
    repairs: Repairs<'a>,
    record: &'a SystemRecord,
    /// By the names of the account and the stream.
    backups: BTreeMap<String, BTreeMap<String, PathBuf>>,
}

impl<'a> SystemRepair<'a> {
    fn begin(source: &'a Source, plan: &SystemPlan, record: &'a SystemRecord) -> Self {
        let accounts = plan.accounts().into_iter();
        Self {
            repairs: Repairs::begin(source),
            record,
            backups: accounts
                .map(|(name, account)| (name.clone(), account.backups()))
                .collect(),
        }
    }

    async fn count(
        &self,
        system: &SystemConnection,
        logins: &Logins,
        summary: &SystemRestoreSummary,
    ) -> Vec<TallyRow> {
        let mut accounts = self.record.accounts.clone();
        accounts.retain(|_, account| summary.accounts.contains_key(&account.name));
        let ids = accounts.keys().cloned().collect();
        let (connections, _) = logins.open_accounts(system, &ids).await;

        let (mut rows, no_backups) = (Vec::new(), BTreeMap::new());
        for (id, account) in &accounts {
            let name = &account.name;
            let Some(connection) = connections.get(id) else {
                rows.push(TallyRow::new(
                    format!("{name}/*"),
                    Count::Failed(String::from("the login of the account has failed")),
                    |_| None,
                ));
                continue;
            };
            let counter = self.repairs.in_account(connection);
            let backups = self.backups.get(name).unwrap_or(&no_backups);
            for mut row in counter
                .count_account(&summary.accounts[name], backups)
                .await
            {
                row.stream = format!("{name}/{}", row.stream);
                rows.push(row);
            }
        }
        rows
    }
}

/// Returns what the backup said about itself when it was taken.
fn findings_of_backup(record: &SystemRecord, source: &Source) -> Findings {
    let mut findings = source.findings();
    findings.extend(record.notes.clone());
    let lacks = record.missing.clone().under(topics::INCOMPLETE_BACKUP);
    findings.extend(lacks.prefixed("when the backup was taken"));
    findings
}

/// Prints the accounts and streams that were not restored. Returns the exit code.
fn report_accounts(summary: &SystemRestoreSummary) -> Exit {
    let mut exits = vec![exit_of_not_restorable(&summary.not_restorable)];
    for (name, account) in &summary.accounts {
        exits.push(report_failures(&format!("account {name}: "), account));
    }
    for (name, error) in &summary.not_restorable {
        ui::status(&format!("not restored: account {name}: {error}"));
    }
    worst_exit(exits)
}

async fn open_source(
    arguments: &RestoreSystem,
    system: &SystemConnection,
) -> Result<(SystemRestoreOptions, Source), Failure> {
    let mut options = SystemRestoreOptions::default();
    (options.filter, options.jobs) = ((&arguments.names).into(), arguments.jobs.into());
    (options.all_or_nothing, options.only_jwts) = (arguments.all_or_nothing, arguments.only_jwts);
    options.stream = restore_options(system.connection(), &arguments.restore)?;
    check_keep_newer(&arguments.restore)?;
    if arguments.resume {
        options.stream.if_exists = IfExists::Skip;
    }
    if arguments.only_jwts {
        options.filter.streams.exclude.extend(Pattern::new("*"));
    }
    let source = Source::of_system(
        arguments.directory.as_deref(),
        &arguments.source,
        &options.filter,
    )
    .await?;
    refuse_backup_of_drill(
        &source,
        system.connection(),
        &arguments.restore.drill_backup,
    )
    .await?;
    options.stream.keep_old = source.keep_old(arguments.restore.keep_old.as_deref());
    Ok((options, source))
}

/// The engine refuses a system with the error for one account.
fn reword(error: BackupError) -> Failure {
    if let BackupError::AccountNotRestorable(reasons) = error {
        return Failure::new(Exit::Refused, format!("no stream was restored: {reasons}"));
    }
    error.into()
}

/// The users of all accounts need the same permissions.
fn missing_permissions(plan: &SystemPlan, is_dry_run: bool) -> Option<&MissingPermissions> {
    let mut accounts = plan.accounts().into_values();
    accounts.find_map(|account| permissions_to_grant(account, is_dry_run))
}

fn exit_of_refused(plan: &SystemPlan) -> Exit {
    worst_exit(
        plan.accounts()
            .into_values()
            .map(|account| exit_of_not_restorable(&account.not_restorable))
            .chain([exit_of_not_restorable(&plan.not_restorable)]),
    )
}
