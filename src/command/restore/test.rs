//! `restore test`: of a backup, or of a new backup of a live system.

use std::fs;
use std::path::{Path, PathBuf};

use lifeboat_harness::{Cache, Runtime, ServerBinary, ServerConfig, ServerRequest, ServerSource};
use lifeboat_repository::internal::Purpose;
use semver::Version;

use super::stream::overrides;
use crate::cli::{FromRepo, RestoreTest as Options, RestoreTestArgs, ServerArgs};
use crate::command::drill::scenarios::find_server;
use crate::command::interrupt::supervise;
use crate::command::output::print_result;
use crate::command::repo_source::{Source, only_stream};
use crate::command::report_files::{ReportFiles, ReportTexts};
use crate::command::{Failure, Outcome, connect};
use crate::environment::checked_config;
use crate::exit::Exit;
use crate::report::{
    restore_test_as_junit, restore_test_as_metrics, restore_test_markdown, restore_test_text,
};
use crate::restore_test::{
    BackupInput, Policy, RestoreTest, RestoreTestError, RestoreTestSettings, Sample,
    likely_version, recovery_points, run_restore_test,
};
use crate::ui::{self, AccountBars};
use lifeboat_archive::internal::files::is_system_backup;
use lifeboat_archive::internal::offline::{AccountFiles, resumable_path};
use lifeboat_check::model::TestResult;
use lifeboat_drill::internal::artifacts::RunDirectory;
use lifeboat_engine::internal::backup::{
    AccountOptions, BackupError, BackupOptions, back_up_account,
};
use lifeboat_engine::internal::losses::newest_backup;
use lifeboat_model::internal::NameFilter;

/// The backup of a live system, in the directory of the run.
const BACKUP: &str = "backup";

/// The name of that backup in metrics.
const LIVE: &str = "live";

pub(crate) async fn run(options: Options) -> Outcome {
    if options.output.json {
        ui::enable_json_events();
    }
    if options.backup.is_none() && options.live.is_none() && options.source.repo.is_none() {
        return Err(Failure::new(Exit::Usage, "name a backup, or add --live"));
    }
    let reports = ReportFiles::create(&options.test.reports)?;
    let name = (options.backup.clone()).or_else(|| options.source.repo.clone().map(PathBuf::from));
    let tested = match &name {
        Some(_) => Box::pin(test_backup(&options)).await,
        None => test_live(options.live.clone().flatten().as_deref(), &options).await,
    };
    let name = name.unwrap_or_else(|| LIVE.into());
    match tested {
        Ok(test) => {
            let document = serde_json::to_value(&test)?;
            print_result(
                options.output.json,
                || document,
                || restore_test_text(&test),
            )?;
            write_reports(reports, &test, &name)?;
            Ok(match test.result {
                TestResult::Pass => Exit::Done,
                TestResult::Fail => Exit::Failed,
                TestResult::Inconclusive => Exit::Inconclusive,
            })
        }
        Err(failure) if failure.exit == Exit::Interrupted => Err(failure),
        // Otherwise the reports would still show the result of the previous test.
        Err(failure) => {
            let is_missing = options.backup.as_ref().is_some_and(|path| !path.exists());
            let result = if is_missing || failure.exit == Exit::Damaged {
                TestResult::Fail
            } else {
                TestResult::Inconclusive
            };
            let test = RestoreTest::aborted(name.clone(), result, failure.to_string());
            if let Err(unwritten) = write_reports(reports, &test, &name) {
                ui::report_error(&*unwritten.error, unwritten.exit);
            }
            Err(failure)
        }
    }
}

async fn open_source(
    directory: Option<&Path>,
    from: &FromRepo,
    names: &NameFilter,
) -> Result<Source, Failure> {
    match Box::pin(Source::of_account_for(
        Purpose::Inspection,
        directory,
        from,
        names,
    ))
    .await
    {
        Err(failure) if failure.is_of_system() => {
            Box::pin(Source::of_system_for(
                Purpose::Inspection,
                None,
                from,
                &names.clone().into(),
            ))
            .await
        }
        source => source,
    }
}

