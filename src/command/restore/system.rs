//! `restore system`: restores the JWTs and the streams of all accounts.

use futures_util::FutureExt as _;
use glob::Pattern;

use super::account::{exit_of_not_restorable, exit_of_plan, report_summary};
use super::permissions::report_permissions;
use super::stream::{newer_messages_of, restore_options};
use crate::cli::RestoreSystem;
use crate::command::interrupt::supervise_restore;
use crate::command::output::{print_result, report_missing, report_notes, start_output};
use crate::command::repo_source::Source;
use crate::command::{Failure, Outcome, interruption, worst_exit};
use crate::exit::Exit;
use crate::report::{system_plan_json, system_plan_text, system_restore_json, system_restore_text};
use crate::ui::{self, AccountBars};
use lifeboat_archive::offline::SystemFiles;
use lifeboat_engine::backup::{BackupError, IfExists, MissingPermissions};
use lifeboat_engine::system::{
    SystemConnection, SystemPlan, SystemRestoreOptions, SystemRestoreSummary, plan_system,
    restore_system,
};

pub(crate) async fn run(arguments: RestoreSystem) -> Outcome {
    let (can_draw, as_json, stop) = (
        start_output(&arguments.output),
        arguments.output.json,
        interruption().shared(),
    );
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
    report_notes(&record.notes);
    report_permissions(missing_permissions(&plan));
    let (checked, expected) = (plan.check(options.all_or_nothing), expected_exit(&plan));
    if arguments.restore.dry_run {
        let json = || source.add_to(system_plan_json(&plan, &record, checked.as_ref().err()));
        print_result(as_json, json, || system_plan_text(&plan))?;
    }
    checked.map_err(|error| {
        Failure::new(worst_exit([Exit::Refused, expected]), reword(error).error)
    })?;
    if arguments.restore.dry_run {
        return Ok(source.exit(worst_exit([expected, report_missing(&record.missing)])));
    }
    let bars = AccountBars::new(can_draw);
    let summary = supervise_restore(
        system.connection(),
        options.stream.if_exists,
        restore_system(&system, &logins, plan, &options, &bars, stop),
    )
    .await;
    bars.clear();
    let summary = summary
        .inspect_err(|_| ui::status("what was restored or pushed so far stays; --resume continues"))
        .map_err(reword)?;
    print_result(
        as_json,
        || source.add_to(system_restore_json(&summary, &record)),
        || system_restore_text(&summary),
    )?;
    Ok(source.exit(report_accounts(&summary, &record.missing)))
}

/// Prints the notes and the failures of a restore, and what its backup lacks. Returns the exit code.
fn report_accounts(summary: &SystemRestoreSummary, missing: &[String]) -> Exit {
    report_notes(&summary.notes);
    if !missing.is_empty() {
        ui::status(
            "note: the next lines say what the backup lacked when it was taken, not what is wrong now",
        );
    }
    let mut exits = vec![
        report_missing(missing),
        exit_of_not_restorable(&summary.not_restorable),
    ];
    for (name, account) in &summary.accounts {
        exits.push(report_summary(&format!("account {name}: "), account));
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
    options.newer_messages = newer_messages_of(&arguments.restore)?;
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
fn missing_permissions(plan: &SystemPlan) -> Option<&MissingPermissions> {
    let mut accounts = plan.accounts().into_values();
    accounts.find_map(|account| account.missing_permissions.as_ref())
}

fn expected_exit(plan: &SystemPlan) -> Exit {
    worst_exit(
        plan.accounts()
            .into_values()
            .map(exit_of_plan)
            .chain([exit_of_not_restorable(&plan.not_restorable)]),
    )
}
