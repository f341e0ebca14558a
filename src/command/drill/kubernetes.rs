//! What the commands for drills do on Kubernetes before and after a run, and `drill sweep`.

use std::ffi::OsString;
use std::path::Path;

use lifeboat_kubernetes::{Context, Guard};
use lifeboat_model::internal::count;

use crate::cli::DrillRun;
use crate::command::{Failure, Outcome};
use crate::drill::check_release;
use crate::exit::Exit;
use crate::ui;
use lifeboat_drill::internal::scenario::{Scenario, Source};

/// Finds the cluster, and checks all charts before the first drill starts.
pub(super) async fn prepare(options: &DrillRun, sources: &[Source]) -> Result<Context, Failure> {
    let usage = |text: &str| Failure::new(Exit::Usage, text);
    let name = options.kube_context.as_ref().ok_or_else(|| {
        usage("--runtime kubernetes needs --kube-context NAME; the current context is never used, because it can be production")
    })?;
    if let Some(Source { scenario, .. }) = sources
        .iter()
        .find(|one| !one.scenario.setup.is_on_kubernetes())
    {
        return Err(usage(&format!(
            "{} has no [kubernetes] table; `lifeboat drill init --helm-chart CHART` writes drills for a release",
            scenario.name
        )));
    }
    let (server, image) = (&options.server, &options.runtime.image);
    if server.server_version.is_some() || server.server_binary.is_some() || image.is_some() {
        ui::status(
            "note: the chart chooses the server, so the given version, binary or image is not used",
        );
    }
    lifeboat_kubernetes::find_tools()?;
    let context = Context::find(name).await?;
    ui::status(&format!("Kubernetes context {name}: {}", context.address()));
    for source in sources {
        describe_release(&source.scenario, Some(&context)).await?;
    }
    Ok(context)
}

/// Checks the charts of a scenario, and describes its release if it has one.
pub(super) async fn describe_release(
    scenario: &Scenario,
    context: Option<&Context>,
) -> Result<Option<String>, Failure> {
    let summary = check_release(scenario, context).await.map_err(|error| {
        let failure = Failure::from(error);
        Failure::new(failure.exit, format!("{}: {failure}", scenario.name))
    })?;
    Ok(summary.map(|release| {
        let volumes = if release.has_volumes {
            "with"
        } else {
            "without"
        };
        format!(
            "release: {} {volumes} volumes, streams in account {}",
            count(release.pods as u64, "pod"),
            release.account
        )
    }))
}

pub(crate) async fn sweep(context: &str, is_dry_run: bool) -> Outcome {
    let context = Context::find(context).await?;
    ui::status(&format!(
        "watching the namespaces of drills at {}",
        context.address()
    ));
    let sweep = context.sweep(is_dry_run).await?;
    let verb = if is_dry_run {
        "would delete"
    } else {
        "deleted"
    };
    let mut lines = Vec::from_iter(sweep.abandoned.iter().map(|name| format!("{verb} {name}")));
    if lines.is_empty() {
        lines.push(String::from("no namespace was left by a drill"));
    }
    lines.extend(
        sweep
            .running
            .iter()
            .map(|name| format!("kept {name}, whose drill runs")),
    );
    let volumes = sweep.retained_volumes.iter();
    lines.extend(volumes.map(|name| format!("kept volume {name}, because its class retains it")));
    ui::print(&lines.join("\n"))?;
    Ok(Exit::Done)
}

/// Runs Helm for a script. A failure has its usual exit code 1.
pub(crate) async fn helm(guard: &Path, arguments: &[OsString]) -> Outcome {
    let status = Guard::read(guard)?.run_helm(arguments).await?;
    Ok(if status.success() {
        Exit::Done
    } else {
        Exit::Unexpected
    })
}