async fn test_backup(options: &Options) -> Result<RestoreTest, Failure> {
    let names = NameFilter::from(&options.names);
    let directory = options.backup.as_deref();
    let source = open_source(directory, &options.source, &names).await?;
    source.announce(false)?;
    let directory = &source.path;
    let backup =
        BackupInput::open(directory, &names).map_err(|error| suggest_newest(directory, error))?;
    let settings = settings(
        &options.test,
        backup.server().cloned(),
        backup.has_block_archives(),
    )
    .await?;
    let progress = AccountBars::new(ui::can_draw(options.output.no_progress));
    let tested = run_restore_test(&backup, &settings, &progress).await;
    progress.clear();
    let mut test = tested?;
    if let Some(location) = &options.source.repo {
        test.backup = location.into();
        test.write()?;
    }
    Ok(test)
}

async fn test_live(stream: Option<&str>, options: &Options) -> Result<RestoreTest, Failure> {
    let names = live_names(stream, options)?;
    let connection = connect::open(&options.connect).await?;
    // Invalid options and missing servers are reported before the backup loads the account.
    let connected = connection.server_version();
    let mut settings = settings(&options.test, connected.clone(), false).await?;
    let label = format!("live-{}", stream.unwrap_or("account"));
    let run =
        RunDirectory::create(&options.test.artifacts, &label).map_err(RestoreTestError::from)?;
    let target = match &options.keep {
        Some(directory) => directory.clone(),
        None => run.path().join(BACKUP),
    };
    let partial = PartialBackup::of(&target)?;
    let account = AccountOptions {
        names,
        jobs: usize::from(options.test.jobs),
        resume: false,
        stream: BackupOptions::default(),
    };
    let draw = ui::can_draw(options.output.no_progress);
    let bars = AccountBars::new(draw);
    let backup = back_up_account(&connection, &target, &account, &bars);
    let summary = supervise(&connection, backup).await;
    bars.clear();
    let summary = summary?;
    drop(partial);

    let backup = BackupInput::open(&target, &NameFilter::default())?;
    // Measured before the restore test, which is not part of a recovery.
    let seconds = summary.elapsed.as_secs_f64();
    let live = recovery_points(&connection, &backup, &account.names, seconds).await;
    if let Some(version) = backup.server()
        && Some(version) != connected.as_ref()
    {
        // The streams are on other servers than the connected one.
        let version = Some(version.clone());
        (settings.server, settings.runtime) = choose_server(&options.test, version, false).await?;
    }
    settings.run_directory = Some(run.path().to_owned());
    let progress = AccountBars::new(draw);
    let tested = run_restore_test(&backup, &settings, &progress).await;
    progress.clear();
    let mut test = tested?;
    test.live = Some(live);
    test.write()?;
    if test.result == TestResult::Pass && options.keep.is_none() {
        fs::remove_dir_all(&target).map_err(|error| RestoreTestError::from((target, error)))?;
    }
    run.keep();
    Ok(test)
}

/// Adds the newest backup below a directory to an error.
fn suggest_newest(directory: &Path, error: RestoreTestError) -> Failure {
    let failure = Failure::from(error);
    match newest_below(directory) {
        Some(newest) => {
            let newest = newest.display();
            let text = format!("{failure}; the newest backup in it is {newest}");
            Failure::new(failure.exit, text)
        }
        None => failure,
    }
}

/// The newest sealed backup below a directory. If it is part of an account backup, that one is returned.
fn newest_below(directory: &Path) -> Option<PathBuf> {
    let newest = newest_backup(directory)?;
    let is_account =
        |path: &&Path| AccountFiles::open(path).is_ok_and(|files| files.record.is_some());
    let account = newest.parent().filter(is_account);
    let system = account
        .and_then(Path::parent)
        .filter(|path| is_system_backup(path));
    let path = system.or(account).unwrap_or(&newest);
    (path != directory).then(|| path.to_owned())
}

/// Removes what an interrupted backup leaves.
struct PartialBackup(PathBuf);

impl PartialBackup {
    fn of(target: &Path) -> Result<Self, BackupError> {
        let path = resumable_path(target);
        if path.exists() {
            // It belongs to another command, which can continue it.
            return Err(BackupError::UnfinishedBackup(path));
        }
        Ok(Self(path))
    }
}

impl Drop for PartialBackup {
    fn drop(&mut self) {
        if self.0.exists() {
            let _removed = fs::remove_dir_all(&self.0);
        }
    }
}

