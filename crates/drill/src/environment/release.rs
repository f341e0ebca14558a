//! The release of a drill on Kubernetes, in the terms of drills.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::time::Duration;

use lifeboat_harness::{Cluster, ServerBinary};
pub(crate) use lifeboat_kubernetes::Context as KubeContext;
use lifeboat_kubernetes::{Chart, Error, Goal, ReleaseOptions, Summary, check_chart};

use super::operation::Operation;
use super::step_error::{Outcome, StepError, failed, not_run};
use lifeboat_model::internal::count;
use lifeboat_spec::internal::{ChartSpec, ReleaseSpec, Setup};

pub(crate) struct Release {
    inner: lifeboat_kubernetes::Release,
    chart: Chart,
}

impl From<Error> for StepError {
    fn from(error: Error) -> Self {
        match error {
            Error::Release(_) => failed(error),
            Error::MissingTool(_) | Error::Input(_) | Error::Refused(_) | Error::Failed(_) | _ => {
                not_run(error)
            }
        }
    }
}

fn chart_of(release: &ReleaseSpec, directory: &Path) -> Chart {
    let mut chart = Chart::default();
    (chart.directory, chart.account) = (directory.to_owned(), release.account.clone());
    chart.release = release.name.clone().unwrap_or(chart.release);
    chart.config_value = release.config_value.clone().unwrap_or(chart.config_value);
    with_source(chart, &release.chart)
}

fn with_source(mut chart: Chart, source: &ChartSpec) -> Chart {
    (chart.chart, chart.version, chart.values) = (
        source.chart.clone(),
        source.version.clone(),
        source.values.clone(),
    );
    chart
}

/// Returns the chart of a drill, and then those of its `upgrades`.
pub(crate) fn charts_of(setup: &Setup, upgrades: &[ChartSpec]) -> Vec<Chart> {
    let Some(release) = &setup.cluster.release else {
        return Vec::new();
    };
    let mut charts = vec![chart_of(release, &setup.directory)];
    for upgrade in upgrades {
        let mut chart = with_source(charts[0].clone(), upgrade);
        // An upgrade that removes the account is for the drill to judge.
        chart.account = None;
        charts.push(chart);
    }
    charts
}

/// Checks the chart of a drill and those of its `upgrades`, with the volumes of a cluster if there is one.
pub(crate) async fn check_charts(
    setup: &Setup,
    upgrades: &[ChartSpec],
    context: Option<&KubeContext>,
) -> Result<Option<Summary>, Error> {
    let charts = charts_of(setup, upgrades);
    let Some((installed, upgrades)) = charts.split_first() else {
        return Ok(None);
    };
    let check = async |chart: &Chart| match context {
        Some(context) => context.check(chart).await,
        None => check_chart(chart).await,
    };
    let summary = check(installed).await?;
    if summary.pods != setup.cluster.nodes {
        let (pods, nodes) = (
            count(summary.pods as u64, "pod"),
            count(setup.cluster.nodes as u64, "node"),
        );
        return Err(Error::Input(format!(
            "the release has {pods}, but the scenario {nodes}; set `nodes = {}` in [cluster]",
            summary.pods
        )));
    }
    for upgrade in upgrades {
        check(upgrade).await?;
    }
    Ok(Some(summary))
}

impl Release {
    /// Creates the namespace.
    pub(crate) async fn prepare(
        context: &KubeContext,
        release: &ReleaseSpec,
        directory: &Path,
        artifacts: &Path,
    ) -> Result<Self, String> {
        let (chart, mut options) = (chart_of(release, directory), ReleaseOptions::default());
        (options.artifacts, options.reader_image) =
            (artifacts.to_owned(), release.reader_image.clone());
        let inner = lifeboat_kubernetes::Release::prepare(context, &chart, options).await;
        Ok(Self {
            inner: inner.map_err(|error| error.to_string())?,
            chart,
        })
    }

    pub(crate) fn namespace(&self) -> &str {
        self.inner.namespace()
    }

    pub(crate) async fn install(&self, within: Duration) -> Result<Cluster, String> {
        let installed = async {
            self.inner.install(within).await?;
            self.inner.cluster().await
        };
        installed
            .await
            .map_err(|error| format!("the release did not start: {error}"))
    }

