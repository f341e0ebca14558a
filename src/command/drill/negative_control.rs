//! `maintain negative-control`

use futures_util::{StreamExt as _, TryStreamExt as _};
use semver::Version;

use super::scenarios::{Runner, find_server, select};
use super::selection::{Selection, exit_with_skipped, unfinished};
use crate::checker::{Finding, FindingKind, Run};
use crate::cli::NegativeControl;
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::report::skipped_lines;
use crate::ui::{self, DrillProgress};
use lifeboat_check::model::TestResult;
use lifeboat_drill::internal::scenario::{Control, Source};
use lifeboat_lab::internal::matrix::{SkipCause, SkippedDrill};
use lifeboat_lab::internal::scheduler::ResourcePool;

pub(crate) async fn run(options: NegativeControl) -> Outcome {
    let sources = select(&options.scenarios, |_| true)?;
    let (server, runtime) = find_server(&options.server, &options.runtime).await?;
    ui::status(&format!("{server}: {}", server.path.display()));
    let selection = Selection {
        arguments: &options.scenarios,
        allow_skipped: &options.allow_skipped,
        versions: std::slice::from_ref(&server.version),
        runtime,
    };
    let mut tried = Vec::new();
    let mut skipped = Vec::new();
    for source in sources {
        match skip(&selection, &source, &server.version) {
            Some(drill) => skipped.push(drill),
            None => tried.push(source),
        }
    }
    let runner = Runner {
        runtime,
        artifacts: options.artifacts,
        seed: None,
        offline: options.server.offline,
        pool: ResourcePool::for_jobs(options.jobs.map(usize::from)),
        progress: DrillProgress::new(ui::can_draw(options.no_progress)),
    };
    let kinds: Vec<_> = tried.iter().map(|one| one.scenario.control()).collect();
    let controls = tried.into_iter().map(|source| Source {
        scenario: source.scenario.negative_control(),
        ..source
    });
    let controls: Vec<Source> = controls.collect();
    let runs: Vec<Run> = futures_util::stream::iter(&controls)
        .map(|source| runner.run(source, &server, &source.scenario.name))
        .buffered(controls.len().max(1))
        .try_collect()
        .await?;
    let runs: Vec<_> = kinds.into_iter().zip(runs).collect();
    let mut lines: Vec<_> = runs.iter().map(describe).collect();
    lines.extend(skipped_lines(&skipped));
    ui::print(&lines.join("\n"))?;
    Ok(exit_with_skipped(exit_of(&runs)?, &skipped))
}

/// With a known failure, the control would fail for another reason.
fn skip(selection: &Selection<'_>, source: &Source, server: &Version) -> Option<SkippedDrill> {
    if source.scenario.expect.result_for(server).result == TestResult::Pass {
        return selection.skip(source, server, 1);
    }
    let mut drill = SkippedDrill {
        cause: SkipCause::Version,
        reason: String::from("it has a known failure on this version"),
        allowed: !selection.names(source),
        ..unfinished(source, Some(server), 1)
    };
    drill.allow(selection.allow_skipped);
    Some(drill)
}

fn describe((control, run): &(Control, Run)) -> String {
    let name = &run.scenario;
    if let Some(reason) = refutation(*control, &run.report.findings) {
        let shown = match control {
            Control::NoLoss => "the steps lose messages, and the loss is found",
            Control::Loss => "messages from before the fault are read",
            Control::ExtraReplica => "replicas are counted",
            Control::NoUpstream => "copied messages are read",
        };
        return format!("{name}: the control fails, which shows that {shown}: {reason}");
    }
    match run.report.findings.first() {
        Some(finding) if run.result() != TestResult::Pass => format!(
            "{name}: the control ends with `{}` for another reason, which proves nothing: {}",
            run.result(),
            finding.text
        ),
        Some(_) | None => {
            format!("{name}: passes with the opposite expectation, and proves nothing")
        }
    }
}

/// The finding that refutes the wrong expectation. Other findings do not, nor does a loss after a step that went wrong.
fn refutation(control: Control, findings: &[Finding]) -> Option<&str> {
    use FindingKind::{
        AppLost, LostMiddle, LostPrefix, LostSuffix, NotRun, ReplicaCount, StepFailed, Unexpected,
        WrongRead,
    };
    let kinds: &[_] = match control {
        Control::NoLoss => &[LostPrefix, LostMiddle, LostSuffix, AppLost, WrongRead],
        Control::Loss => &[Unexpected, WrongRead],
        Control::ExtraReplica => &[ReplicaCount],
        Control::NoUpstream => &[Unexpected],
    };
    let is_off_plan = (findings.iter()).any(|one| matches!(one.kind, StepFailed | NotRun));
    if is_off_plan && control == Control::NoLoss {
        return None;
    }
    let mut failures = findings.iter().filter(|one| one.result == TestResult::Fail);
    Some(&failures.find(|one| kinds.contains(&one.kind))?.text)
}

/// Success if every control fails.
fn exit_of(runs: &[(Control, Run)]) -> Outcome {
    let is_refuted =
        |(control, run): &(Control, Run)| refutation(*control, &run.report.findings).is_some();
    if runs.iter().any(|(_, run)| run.result() == TestResult::Pass) {
        Ok(Exit::Failed)
    } else if !runs.iter().all(is_refuted) {
        Ok(Exit::Inconclusive)
    } else if runs.is_empty() {
        Err(Failure::new(Exit::Usage, "no drill was run"))
    } else {
        Ok(Exit::Done)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_failure_of_the_wrong_expectation_counts() {
        use FindingKind::{LostSuffix, ReplicaCount, StepFailed, Unexpected};
        use lifeboat_check::model::TestResult::{Fail, Inconclusive};
        for (control, findings, counts) in [
            (Control::NoLoss, &[(LostSuffix, Fail)][..], true),
            (Control::NoLoss, &[(ReplicaCount, Fail)], false),
            (
                Control::NoLoss,
                &[(LostSuffix, Fail), (StepFailed, Fail)],
                false,
            ),
            (Control::Loss, &[(Unexpected, Fail)], true),
            (Control::Loss, &[(LostSuffix, Fail)], false),
            (Control::ExtraReplica, &[(ReplicaCount, Fail)], true),
            (
                Control::ExtraReplica,
                &[(ReplicaCount, Inconclusive)],
                false,
            ),
            (Control::NoUpstream, &[(LostSuffix, Fail)], false),
        ] {
            let findings = findings
                .iter()
                .map(|&(kind, result)| Finding::new(kind, result, ""));
            let findings: Vec<_> = findings.collect();
            let is_refuted = refutation(control, &findings).is_some();
            assert_eq!(is_refuted, counts, "{control:?}: {findings:?}");
        }
    }
}