fn live_names(stream: Option<&str>, options: &Options) -> Result<NameFilter, Failure> {
    let names = NameFilter::from(&options.names);
    let Some(stream) = stream else {
        return Ok(names);
    };
    if names.has_patterns() {
        let text = "--live STREAM can't be combined with --include or --exclude";
        return Err(Failure::new(Exit::Usage, text));
    }
    only_stream(stream)
}

/// `made_by` is the server version of the backup, if it is known. `is_block` is its archive format.
async fn settings(
    options: &RestoreTestArgs,
    made_by: Option<Version>,
    is_block: bool,
) -> Result<RestoreTestSettings, Failure> {
    let overrides = overrides(&options.overrides)?;
    let sample = options.sample.as_deref();
    let sample = sample.map_or(Ok(Sample::default()), str::parse);
    let sample = sample
        .map_err(|reason: String| Failure::new(Exit::Usage, format!("--sample: {reason}")))?;
    let (server, runtime) = choose_server(options, made_by, is_block).await?;
    let server_config = match &options.server_config {
        Some(path) => Some(checked_config(ServerConfig::read(path), &server).await?),
        None => None,
    };
    Ok(RestoreTestSettings {
        server,
        runtime,
        server_config,
        account: options.server_account.clone(),
        jobs: usize::from(options.jobs),
        sample,
        seed: options.sample_seed.unwrap_or_else(|| fastrand::u64(..)),
        overrides,
        every_replica: !options.overrides.compare_leader,
        policy: Policy {
            max_age: options.max_age,
            max_recovery_time: options.max_recovery_time,
        },
        artifacts_root: options.artifacts.clone(),
        run_directory: None,
    })
}

/// The requested server, or the version that made the backup.
async fn choose_server(
    options: &RestoreTestArgs,
    made_by: Option<Version>,
    is_block: bool,
) -> Result<(ServerBinary, Runtime), Failure> {
    let is_requested = options.server_binary.is_some()
        || options.server_version.is_some()
        || options.runtime.image.is_some();
    let (version, is_from_backup) = match &made_by {
        _ if is_requested => (options.server_version.clone(), false),
        Some(version) => (Some(version.to_string()), true),
        None => {
            let likely = likely_version(is_block);
            ui::status(&format!(
                "the backup does not name its server version; using {likely} (choose another one with \
                 --server-version)"
            ));
            (Some(likely.to_string()), false)
        }
    };
    let mut server = ServerArgs {
        server_binary: options.server_binary.clone(),
        server_version: version,
        offline: options.offline,
    };
    let mut found = find_server(&server, &options.runtime).await;
    if let Some(wanted) = made_by.filter(|_| found.is_err() && is_from_backup && options.offline)
        && let Some(nearest) = nearest_cached(&wanted).filter(|nearest| *nearest != wanted)
    {
        ui::status(&format!(
            "warning: nats-server {wanted} made the backup, but is not available offline; testing with {nearest}"
        ));
        server.server_version = Some(nearest.to_string());
        found = find_server(&server, &options.runtime).await;
    }
    let (server, runtime) = match found {
        Err(failure) if is_from_backup => {
            let text = format!(
                "the server version that made the backup was not found: {failure}; choose another one with \
                 --server-version"
            );
            return Err(Failure::new(failure.exit, text));
        }
        found => found?,
    };
    if server.source == ServerSource::Image {
        ui::status(&format!("{server}: image {}", server.path.display()));
    }
    Ok((server, runtime))
}

/// Returns the cached release of a version's series whose patch number is nearest.
fn nearest_cached(wanted: &Version) -> Option<Version> {
    let cache = Cache::open(ServerRequest::from_env().ok()?.cache.as_deref()).ok()?;
    let versions = cache.list().into_iter().rev().map(|one| one.version);
    versions
        .filter(|one| (one.major, one.minor) == (wanted.major, wanted.minor))
        .min_by_key(|one| one.patch.abs_diff(wanted.patch))
}

/// Writes the reports. `name` is the backup as it was typed: the target of a link changes with every new backup, and
/// each would start new series of metrics.
fn write_reports(reports: ReportFiles, test: &RestoreTest, name: &Path) -> Result<(), Failure> {
    reports.write(|| ReportTexts {
        junit: restore_test_as_junit(test),
        markdown: restore_test_markdown(test),
        metrics: Some(restore_test_as_metrics(&RestoreTest {
            backup: name.to_owned(),
            ..test.clone()
        })),
    })
}
