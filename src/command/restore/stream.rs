//! `restore stream`: restores a backup to a server.

use std::time::Instant;

use futures_util::FutureExt as _;
use lifeboat_repository::internal::Purpose;

use super::family::FamilyRestore;
use super::permissions::{report_denial, report_permissions};
use crate::cli::{Output, OverrideArgs, RestoreArgs, RestoreStream};
use crate::command::beside::Alternative;
use crate::command::conclusion::Conclusion;
use crate::command::drill_backups::refuse_backup_of_drill;
use crate::command::interrupt::supervise_restore;
use crate::command::offline::read_stream_config;
use crate::command::output::{print_result, start_output};
use crate::command::replaced_streams::ReplacedStreams;
use crate::command::repo_source::{Source, work_directory};
use crate::command::tally::{Counter, Repairs, exit_of_tally};
use crate::command::{Failure, Outcome, connect, interruption, unless, worst_exit};
use crate::exit::Exit;
use crate::report::tally::{TallyRow, with_tally_json, with_tally_text};
use crate::report::{plan_json, plan_text, restore_json, restore_text};
use crate::ui::{self, TransferProgress};
use lifeboat_client::internal::{Connection, RestoreTuning};
use lifeboat_engine::internal::backup::{
    BackupError, IfExists, KeepNewer, Overrides, Progress as _, RestoreOptions, RestorePlan,
    RestoreSummary, StreamBackup, parse_setting, plan_restore, restore_as_planned,
};
use lifeboat_model::internal::finding::Allowances;
use lifeboat_repair::internal::{Count, Relatives, RequestedRestore};

const RENAMED_BUCKET: &str = "a renamed bucket has other subjects, so its messages can't be compared; pass --no-tally to accept that";

/// What a restore needs before its plan.
struct Restoration {
    connection: Connection,
    source: Source,
    restore_options: RestoreOptions,
}

struct PlannedRestore {
    backup: StreamBackup,
    plan: RestorePlan,
    /// Set if the stream is repaired together with its copies.
    family: Option<FamilyRestore>,
}

pub(crate) async fn run(options: RestoreStream) -> Outcome {
    let can_draw = start_output(&options.output);
    check_keep_newer(&options.restore)?;
    // Signals count from here on, before the restore changes anything.
    let stop = interruption().shared();
    let restoration = open(&options, stop.clone()).await?;
    let Restoration {
        connection,
        source,
        restore_options,
    } = &restoration;
    let (began, repairs) = (Instant::now(), Repairs::begin(source));
    let progress = TransferProgress::new(can_draw && !options.restore.dry_run);
    if !options.restore.dry_run {
        progress.phase("reading", None);
    }
    let planned = unless(stop.clone(), restoration.plan(&options, &progress)).await;
    let PlannedRestore {
        backup,
        plan,
        family,
    } = planned.inspect_err(|_| progress.clear())?;
    let alternative = Alternative {
        connection,
        argument: &options.directory,
        from: &options.source,
        directory: &source.path,
    };
    let is_repair = options.restore.keep_newer && plan.existing.is_some();
    let alternative = is_repair.then_some(&alternative);
    if let Err(error) = plan.check() {
        progress.clear();
        report_way_out(connection, &plan, &error, alternative);
    }
    if options.restore.dry_run {
        return print_plan(&plan, source, &restore_options.allowances, &options.output);
    }
    plan.check()?;
    let replaced = ReplacedStreams::for_repositories(
        options.source.repo.as_slice(),
        restore_options.keep_old.as_deref(),
    )
    .await?;
    let restore = async {
        let Some(family) = &family else {
            return restore_as_planned(
                connection,
                &backup,
                plan,
                restore_options,
                &progress,
                stop.clone(),
            )
            .await;
        };
        family
            .execute(&progress, &replaced, stop.clone().boxed())
            .await
    };
    let summary = supervise_restore(connection, restore_options.if_exists, restore).await;
    progress.clear();
    let mut summary = summary.inspect_err(|error| {
        report_denial(connection, error);
        if let Some(alternative) = alternative {
            alternative.report_if_refused(error);
        }
    })?;
    summary.elapsed = began.elapsed();

    let mut rows = Vec::new();
    if options.restore.ends_with_tally() {
        let counter = repairs.in_account(connection);
        let counting = count(counter, &summary, &backup, family.as_ref());
        rows.push(unless(stop, counting.map(Ok)).await?);
    }
    replaced.protect(summary.replaced_backup.iter_mut().collect())?;
    let allowances = &restore_options.allowances;
    print_summary(&summary, &rows, source, allowances, &options.output)
}

