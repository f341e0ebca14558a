//! `restore account`: restores the streams of an account backup to a server.

use std::collections::BTreeMap;

use futures_util::FutureExt as _;

use super::permissions::{permissions_to_grant, report_denial, report_permissions};
use super::stream;
use crate::cli::{Output, RestoreAccount};
use crate::command::conclusion::Conclusion;
use crate::command::drill_backups::refuse_backup_of_drill;
use crate::command::interrupt::supervise_restore;
use crate::command::output::{print_result, start_output};
use crate::command::replaced_streams::ReplacedStreams;
use crate::command::repo_source::Source;
use crate::command::tally::{Repairs, exit_of_tally};
use crate::command::{Failure, Outcome, connect, exit_of_backup, interruption, unless, worst_exit};

use crate::exit::Exit;
use crate::report::tally::{with_tally_json, with_tally_text};
use crate::report::{
    account_plan_json, account_plan_text, account_restore_json, account_restore_text, fold_equal,
};
use crate::ui::{self, AccountBars};
use lifeboat_engine::internal::backup::{
    AccountPlan, AccountRestoreOptions, AccountRestoreSummary, BackupError, IfExists,
    SurvivingCopies, plan_account, plan_lost_streams, restore_account,
};

pub(crate) async fn run(options: RestoreAccount) -> Outcome {
    let can_draw = start_output(&options.output);
    stream::check_keep_newer(&options.restore)?;
    // Signals count from here on, before the restore changes anything.
    let stop = interruption().shared();
    let connection = connect::open(&options.connect).await?;
    let mut account = AccountRestoreOptions {
        stream: stream::restore_options(&connection, &options.restore)?,
        names: (&options.names).into(),
        jobs: usize::from(options.jobs),
        all_or_nothing: options.all_or_nothing,
    };
    let source = tokio::select! {
        source = Source::of_account_for(stream::purpose_of(&options.restore), options.directory.as_deref(), &options.source, &account.names) => source?,
        () = stop.clone() => return Err(BackupError::Interrupted.into()),
    };
    refuse_backup_of_drill(&source, &connection, &options.restore.drill_backup).await?;
    account.stream.keep_old = source.keep_old(options.restore.keep_old.as_deref());
    source.announce(options.restore.dry_run && !options.output.json)?;
    let planning = if options.replace_empty {
        account.stream.if_exists = IfExists::Replace;
        let copies = if options.with_copies {
            SurvivingCopies::Replace
        } else {
            SurvivingCopies::Keep
        };
        plan_lost_streams(&connection, &source.path, &account, copies)
    } else {
        plan_account(&connection, &source.path, &account)
    };
    let mut plan = tokio::select! {
        plan = planning => plan.inspect_err(|error| report_denial(&connection, error))?,
        () = stop.clone() => return Err(BackupError::Interrupted.into()),
    };
    plan.findings
        .extend(source.findings_beside(&connection).await?);
    report_permissions(permissions_to_grant(&plan, options.restore.dry_run));
    if options.restore.dry_run {
        return dry_run(&plan, &source, &account, &options.output).map(|exit| source.exit(exit));
    }
    (plan.check(account.all_or_nothing)).map_err(|error| refuse(&plan, error, &options.output))?;

    let replaced = ReplacedStreams::for_repositories(
        options.source.repo.as_slice(),
        account.stream.keep_old.as_deref(),
    )
    .await?;
    let bars = AccountBars::new(can_draw);
    let (repairs, backups) = (Repairs::begin(&source), plan.backups());
    let restore = restore_account(&connection, plan, &account, &bars, stop.clone());
    let summary = supervise_restore(&connection, account.stream.if_exists, restore).await;
    bars.clear();
    let mut summary = summary?;

    let mut rows = Vec::new();
    if options.restore.ends_with_tally() {
        let counter = repairs.in_account(&connection);
        rows = unless(stop, counter.count_account(&summary, &backups).map(Ok)).await?;
    }
    replaced.protect(summary.replaced_backups_mut().collect())?;
    let findings = summary.all_findings();
    let exit = Conclusion::new(&findings, &account.stream.allowances)
        .folded()
        .print(
            &options.output,
            || with_tally_json(source.add_to(account_restore_json(&summary)), &rows),
            || with_tally_text(account_restore_text(&summary), &rows),
        )?;
    Ok(source.exit(worst_exit([
        exit,
        report_failures("", &summary),
        exit_of_tally(&rows),
    ])))
}

