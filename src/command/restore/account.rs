//! `restore account`: restores the streams of an account backup to a server.

use std::collections::BTreeMap;

use futures_util::FutureExt as _;
use serde_json::json;

use super::stream;
use crate::cli::{Output, RestoreAccount};
use crate::command::interrupt::supervise;
use crate::command::output::{print_result, report_missing, start_output};
use crate::command::repo_source::Source;
use crate::command::{Failure, Outcome, connect, exit_of_backup, interruption};
use crate::compat::backup_output::{ACCOUNT_PLAN, RESTORE_ACCOUNT};
use crate::exit::Exit;
use crate::report::{
    account_plan_text, account_restore_json, account_restore_text, errors_json, plan_json,
};
use crate::ui::{self, AccountBars};
use lifeboat_engine::backup::{
    AccountPlan, AccountRestoreOptions, BackupError, plan_account, restore_account,
};

pub(crate) async fn run(options: RestoreAccount) -> Outcome {
    let can_draw = start_output(&options.output);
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
        source = Source::of_account(options.directory.as_deref(), &options.source, &account.names) => source?,
        () = stop.clone() => return Err(BackupError::Interrupted.into()),
    };
    account.stream.keep_old = source.keep_old(&options.restore);
    source.announce(options.restore.dry_run && !options.output.json)?;
    let plan = tokio::select! {
        plan = plan_account(&connection, &source.path, &account) => plan?,
        () = stop.clone() => return Err(BackupError::Interrupted.into()),
    };
    if options.restore.dry_run {
        return dry_run((&plan, &source), &account, &options.output).map(|exit| source.exit(exit));
    }
    let checked = plan.check(account.all_or_nothing);
    checked.map_err(|error| Failure::new(exit_of_refusal(&plan), error))?;
    for note in &plan.notes {
        ui::status(&format!("warning: {note}"));
    }
    let bars = AccountBars::new(can_draw);
    let restore = restore_account(&connection, plan, &account, &bars, stop);
    let summary = supervise(&connection, restore).await;
    bars.clear();
    let summary = summary?;
    print_result(
        options.output.json,
        || source.add_to(RESTORE_ACCOUNT.add_to(account_restore_json(&summary))),
        || account_restore_text(&summary),
    )?;
    let mut missing = summary.missing.clone();
    for (name, stream) in &summary.restored {
        for note in &stream.notes {
            ui::status(&format!("note: {name}: {note}"));
        }
        let parts = stream.missing.iter();
        missing.extend(parts.map(|part| format!("stream {name}: {part}")));
    }
    let incomplete = report_missing(&missing);
    for (name, error) in summary.not_restorable.iter().chain(&summary.failed) {
        ui::status(&format!("not restored: {name}: {error}"));
    }
    let failed = summary.failed.values().map(exit_of_backup);
    let exits = failed.chain([incomplete, exit_of_not_restorable(&summary.not_restorable)]);
    Ok(source.exit(worst_exit(exits)))
}

/// Returns the exit code with the highest number.
fn worst_exit(exits: impl IntoIterator<Item = Exit>) -> Exit {
    let exits = exits.into_iter();
    exits.max_by_key(|exit| *exit as u8).unwrap_or(Exit::Done)
}

/// Streams that can't be restored make an account incomplete, unless their backup is damaged or unsupported.
fn exit_of_not_restorable(streams: &BTreeMap<String, BackupError>) -> Exit {
    worst_exit(streams.values().map(|error| {
        let exit = exit_of_backup(error);
        if matches!(exit, Exit::Damaged | Exit::Unsupported) {
            exit
        } else {
            Exit::Incomplete
        }
    }))
}

/// A restore that can't start is refused, unless a stream needs a later release.
fn exit_of_refusal(plan: &AccountPlan) -> Exit {
    worst_exit([Exit::Refused, exit_of_not_restorable(&plan.not_restorable)])
}

/// Prints the plan. Returns the exit code that the restore would have.
fn dry_run(
    (plan, source): (&AccountPlan, &Source),
    options: &AccountRestoreOptions,
    output: &Output,
) -> Outcome {
    let error = plan.check(options.all_or_nothing).err();
    let json = || {
        json!({
            "streams": plan.streams().map(plan_json).collect::<Vec<_>>(),
            "not_restorable": errors_json(&plan.not_restorable),
            "exceeded_limits": plan.exceeded_limits,
            "missing": plan.missing,
            "notes": plan.notes,
            "error": error.as_ref().map(ToString::to_string),
        })
    };
    print_result(
        output.json,
        || source.add_to(ACCOUNT_PLAN.add_to(json())),
        || account_plan_text(plan),
    )?;
    if let Some(error) = error {
        ui::status(&format!("error: {error}"));
        return Ok(exit_of_refusal(plan));
    }
    let is_complete =
        plan.missing.is_empty() && plan.streams().all(|stream| stream.missing.is_empty());
    let exit = if is_complete {
        Exit::Done
    } else {
        Exit::Incomplete
    };
    Ok(worst_exit([
        exit,
        exit_of_not_restorable(&plan.not_restorable),
    ]))
}
