//! `restore stream`: restores a backup to a server.

use std::time::Instant;

use futures_util::FutureExt as _;

use super::permissions::{report_denial, report_permissions};
use crate::cli::{OverrideArgs, RestoreArgs, RestoreStream};
use crate::command::beside::Alternative;
use crate::command::drill_backups::refuse_backup_of_drill;
use crate::command::interrupt::supervise_restore;
use crate::command::offline::read_stream_config;
use crate::command::output::{print_result, report_missing, start_output};
use crate::command::repo_source::Source;
use crate::command::tally::{Repairs, exit_of_tally};
use crate::command::{Failure, Outcome, connect, interruption, unless, worst_exit};
use crate::compat::backup_output::{RESTORE_STREAM, STREAM_PLAN};
use crate::exit::Exit;
use crate::report::tally::{TallyRow, with_tally_json, with_tally_text};
use crate::report::{plan_json, plan_text, restore_json, restore_text};
use crate::ui::{self, TransferProgress};
use lifeboat_engine::backup::{
    BackupError, IfExists, NewerMessages, Overrides, Progress as _, RestoreOptions, RestorePlan,
    RestoreSummary, parse_setting, plan_restore_with, restore_as_planned,
};
use lifeboat_engine::jetstream::{Connection, RestoreTuning};

pub(crate) async fn run(options: RestoreStream) -> Outcome {
    let can_draw = start_output(&options.output);
    let newer_messages = newer_messages_of(&options.restore)?;
    let config = read_stream_config(options.config.as_deref())?;
    // Signals count from here on, before the restore changes anything.
    let stop = interruption().shared();
    let connection = connect::open(&options.connect).await?;
    let mut restore_options = restore_options(&connection, &options.restore)?;
    restore_options.overrides.config = config;
    restore_options.overrides.rename = options.rename;
    let opening = Source::of_stream(&options.directory, &options.source);
    let source = unless(stop.clone(), opening).await?;
    refuse_backup_of_drill(&source, &connection, &options.restore.drill_backup).await?;
    restore_options.keep_old = source.keep_old(options.restore.keep_old.as_deref());
    source.announce(options.restore.dry_run && !options.output.json)?;
    let (began, repairs) = (Instant::now(), Repairs::begin(&source));
    let progress = TransferProgress::new(can_draw && !options.restore.dry_run);
    if !options.restore.dry_run {
        progress.phase("reading", None);
    }
    let planned = tokio::select! {
        planned = plan_restore_with(&connection, &source.path, &restore_options, newer_messages) => planned,
        () = stop.clone() => Err(BackupError::Interrupted),
    };
    let (backup, plan) = planned.inspect_err(|error| {
        progress.clear();
        report_denial(&connection, error);
    })?;
    let alternative = Alternative {
        connection: &connection,
        argument: &options.directory,
        from: &options.source,
        directory: &source.path,
    };
    let is_repair = options.restore.keep_newer && plan.existing.is_some();
    let alternative = is_repair.then_some(&alternative);
    if let Err(error) = plan.check() {
        progress.clear();
        report_way_out(&connection, &plan, &error, alternative);
    }
    if options.restore.dry_run {
        return print_plan(&plan, &source, options.output.json);
    }
    plan.check()?;
    let restore = restore_as_planned(
        &connection,
        &backup,
        plan,
        &restore_options,
        &progress,
        stop.clone(),
    );
    let summary = supervise_restore(&connection, restore_options.if_exists, restore).await;
    progress.clear();
    let mut summary = summary.inspect_err(|error| {
        report_denial(&connection, error);
        if let Some(alternative) = alternative {
            alternative.report_if_refused(error);
        }
    })?;
    summary.elapsed = began.elapsed();

    let mut rows = Vec::new();
    if options.restore.ends_with_tally() && !is_renamed_bucket(backup.stream(), &summary.stream) {
        let counter = repairs.in_account(&connection);
        let counting = counter.count_restore(&summary, &source.path);
        rows.push(unless(stop, counting.map(Ok)).await?);
    }
    print_summary(&summary, &rows, &source, options.output.json)
}

