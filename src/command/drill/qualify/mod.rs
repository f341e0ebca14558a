//! `qualify`: runs the drills of an upgrade and their controls, and writes the reports.

mod answers;
mod plan;
mod sides;

use std::path::Path;

use futures_util::future::{try_join, try_join_all};
use lifeboat_archive::model::count;
use lifeboat_harness::Runtime;

use super::init::files::NewDirectory;
use super::scenarios::Runner;
use crate::cli::Qualify;
use crate::command::paths::save_pipes;
use crate::command::report_files::write_atomically;
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::html_report::qualification_html;
use crate::model::TestResult;
use crate::qualify::{Qualification, Run, StageReport, StageRuns, find_defects};
use crate::report::qualification as report;
use crate::scheduler::ResourcePool;
use crate::ui::{self, DrillProgress};
use answers::compare_answers;
use plan::{Plan, PlannedDrill, PlannedStage};

/// How often a drill that does not pass runs on each side.
const ROUNDS: usize = 3;

pub(crate) async fn run(mut options: Qualify) -> Outcome {
    let directory = NewDirectory::create(&options.out, "name a new directory with --out")?;
    save_pipes(&mut options.definitions, &options.out)?;
    let mut plan = Plan::write(&options).await?;
    directory.keep();
    announce(&plan);

    let runner = Runner {
        runtime: Runtime::Process,
        artifacts: options.out.join("runs"),
        seed: None,
        offline: options.offline,
        pool: ResourcePool::for_jobs(options.jobs.map(usize::from)),
        progress: DrillProgress::new(ui::can_draw(options.no_progress)),
    };
    let stages = try_join_all(plan.stages.iter().map(|stage| run_stage(&runner, stage))).await?;

    // The comparison takes all cores, and would cause elections in the drills.
    let mut answers = None;
    if !options.compare_for.is_zero() {
        match compare_answers(&plan, &options).await {
            Ok(comparison) => answers = Some(comparison),
            Err(error) => plan
                .notes
                .push(format!("the comparison of answers: {error}")),
        }
    }

    let (old, new) = (&plan.sides.old.version, &plan.sides.new.version);
    let qualification = Qualification {
        from: old.to_string(),
        to: new.to_string(),
        stages,
        known_defects: find_defects(&plan.account, old, new),
        answers,
        notes: plan.notes,
        directory: options.out.clone(),
    };

    ui::print(&match options.json {
        true => format!("{:#}", report::json(&qualification)),
        false => ui::wrap_indented(&report::text(&qualification)),
    })?;
    write_reports(&qualification, &options.out)?;
    Ok(match qualification.result() {
        TestResult::Pass => Exit::Done,
        TestResult::Fail => Exit::Failed,
        TestResult::Inconclusive => Exit::Inconclusive,
    })
}

fn announce(plan: &Plan) {
    let (old, new) = (&plan.sides.old.version, &plan.sides.new.version);
    ui::status(&format!(
        "trying the upgrade from {old} to {new} with {}, in {}",
        count(plan.account.names().len() as u64, "stream"),
        count(plan.stages.len() as u64, "drill")
    ));
    if new <= old {
        ui::status(&format!("warning: {new} is not newer than {old}"));
    }
}

/// The control runs only if there is something to compare.
async fn run_stage(runner: &Runner, planned: &PlannedStage) -> Result<StageReport, Failure> {
    let first = run_drill(runner, &planned.upgraded).await?;
    let (repeats, controls) = match first.result {
        TestResult::Pass => (0, usize::from(!first.log_errors.is_empty())),
        TestResult::Fail | TestResult::Inconclusive => (ROUNDS - 1, ROUNDS),
    };
    let rounds = |drill, count| try_join_all((0..count).map(move |_| run_drill(runner, drill)));
    let (mut upgraded, control) = try_join(
        rounds(&planned.upgraded, repeats),
        rounds(&planned.control, controls),
    )
    .await?;
    upgraded.insert(0, first);
    Ok(StageRuns { upgraded, control }.report(planned.stage, planned.upgraded.command()))
}

async fn run_drill(runner: &Runner, drill: &PlannedDrill) -> Result<Run, Failure> {
    let name = drill
        .source
        .path
        .file_stem()
        .unwrap_or_default()
        .to_string_lossy();
    Ok(Run::read(
        runner.run(&drill.source, &drill.server, &name).await?,
    ))
}

fn write_reports(qualification: &Qualification, directory: &Path) -> Result<(), Failure> {
    let files = [
        ("report.md", report::markdown(qualification)),
        ("report.html", qualification_html(qualification)),
        ("junit.xml", report::junit(qualification)?),
        (
            "qualification.json",
            format!("{:#}\n", report::json(qualification)),
        ),
    ];
    for (name, text) in files {
        write_atomically(&directory.join(name), &text)?;
    }
    ui::status(&format!(
        "drills, runs and reports: {}",
        directory.display()
    ));
    Ok(())
}
