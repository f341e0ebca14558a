//! Runs a drill on a copy of a Helm release.

use std::collections::BTreeSet;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use lifeboat_kubernetes::{Chart, Summary};

use super::run::{DrillError, Site, run_and_check, unknown_server};
use super::script::Steps;
use super::stage::{OnHang, Stage};
use crate::checker::Run;
use crate::environment::{
    Clusters, KubeContext, ProgressListener, Release, charts_of, check_charts,
};
use crate::history::{AccountFact, Event};
use crate::scenario::{Scenario, Source};
use crate::summary::KUBERNETES;

/// Returns the chart that a scenario installs, and then those of its upgrades.
pub fn release_charts(scenario: &Scenario) -> Vec<Chart> {
    charts_of(&scenario.setup, &scenario.effects.charts)
}

/// Checks the charts of a scenario, and with a context also the volumes that they would get. Returns nothing if the
/// scenario has no release.
///
/// # Errors
/// If one is invalid or refused, or does not fit the scenario.
pub fn check_release<'a>(
    scenario: &'a Scenario,
    context: Option<&'a KubeContext>,
) -> LocalBoxFuture<'a, lifeboat_kubernetes::Result<Option<Summary>>> {
    Box::pin(check_charts(
        &scenario.setup,
        &scenario.effects.charts,
        context,
    ))
}

/// Like [`run_drill`](super::run_drill), in a new namespace. Dropping the future deletes that.
///
/// # Errors
/// If the run could not be recorded.
pub fn run_on_kubernetes<'a>(
    source: &'a Source,
    context: &'a KubeContext,
    artifacts_root: &'a Path,
    seed: Option<u64>,
    listener: Arc<dyn ProgressListener>,
) -> LocalBoxFuture<'a, Result<Run, DrillError>> {
    let site = Site {
        server: None,
        runtime: KUBERNETES.to_owned(),
        artifacts_root,
        seed,
    };
    let execute = async |stage: &Stage<'_>, _: &mut Option<Source>| {
        let setup = &stage.scenario.setup;
        let spec = setup
            .cluster
            .release
            .as_ref()
            .ok_or("the scenario has no [kubernetes] table")?;
        stage.listener.stage("creating a namespace");
        let release = Release::prepare(context, spec, &setup.directory, stage.artifacts.root());
        let release = Rc::new(Box::pin(release).await?);
        stage.listener.stage(&format!(
            "installing the release in namespace {}",
            release.namespace()
        ));
        let installed = Box::pin(release.install(spec.within)).await;
        stage.announce(|| release.image().unwrap_or_else(unknown_server));
        stage.note(format!(
            "the release is in namespace {}",
            release.namespace()
        ));
        release
            .take_notes()
            .into_iter()
            .for_each(|text| stage.note(text));
        for name in release.unused_accounts() {
            let fact = AccountFact::UnusedAccount { name };
            stage.history.record(Event::Account { fact });
        }
        let outcome = match installed {
            Ok(cluster) => {
                Box::pin(run_steps(
                    stage,
                    &Clusters::of_release(cluster, Rc::clone(&release)),
                ))
                .await
            }
            Err(reason) => Err(reason),
        };
        if let Some(release) = Rc::into_inner(release) {
            Box::pin(release.close())
                .await
                .into_iter()
                .for_each(|text| stage.note(text));
        }
        outcome
    };
    Box::pin(run_and_check(source, site, listener, OnHang::End, execute))
}

async fn run_steps(stage: &Stage<'_>, clusters: &Clusters) -> Result<(), String> {
    let (scenario, cluster) = (stage.scenario, clusters.first());
    let release = clusters.release().ok_or("the drill has no release")?;
    if !scenario.applies_to(&cluster.binary().version) {
        return Err(format!(
            "the release has {}, to which the drill does not apply; check `servers`",
            cluster.binary()
        ));
    }
    let drill = async {
        let within = scenario
            .setup
            .cluster
            .release
            .as_ref()
            .map(|spec| spec.within);
        let formed = cluster.wait_ready(within.unwrap_or_default()).await;
        formed
            .map_err(|error| format!("the pods are ready, but their servers are not: {error}"))?;
        let mut script = Steps {
            steps: &scenario.steps,
            skip_rules: &[],
            skipped: BTreeSet::new(),
        };
        Box::pin(stage.run_on(&scenario.setup, clusters, &mut script, &mut None)).await
    };
    tokio::select! {
        biased;
        reason = release.follow(cluster) => Err(reason),
        outcome = drill => outcome,
    }
}