/// Such a bucket has other subjects, so a tally would recognize none of its messages.
fn is_renamed_bucket(saved_name: &str, name: &str) -> bool {
    name != saved_name
        && ["KV_", "OBJ_"]
            .iter()
            .any(|prefix| name.starts_with(prefix))
}

fn print_summary(
    summary: &RestoreSummary,
    rows: &[TallyRow],
    source: &Source,
    is_json: bool,
) -> Outcome {
    let json = || source.add_to(RESTORE_STREAM.add_to(restore_json(summary)));
    print_result(
        is_json,
        || with_tally_json(json(), rows),
        || with_tally_text(restore_text(summary), rows),
    )?;
    Ok(worst_exit([report_summary(summary), exit_of_tally(rows)]))
}

fn report_way_out(
    connection: &Connection,
    plan: &RestorePlan,
    refusal: &BackupError,
    alternative: Option<&Alternative<'_>>,
) {
    let permissions = plan.missing_permissions(connection);
    report_permissions(permissions.as_ref());
    if let Some(alternative) = alternative.filter(|_| permissions.is_none()) {
        alternative.report_if_refused(refusal);
    }
}

fn print_plan(plan: &RestorePlan, source: &Source, is_json: bool) -> Outcome {
    print_result(
        is_json,
        || source.add_to(STREAM_PLAN.add_to(plan_json(plan))),
        || ui::wrap_prose(&plan_text(plan, ui::detail())),
    )?;
    Ok(plan_exit(plan))
}

/// Prints the notes of a restore and what it lacks. Returns the exit code.
fn report_summary(summary: &RestoreSummary) -> Exit {
    if !summary.sealed {
        ui::status("warning: the backup has no manifest, so it may be incomplete");
    }
    for note in &summary.notes {
        ui::status(&format!("note: {}: {note}", summary.stream));
    }
    report_missing(&summary.missing)
}

pub(super) fn if_exists_of(action: &str) -> IfExists {
    match action {
        "skip" => IfExists::Skip,
        "replace" => IfExists::Replace,
        _ => IfExists::Fail,
    }
}

pub(super) fn newer_messages_of(args: &RestoreArgs) -> Result<NewerMessages, Failure> {
    match (args.keep_newer, if_exists_of(&args.if_exists)) {
        (false, _) => Ok(NewerMessages::Leave),
        (true, IfExists::Replace) => Ok(NewerMessages::Keep),
        (true, IfExists::Fail | IfExists::Skip) => Err(Failure::new(
            Exit::Usage,
            "--keep-newer requires --if-exists replace",
        )),
    }
}

pub(crate) fn restore_options(
    connection: &Connection,
    args: &RestoreArgs,
) -> Result<RestoreOptions, Failure> {
    Ok(RestoreOptions {
        overrides: Overrides {
            cluster: args.cluster.clone(),
            tags: args.tag.clone(),
            ..overrides(&args.overrides)?
        },
        if_exists: if_exists_of(&args.if_exists),
        every_replica: !args.overrides.compare_leader,
        keep_old: args.keep_old.clone(),
        tuning: args.chunk_size.map(|chunk_bytes| RestoreTuning {
            chunk_bytes,
            ..RestoreTuning::for_connection(connection)
        }),
    })
}

/// Converts the changes of the stream configuration to options of the engine.
pub(crate) fn overrides(args: &OverrideArgs) -> Result<Overrides, Failure> {
    let settings = args.set.iter().map(|text| {
        parse_setting(text)
            .map_err(|reason| Failure::new(Exit::Usage, format!("--set {text}: {reason}")))
    });
    Ok(Overrides {
        replicas: args.replicas.map(usize::from),
        set: settings.collect::<Result<_, _>>()?,
        ..Overrides::default()
    })
}

/// Returns the exit code that the restore would have.
fn plan_exit(plan: &RestorePlan) -> Exit {
    if plan.check().is_err() {
        Exit::Refused
    } else if !plan.missing.is_empty() {
        Exit::Incomplete
    } else if plan.can_be_compared() {
        Exit::Done
    } else {
        Exit::Inconclusive
    }
}
