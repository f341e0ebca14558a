//! A drill before it runs.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures_util::future::BoxFuture;
use lifeboat_harness::Runtime;

use super::error::{ErrorKind, Result};
use super::options::{Options, option_setters};
use super::progress::Traced;
use super::results::DrillResult;
use super::running::RunningDrill;
use super::worker::Worker;
use crate::drill::{LabClients, LabPlan, check_requirements, run_drill};
use crate::environment::{DrillSettings, ProgressListener, check_configs};
use crate::scenario::{Catalog, Scenario, ScenarioRecorder, Source, load_unfinished};

/// A scenario, and the options to run it. A missing server is downloaded.
#[derive(Debug, Clone)]
#[must_use]
pub struct Drill {
    path: PathBuf,
    text: String,
    pub(super) options: Options,
    pub(super) seed: Option<u64>,
}

impl Drill {
    /// Loads a scenario file, or a built-in drill by its name.
    ///
    /// # Errors
    /// If there is neither, or the scenario is invalid.
    pub fn load(file_or_name: impl AsRef<Path>) -> Result<Self> {
        let found = Catalog::text_of(&file_or_name.as_ref().to_string_lossy());
        let (path, text) = found.map_err(ErrorKind::Invalid.wrap())?;
        Self::new(path, text)
    }

    /// Reads the text of a scenario file. Its paths and commands start in the working directory. For [`Self::start`],
    /// it needs no steps.
    ///
    /// # Errors
    /// If the scenario is invalid.
    pub fn parse(text: &str) -> Result<Self> {
        Self::new(PathBuf::from("scenario"), text.to_owned())
    }

    fn new(path: PathBuf, text: String) -> Result<Self> {
        load_unfinished(&path, &text).map_err(ErrorKind::Invalid.wrap())?;
        Ok(Self {
            path,
            text,
            options: Options::default(),
            seed: None,
        })
    }

    option_setters!();

    /// Sets the seed of all random choices.
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = Some(seed);
        self
    }

    /// Runs all steps and checks the result, like `lifeboat drill run`.
    ///
    /// # Errors
    /// If the drill could not run. A drill that fails is no error: see [`DrillResult::ensure_passed`].
    pub async fn run(self) -> Result<DrillResult> {
        self.boxed_run().await
    }

    /// Starts the cluster, the streams and the workload, like `lifeboat lab up`. No step runs yet.
    ///
    /// # Errors
    /// If the cluster did not start.
    pub async fn start(self) -> Result<RunningDrill> {
        self.boxed_start().await
    }

    // An `async fn` is compiled again in each crate that polls it, and a boxed future only here.

    fn boxed_run(self) -> BoxFuture<'static, Result<DrillResult>> {
        Box::pin(async move {
            let source = Source::parse(&self.path, self.text.clone());
            let source = source.map_err(ErrorKind::Invalid.wrap())?;
            let settings = self.settings(&source.scenario).await?;
            let listener = Arc::new(Traced::new(&source.scenario.name));
            let worker = Worker::spawn(async move || {
                let record = run_drill(&source, &settings, listener).await;
                record.map_err(ErrorKind::Other.wrap())
            });
            worker?.join().await.map(DrillResult::new)
        })
    }

    fn boxed_start(self) -> BoxFuture<'static, Result<RunningDrill>> {
        Box::pin(async move {
            let scenario = self.unfinished_scenario()?;
            let settings = self.settings(&scenario).await?;
            let listener = Arc::new(Traced::new(&scenario.name));
            self.spawn(LabClients::Unrecorded, settings, listener).await
        })
    }

    /// Like [`Self::start`], with recorded addresses, on a server that the caller has found.
    pub fn start_for_clients(
        self,
        settings: DrillSettings,
        listener: Arc<dyn ProgressListener>,
    ) -> BoxFuture<'static, Result<RunningDrill>> {
        Box::pin(async move {
            let scenario = self.unfinished_scenario()?;
            check_runtime(&scenario, settings.runtime)?;
            check_server(&scenario, &settings).await?;
            self.spawn(LabClients::Applications, settings, listener)
                .await
        })
    }

    async fn spawn(
        self,
        clients: LabClients,
        settings: DrillSettings,
        listener: Arc<dyn ProgressListener>,
    ) -> Result<RunningDrill> {
        let started = ScenarioRecorder::start(&self.path, &self.text);
        let (recorder, planned) = started.map_err(ErrorKind::Invalid.wrap())?;
        let plan = LabPlan {
            recorder,
            planned,
            clients,
        };
        RunningDrill::spawn(plan, settings, listener).await
    }

    fn unfinished_scenario(&self) -> Result<Scenario> {
        load_unfinished(&self.path, &self.text).map_err(ErrorKind::Invalid.wrap())
    }

    async fn settings(&self, scenario: &Scenario) -> Result<DrillSettings> {
        let runtime = self.options.runtime()?;
        check_runtime(scenario, runtime)?;
        let server = self.options.server(None).await?;
        let settings = DrillSettings {
            server: server.binary,
            runtime,
            artifacts_root: self.options.artifacts(),
            seed: self.seed,
            offline: server.offline,
        };
        check_server(scenario, &settings).await?;
        Ok(settings)
    }
}

fn check_runtime(scenario: &Scenario, runtime: Runtime) -> Result {
    check_requirements(scenario, runtime).map_err(|text| ErrorKind::Unsupported.error(text))
}

/// Checks that the scenario applies to the server, and that the server accepts its configuration.
async fn check_server(scenario: &Scenario, settings: &DrillSettings) -> Result {
    let (name, version) = (&scenario.name, &settings.server.version);
    if let Some(required) = &scenario.servers
        && !scenario.applies_to(version)
    {
        let text = format!("{name} applies to nats-server {required}, not {version}");
        return Err(ErrorKind::Unsupported.error(text));
    }
    let checked = check_configs(&scenario.setup, &settings.server, settings.offline).await;
    checked.map(drop).map_err(ErrorKind::Invalid.wrap())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_that_needs_a_missing_feature_names_it() {
        let catalog = Catalog::built_in().unwrap();
        let mut all = catalog.all().iter();
        let source = all.find(|one| one.text.contains("start_backups")).unwrap();
        let checked = check_requirements(&source.scenario, Runtime::Process);
        let is_named = checked.map_err(|text| text.contains("the feature `repository`"));
        let expected = cfg!(feature = "repository").then_some(()).ok_or(true);
        assert_eq!(is_named, expected);
    }
}