fn refuse(plan: &AccountPlan, error: BackupError, output: &Output) -> Failure {
    if plan.not_restorable.len() > 1 {
        let streams = plan.not_restorable.iter();
        let lines = streams.map(|(name, reason)| format!("not restored: {name}: {reason}"));
        let names: Vec<_> = plan.not_restorable.keys().map(String::as_str).collect();
        fold_equal(lines, &names)
            .iter()
            .for_each(|line| ui::status(line));
    }
    Failure::new(exit_of_refusal(plan), short_refusal(plan, error, output))
}

/// Prints the streams that were not restored, each after a prefix. Returns the exit code.
pub(super) fn report_failures(prefix: &str, summary: &AccountRestoreSummary) -> Exit {
    for (name, error) in summary.not_restorable.iter().chain(&summary.failed) {
        let label = if error.is_comparison_incomplete() {
            "not compared"
        } else {
            "not restored"
        };
        ui::status(&format!("{label}: {prefix}{name}: {error}"));
    }
    let failed = summary.failed.values().map(exit_of_backup);
    let exits = failed.chain([exit_of_not_restorable(&summary.not_restorable)]);
    worst_exit(exits)
}

/// Streams that can't be restored make an account incomplete, unless their backup is damaged or unsupported.
pub(super) fn exit_of_not_restorable(streams: &BTreeMap<String, BackupError>) -> Exit {
    worst_exit(streams.values().map(|error| {
        let exit = exit_of_backup(error);
        if matches!(exit, Exit::Damaged | Exit::Unsupported) {
            exit
        } else {
            Exit::Incomplete
        }
    }))
}

/// The reasons of several streams are printed one by one, and would make the error unreadable.
fn short_refusal(plan: &AccountPlan, error: BackupError, output: &Output) -> BackupError {
    if plan.not_restorable.len() < 2 || output.json {
        return error;
    }
    let mut reasons = plan.exceeded_limits.clone();
    reasons.extend(plan.refused_harms());
    reasons.push(format!(
        "{} streams can't be restored, for the reasons above",
        plan.not_restorable.len()
    ));
    BackupError::AccountNotRestorable(reasons.join("; "))
}

/// A restore that can't start is refused, unless a stream needs a later release.
fn exit_of_refusal(plan: &AccountPlan) -> Exit {
    worst_exit([Exit::Refused, exit_of_not_restorable(&plan.not_restorable)])
}

/// Prints the plan. Returns the exit code that the restore would have.
fn dry_run(
    plan: &AccountPlan,
    source: &Source,
    options: &AccountRestoreOptions,
    output: &Output,
) -> Outcome {
    let error = plan.check(options.all_or_nothing).err();
    let findings = plan.all_findings();
    let conclusion = Conclusion::new(&findings, &options.stream.allowances);
    let json = || {
        let mut result = account_plan_json(plan);
        result["error"] = error.as_ref().map(ToString::to_string).into();
        result
    };
    print_result(
        output.json,
        || conclusion.add_to(source.add_to(json())),
        || ui::wrap_prose(&account_plan_text(plan, ui::detail())),
    )?;
    if let Some(error) = error {
        ui::status(&format!("error: {}", short_refusal(plan, error, output)));
        return Ok(exit_of_refusal(plan));
    }
    Ok(worst_exit([
        conclusion.exit(),
        exit_of_not_restorable(&plan.not_restorable),
    ]))
}
