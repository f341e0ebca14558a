//! `qualify`: runs the drills of an upgrade and their controls, and writes the reports.

mod answers;
mod definitions;
mod drills;
mod plan;
mod sides;
mod usage;

use std::path::Path;

use lifeboat_model::internal::count;

use super::init::files::NewDirectory;
use crate::cli::Qualify;
use crate::command::paths::save_pipes;
use crate::command::report_files::write_atomically;
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::html_report::qualification_html;
use crate::report::qualification as report;
use crate::ui;
use lifeboat_check::model::TestResult;
use lifeboat_lab::internal::qualify::{Check, Qualification, find_defects, judge_stages};
use plan::Plan;

pub(crate) async fn run(mut options: Qualify) -> Outcome {
    let directory = NewDirectory::create(&options.out, "name a new directory with --out")?;
    save_pipes(&mut options.definitions, &options.out)?;
    let plan = Plan::write(&options).await?;
    directory.keep();
    announce(&plan);

    let qualification = Box::pin(qualify(&plan, &options)).await?;
    ui::print(&if options.json {
        format!("{:#}", report::json(&qualification))
    } else {
        ui::wrap_report(&report::text(&qualification))
    })?;
    write_reports(&qualification, &options.out)?;
    Ok(match qualification.result() {
        TestResult::Pass => Exit::Done,
        TestResult::Fail => Exit::Failed,
        TestResult::Inconclusive => Exit::Inconclusive,
    })
}

async fn qualify(plan: &Plan, options: &Qualify) -> Result<Qualification, Failure> {
    let (old, new) = (&plan.sides.old.version, &plan.sides.new.version);
    let defects = find_defects(&plan.account, old, new);
    let mut qualification = Qualification {
        from: old.to_string(),
        to: new.to_string(),
        date: time::OffsetDateTime::now_utc().date().to_string(),
        features: plan.usage.all(),
        has_buckets: plan.usage.has_buckets(),
        known_defects: defects.new,
        fixed_defects: defects.fixed,
        requires_way_back: options.require_way_back,
        unfinished: plan.unfinished.clone(),
        notes: plan.notes.clone(),
        directory: options.out.clone(),
        ..Qualification::default()
    };
    let unfinished = &mut qualification.unfinished;

    match definitions::find_refusals(plan, options).await {
        Ok(refusals) => qualification.refused_definitions = refusals,
        Err(error) => unfinished.push(Check::Definitions.unfinished(error.to_string())),
    }
    qualification.stages = judge_stages(&drills::run_drills(plan, options).await?);
    // The comparison takes all cores, and would cause elections in the drills.
    if !options.compare_for.is_zero() {
        match answers::compare_answers(plan, options).await {
            Ok(answers) => {
                unfinished.extend(answers.unfinished());
                qualification.answers = Some(answers.comparison);
                qualification.changes = answers.changes;
            }
            Err(error) => unfinished.push(Check::Answers.unfinished(error.to_string())),
        }
    }
    qualification.narrow_changes(&plan.usage);
    Ok(qualification)
}

fn announce(plan: &Plan) {
    let (old, new) = (&plan.sides.old.version, &plan.sides.new.version);
    ui::status(&format!(
        "trying the upgrade from {old} to {new} with {}",
        count(plan.account.names().len() as u64, "stream")
    ));
    if new <= old {
        ui::status(&format!("warning: {new} is not newer than {old}"));
    }
}

fn write_reports(qualification: &Qualification, directory: &Path) -> Result<(), Failure> {
    let files = [
        ("report.md", report::markdown(qualification)),
        (report::HTML_FILE, qualification_html(qualification)),
        ("junit.xml", report::junit(qualification)?),
        (
            "qualification.json",
            format!("{:#}\n", report::json(qualification)),
        ),
    ];
    for (name, text) in files {
        write_atomically(&directory.join(name), &text)?;
    }
    Ok(())
}
