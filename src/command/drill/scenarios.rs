//! `drill list`, `drill show` and `drill check`, and what all commands that run drills share.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use lifeboat_harness::{
    BinaryError, ContainerEngine, Runtime, ServerBinary, ServerRequest, choose_version,
    identify_image, parse_version,
};
use lifeboat_kubernetes::Context;
use semver::Version;
use serde_json::Value;

use super::server_config;
use crate::checker::Run;
use crate::cli::{RuntimeArgs, ServerArgs};
use crate::command::output::print_result;
use crate::command::{Failure, Outcome};
use crate::drill::{run_drill, run_on_kubernetes};
use crate::environment::{DrillSettings, check_access, check_configs};
use crate::exit::Exit;
use crate::report::{
    RunsOutput, RunsReport, describe_definitions, drill_json, drills_on_terminal, drills_text,
    groups_text,
};
use crate::ui::{self, DrillProgress};
use lifeboat_check::model::TestResult;
use lifeboat_drill::internal::scenario::{Catalog, Scenario, Source};
use lifeboat_lab::internal::scenario::warn_of_host_tools;
use lifeboat_lab::internal::scheduler::{ResourceCost, ResourcePool};
use lifeboat_spec::internal::Setup;
use lifeboat_spec::internal::access::command_name;

pub(crate) fn list(names: &[String], as_json: bool) -> Outcome {
    let sources = select(names, |_| true)?;
    let entries = sources.iter().map(drill_json).collect::<Value>();
    let describe = if names.is_empty() {
        groups_text
    } else if ui::output_is_terminal() {
        drills_on_terminal
    } else {
        drills_text
    };
    print_result(as_json, || entries, || describe(&sources))?;
    Ok(Exit::Done)
}

pub(crate) fn show(name: &str) -> Outcome {
    let catalog = Catalog::for_arguments(&[name])?;
    let source = catalog.find(name)?;
    report_old_words(&source.path, &source.scenario);
    ui::print(source.text.trim_end())?;
    Ok(Exit::Done)
}

/// Checks scenario files, and describes the valid ones.
pub(crate) async fn check(names: &[String], server: &ServerArgs) -> Outcome {
    let catalog = Catalog::for_arguments(names)?;
    let mut last_error = None;
    for name in names {
        if let Err(error) = check_one(&catalog, name, server).await
            && let Some(earlier) = last_error.replace(error)
        {
            ui::report_error(&*earlier.error, earlier.exit);
        }
    }
    match last_error {
        None => Ok(Exit::Done),
        Some(failure) => Err(failure),
    }
}

async fn check_one(catalog: &Catalog, name: &str, server: &ServerArgs) -> Result<(), Failure> {
    for Source { scenario, .. } in &select_one(catalog, name)? {
        let mut lines = vec![format!("{}: {}", scenario.name, scenario.about)];
        if scenario.setup.has_config() {
            let binary = find_binary(server).await?;
            let notes = check_configs(&scenario.setup, &binary, server.offline).await?;
            lines.extend(notes.iter().map(|note| format!("  {note}")));
        }
        let access =
            check_access(&scenario.setup).map_err(|reason| Failure::new(Exit::Usage, reason))?;
        lines.extend(access.iter().map(|note| format!("  {note}")));
        let release = super::kubernetes::describe_release(scenario, None).await?;
        lines.extend(release.map(|text| format!("  {text}")));
        let apps = scenario.setup.apps.iter();
        lines.extend(apps.map(|app| format!("  app {}: {}", app.name, command_name(&app.command))));
        let steps = scenario.steps.iter().enumerate();
        lines.extend(steps.map(|(index, step)| format!("  {}. {step}", index + 1)));
        lines.extend(describe_definitions(scenario));
        ui::print(&lines.join("\n"))?;
        for warning in warn_of_host_tools(&scenario.setup) {
            ui::status(&format!("warning: {}: {warning}", scenario.name));
        }
    }
    Ok(())
}