impl Restoration {
    async fn plan(
        &self,
        options: &RestoreStream,
        progress: &TransferProgress,
    ) -> Result<PlannedRestore, Failure> {
        let Self {
            connection,
            source,
            restore_options,
        } = self;
        let planned = plan_restore(connection, &source.path, restore_options).await;
        let (backup, mut plan) = planned.inspect_err(|error| {
            progress.clear();
            report_denial(connection, error);
        })?;
        let findings_beside = source.findings_beside(connection).await?;
        plan.findings.extend(findings_beside.clone());

        let request = RequestedRestore {
            connection,
            stream: &plan.stream,
            backup: &source.path,
            options: restore_options,
            work_directory: &work_directory(options.source.work_dir.as_deref()),
        };
        let family = FamilyRestore::plan(request, &plan, findings_beside).await?;
        Ok(PlannedRestore {
            backup,
            plan: family
                .as_ref()
                .and_then(FamilyRestore::preview)
                .unwrap_or(plan),
            family,
        })
    }
}

async fn count(
    counter: Counter<'_>,
    summary: &RestoreSummary,
    backup: &StreamBackup,
    family: Option<&FamilyRestore>,
) -> TallyRow {
    if is_renamed_bucket(backup.stream(), &summary.stream) {
        let count = Count::Failed(String::from(RENAMED_BUCKET));
        return TallyRow::new(summary.stream.clone(), count, |_| None);
    }
    match family.and_then(FamilyRestore::gathered_backup) {
        // The plan has read the copies.
        Some(gathered) => {
            counter
                .count_restore(summary, gathered, Relatives::UpstreamsAndMirrors)
                .await
        }
        None => {
            counter
                .count_restore(summary, &backup.files.path, Relatives::All)
                .await
        }
    }
}

/// Connects, and opens the backup.
async fn open(
    options: &RestoreStream,
    stop: impl Future<Output = ()>,
) -> Result<Restoration, Failure> {
    let config = read_stream_config(options.config.as_deref())?;
    let connection = connect::open(&options.connect).await?;
    let mut restore_options = restore_options(&connection, &options.restore)?;
    restore_options.overrides.config = config;
    restore_options.overrides.rename.clone_from(&options.rename);
    let purpose = purpose_of(&options.restore);
    let opening = Source::of_stream_for(purpose, &options.directory, &options.source);
    let source = unless(stop, opening).await?;
    refuse_backup_of_drill(&source, &connection, &options.restore.drill_backup).await?;
    restore_options.keep_old = source.keep_old(options.restore.keep_old.as_deref());
    source.announce(options.restore.dry_run && !options.output.json)?;
    Ok(Restoration {
        connection,
        source,
        restore_options,
    })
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
    allowances: &Allowances,
    output: &Output,
) -> Outcome {
    let findings = summary.findings.clone().of_stream(&summary.stream);
    let exit = Conclusion::new(&findings, allowances).print(
        output,
        || with_tally_json(source.add_to(restore_json(summary)), rows),
        || with_tally_text(restore_text(summary), rows),
    )?;
    if !summary.sealed {
        ui::status("warning: the backup has no manifest, so it may be incomplete");
    }
    Ok(worst_exit([exit, exit_of_tally(rows)]))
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

/// Prints a plan. Returns the exit code that the restore would have.
fn print_plan(
    plan: &RestorePlan,
    source: &Source,
    allowances: &Allowances,
    output: &Output,
) -> Outcome {
    let findings = plan.findings.clone().of_stream(&plan.stream);
    let conclusion = Conclusion::new(&findings, allowances);
    print_result(
        output.json,
        || conclusion.add_to(source.add_to(plan_json(plan))),
        || ui::wrap_prose(&plan_text(plan, ui::detail())),
    )?;
    Ok(plan.check().map_or(Exit::Refused, |()| conclusion.exit()))
}

pub(super) fn if_exists_of(action: &str) -> IfExists {
    match action {
        "skip" => IfExists::Skip,
        "replace" => IfExists::Replace,
        _ => IfExists::Fail,
    }
}

pub(super) fn purpose_of(args: &RestoreArgs) -> Purpose {
    if args.keep_newer {
        Purpose::Repair
    } else {
        Purpose::Restore
    }
}

pub(super) fn check_keep_newer(args: &RestoreArgs) -> Result<(), Failure> {
    if args.keep_newer && if_exists_of(&args.if_exists) != IfExists::Replace {
        return Err(Failure::new(
            Exit::Usage,
            "--keep-newer requires --if-exists replace",
        ));
    }
    Ok(())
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
        keep_newer: args.keep_newer.then(KeepNewer::default),
        every_replica: !args.overrides.compare_leader,
        keep_old: args.keep_old.clone(),
        tuning: args.chunk_size.map(|chunk_bytes| RestoreTuning {
            chunk_bytes,
            ..RestoreTuning::for_connection(connection)
        }),
        allowances: args.allow.allowances(),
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
