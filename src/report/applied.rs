//! Formats what `config apply` does.

use std::path::Path;

use lifeboat_config::internal::{Action, ApplySummary, Plan, Step};

pub(crate) fn applied_configs_text(
    directory: &Path,
    plan: &Plan,
    summary: Option<&ApplySummary>,
) -> String {
    let unchanged = count_steps(plan, |action| *action == Action::Unchanged);
    let directory = directory.display();
    if unchanged == plan.steps.len() {
        return format!("nothing to do: all {unchanged} streams and consumers match {directory}");
    }
    if let Some(summary) = summary {
        return format!(
            "{} created, {} updated, {unchanged} unchanged: {directory}",
            summary.created, summary.updated
        );
    }
    let mut lines: Vec<String> = plan.steps.iter().map(Step::to_string).collect();
    lines.push(format!(
        "dry run, nothing was changed: {} to create, {} to update, {unchanged} unchanged",
        count_steps(plan, |action| *action == Action::Create),
        count_steps(plan, |action| matches!(action, Action::Update { .. }))
    ));
    lines.join("\n")
}

pub(crate) fn count_steps(plan: &Plan, matches: fn(&Action) -> bool) -> usize {
    let steps = plan.steps.iter();
    steps.filter(|step| matches(&step.action)).count()
}