/// Runs drills as soon as there are resources for them.
pub(crate) struct Runner {
    pub(crate) runtime: Runtime,
    pub(crate) artifacts: PathBuf,
    pub(crate) seed: Option<u64>,
    /// Whether downloads of other server versions are forbidden.
    pub(crate) offline: bool,
    pub(crate) pool: ResourcePool,
    pub(crate) progress: DrillProgress,
}

impl Runner {
    /// Runs a drill. `name` identifies the run in the progress.
    pub(crate) async fn run(
        &self,
        source: &Source,
        server: &ServerBinary,
        name: &str,
    ) -> Result<Run, Failure> {
        let _permit = self.pool.acquire(ResourceCost::of(&source.scenario)).await;
        let settings = DrillSettings {
            server: server.clone(),
            runtime: self.runtime,
            artifacts_root: self.artifacts.clone(),
            seed: self.seed,
            offline: self.offline,
        };
        let listener = Arc::new(self.progress.start(name, &source.scenario.about));
        let run = run_drill(source, &settings, Arc::clone(&listener) as _).await?;
        listener.finish(&run);
        Ok(run)
    }

    /// Like [`Self::run`], in a new namespace.
    pub(crate) async fn run_on_kubernetes(
        &self,
        source: &Source,
        context: &Context,
        name: &str,
    ) -> Result<Run, Failure> {
        let _permit = self.pool.acquire(ResourceCost::of(&source.scenario)).await;
        let listener = Arc::new(self.progress.start(name, &source.scenario.about));
        let run = run_on_kubernetes(
            source,
            context,
            &self.artifacts,
            self.seed,
            Arc::clone(&listener) as _,
        )
        .await?;
        listener.finish(&run);
        Ok(run)
    }
}

/// Selects drills by name, group, guarantee, pattern or file. Without names, `is_default` selects built-in ones.
pub(crate) fn select(
    names: &[String],
    is_default: impl Fn(&Source) -> bool,
) -> Result<Vec<Source>, Failure> {
    let catalog = Catalog::for_arguments(names)?;
    if names.is_empty() {
        let all = catalog.all().iter();
        return Ok(all.filter(|source| is_default(source)).cloned().collect());
    }
    let mut selected: Vec<Source> = Vec::new();
    for name in names {
        for source in select_one(&catalog, name)? {
            let is_new = selected
                .iter()
                .all(|other| (&other.path, &other.text) != (&source.path, &source.text));
            if is_new {
                selected.push(source);
            }
        }
    }
    Ok(selected)
}

/// Selects the drills of one argument, and reads their server configurations.
fn select_one(catalog: &Catalog, name: &str) -> Result<Vec<Source>, Failure> {
    let sources = catalog.select(name)?;

    for source in &sources {
        report_old_words(&source.path, &source.scenario);
        server_config::read(&source.scenario.setup);
    }

    Ok(sources)
}

/// Reports a scenario file that has the words of an earlier release.
pub(crate) fn report_old_words(path: &Path, scenario: &Scenario) {
    if (scenario.upgraded.as_ref()).is_some_and(|file| file.has_old_words) {
        ui::status(&format!(
            "note: {} has the words of an earlier release; `lifeboat drill show` prints it with the current ones",
            path.display()
        ));
    }
}

/// Prints finished runs.
pub(crate) fn print_runs(report: RunsReport<'_>, as_json: bool) -> Result<(), Failure> {
    if !as_json {
        return Ok(ui::print(&ui::wrap_report(&report.text()))?);
    }
    let document = serde_json::to_value(RunsOutput::new(report))?;
    Ok(ui::print(&serde_json::to_string_pretty(&document)?)?)
}

/// The name of a run in the progress, with its number if the drill is repeated.
pub(crate) fn run_name(name: &str, round: usize, rounds: usize) -> String {
    if rounds > 1 {
        format!("{name} #{round}")
    } else {
        name.to_owned()
    }
}