    pub(crate) fn image(&self) -> Option<ServerBinary> {
        self.inner.image()
    }

    pub(crate) fn take_notes(&self) -> Vec<String> {
        self.inner.take_notes()
    }

    /// Keeps the cluster up to date. Returns why the drill can't continue.
    pub(crate) async fn follow(&self, cluster: &Cluster) -> String {
        self.inner.follow(cluster).await.to_string()
    }

    /// Changes the pods with these ordinals, or all of them.
    pub(crate) async fn change(
        &self,
        cluster: &Cluster,
        operation: Operation,
        ordinals: &[usize],
        within: Duration,
    ) -> Outcome<Option<String>> {
        let (release, mut note) = (&self.inner, None);
        match operation {
            Operation::Delete { volumes } => release.delete_pods(ordinals, volumes, within).await?,
            Operation::Kill => {
                release
                    .kill(ordinals.first().copied().unwrap_or_default())
                    .await?
            }
            Operation::Scale(pods) => release.scale(pods, within).await?,
            Operation::Restart => release.restart_rollout(within).await?,
            Operation::Upgrade(source) => {
                if !release
                    .upgrade(&with_source(self.chart.clone(), &source), within)
                    .await?
                {
                    note = Some(String::from(
                        "the upgrade did not replace all pods, so the rollout was restarted",
                    ));
                    release.restart_rollout(within).await?;
                }
            }
        }
        release.update(cluster).await?;
        Ok(note)
    }

    pub(crate) async fn wait_ready(&self, cluster: &Cluster, within: Duration) -> Outcome {
        self.inner.wait_for(Goal::Ready, within).await?;
        Ok(self.inner.update(cluster).await?)
    }

    pub(crate) async fn find_outdated_pod(&self) -> Outcome<Option<String>> {
        Ok(self.inner.find_outdated_pod().await?)
    }

    pub(crate) async fn find_harm(&self, may_change: &[String]) -> Outcome<Option<String>> {
        Ok(self.inner.find_harm(may_change).await?)
    }

    pub(crate) fn serving(&self) -> BTreeSet<(String, String)> {
        self.inner.serving()
    }

    /// Returns what holds the files of the servers, unless the request fails.
    pub(crate) async fn stores(&self) -> Option<BTreeSet<String>> {
        self.inner.stores().await.ok()
    }

    pub(crate) fn unused_accounts(&self) -> Vec<String> {
        self.inner.unused_accounts()
    }

    /// Returns the name of each ordinal's pod.
    pub(crate) fn pods(&self) -> BTreeMap<usize, String> {
        self.inner.pods()
    }

    pub(crate) fn prepare_command(
        &self,
        variables: &mut BTreeMap<OsString, OsString>,
        programs: &Path,
    ) -> io::Result<()> {
        self.inner
            .prepare_command(variables, programs, &std::env::current_exe()?)
    }

    pub(crate) fn absent_servers(&self) -> Vec<String> {
        self.inner.absent_servers()
    }

    pub(crate) async fn jetstream_error(&self) -> Option<String> {
        self.inner.jetstream_error().await
    }

    pub(crate) fn has_readable_volumes(&self) -> bool {
        self.inner.has_readable_volumes()
    }

    /// Returns the servers that have panicked with their messages, and notes about restarts.
    pub(crate) fn exits(&self) -> (Vec<(String, String)>, Vec<String>) {
        (self.inner.panics(), self.inner.restarts())
    }

    pub(crate) async fn stop(&self) -> Result<(), String> {
        self.inner.stop().await.map_err(|error| error.to_string())
    }

    pub(crate) async fn copy_store(
        &self,
        ordinal: usize,
        directory: &Path,
        to: &Path,
    ) -> Result<bool, String> {
        (self.inner.copy_store(ordinal, directory, to).await).map_err(|error| error.to_string())
    }

    /// Saves the events, and deletes the namespace. Returns the last notes.
    pub(crate) async fn close(self) -> Vec<String> {
        let unsaved = self.inner.save_events().await.err();
        let unsaved =
            unsaved.map(|error| format!("the events of Kubernetes were not saved: {error}"));
        unsaved
            .into_iter()
            .chain(self.inner.close().await)
            .collect()
    }
}