/// Without an option for the server, the scenarios can name its version.
pub(crate) fn choose_server<'a>(
    given: &ServerArgs,
    runtime: &RuntimeArgs,
    setups: impl IntoIterator<Item = &'a Setup>,
) -> Result<ServerArgs, Failure> {
    let mut server = given.clone();
    if server.server_version.is_some() || server.server_binary.is_some() || runtime.image.is_some()
    {
        return Ok(server);
    }
    let named = setups.into_iter().filter_map(|setup| {
        let version = setup.cluster.default_server.as_ref()?;
        Some((version.to_string(), setup.binary_of(version)))
    });
    let mut named: BTreeMap<_, _> = named.collect();
    if named.len() > 1 {
        let text = format!(
            "the scenarios name the servers {}; run them separately, or pass --server-version",
            named.into_keys().collect::<Vec<_>>().join(" and ")
        );
        return Err(Failure::new(Exit::Usage, text));
    }
    match named.pop_first() {
        Some((_, Some(build))) => server.server_binary = Some(build),
        release => server.server_version = release.map(|(version, _)| version),
    }
    Ok(server)
}

/// Finds the server and the runtime for all drills.
pub(crate) async fn find_server(
    server: &ServerArgs,
    runtime_args: &RuntimeArgs,
) -> Result<(ServerBinary, Runtime), Failure> {
    let runtime: Runtime = runtime_args.runtime.parse()?;
    find_engine(runtime).await?;
    if runtime == Runtime::Container {
        if let Some(image) = &runtime_args.image {
            let found = identify_image(image).await?;
            check_version(server, &found)?;
            return Ok((found, runtime));
        }
    } else if runtime_args.image.is_some() {
        let text = "only containers can run an image: add --runtime container";
        return Err(Failure::new(Exit::Usage, text));
    }
    Ok((find_binary(server).await?, runtime))
}

/// Finds the container engine before the first drill, if the runtime needs one.
pub(crate) async fn find_engine(runtime: Runtime) -> Result<(), Failure> {
    if runtime == Runtime::Container {
        let engine = ContainerEngine::find().await?;
        ui::status(&format!("container engine {}", engine.version));
    }
    Ok(())
}

/// Checks that an image contains the requested version.
fn check_version(requested: &ServerArgs, server: &ServerBinary) -> Result<(), Failure> {
    let Some(text) = &requested.server_version else {
        return Ok(());
    };
    let wanted = exact_version(text)?;
    if wanted == server.version {
        return Ok(());
    }
    Err(Failure::from(BinaryError::WrongVersion {
        path: server.path.clone(),
        found: server.version.clone(),
        wanted,
    }))
}

/// The version of a given binary or image. A series, such as 2.12, is not enough.
fn exact_version(text: &str) -> Result<Version, Failure> {
    parse_version(text).map_err(|error| {
        let text = format!("{error}; a binary or an image needs an exact version");
        Failure::new(Exit::Usage, text)
    })
}

pub(crate) async fn find_binary(args: &ServerArgs) -> Result<ServerBinary, Failure> {
    let mut request = ServerRequest::from_env()?;
    request.path.clone_from(&args.server_binary);
    request.offline |= args.offline;
    request.version = match &args.server_version {
        Some(text) if args.server_binary.is_some() => Some(exact_version(text)?),
        Some(text) => Some(choose_version(text)?),
        None => None,
    };
    crate::command::servers::locate(request).await
}

/// Success if all results are as expected, otherwise the worst unexpected result.
pub(crate) fn exit_of(runs: &[Run]) -> Exit {
    if runs.is_empty() {
        ui::status("no drill was run");
        return Exit::Inconclusive;
    }
    let mut unexpected = runs.iter().filter(|run| !run.is_as_expected()).peekable();
    if unexpected.peek().is_none() {
        Exit::Done
    } else if unexpected.any(|run| run.result() != TestResult::Inconclusive) {
        Exit::Failed
    } else {
        Exit::Inconclusive
    }
}
