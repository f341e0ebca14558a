//! Formats runs as text: a table, the findings, and the paths of the artifacts.

use comfy_table::{CellAlignment, ColumnConstraint, Table};

use super::answer::answer;
use super::text_table;
use crate::checker::Run;
use crate::model::{TestResult, quote_path};
use lifeboat_model::internal::count;

/// Columns that are hidden if all their values are 0.
const OPTIONAL_COLUMNS: [&str; 2] = ["dup", "altered"];
/// Columns whose text can be wrapped.
const WRAPPED_COLUMNS: [&str; 2] = ["drill", "result"];

/// The runtime of a drill of a Helm release.
pub const KUBERNETES: &str = "kubernetes";

/// Says what a run in this runtime does not show.
pub fn port_forward_note(runtime: &str) -> Option<&'static str> {
    (runtime == KUBERNETES).then_some(
        "Clients came through a port-forward to each pod. It bypasses the Service and readiness, and its reconnects lengthen outages.",
    )
}

/// Summarizes a run in one line.
pub fn headline(run: &Run) -> String {
    let metrics = &run.report.metrics;
    let mut parts = vec![
        format!("{}: {} acknowledged", result(run), metrics.acknowledged),
        format!("{} lost", lost(run)),
    ];
    if metrics.ahead > 0 {
        parts.push(format!("{} only on mirrors", metrics.ahead));
    }
    if metrics.behind > 0 {
        // After a promotion, they are only on the disks of the lost region.
        parts.push(format!("{} missing on mirrors", metrics.behind));
    }
    if let Some(seconds) = metrics.recovery_seconds {
        parts.push(format!("recovered in {}", seconds_text(seconds)));
    }
    parts.join(", ")
}

/// Formats runs: the answer, the table, the findings, and some more lines.
pub fn results_text(runs: &[Run], remarks: &[String]) -> String {
    let is_alone = runs.len() == 1;
    let mut parts = vec![answer(runs), runs_table(runs).to_string()];
    parts.extend(
        runs.iter()
            .filter_map(|run| super::findings::paragraph(run, is_alone)),
    );
    parts.extend((runs.iter()).filter_map(|run| super::coverage::paragraph(run, is_alone)));
    parts.extend(runs.iter().filter_map(regional_outages));
    parts.extend(runs.iter().filter_map(recovery_point));
    parts.extend(runs.iter().flat_map(super::apps::paragraphs));
    parts.extend(runs.iter().filter_map(super::delivery::paragraph));
    parts.extend(
        runs.iter()
            .find_map(|run| port_forward_note(&run.runtime))
            .map(str::to_owned),
    );
    parts.extend(Some(remarks.join("\n")).filter(|text| !text.is_empty()));
    parts.join("\n\n")
}

/// The name of a column, its values, and whether they are numbers.
type Column<'a> = (&'static str, &'a dyn Fn(&Run) -> String, bool);

/// Creates a table with a row for each run. It fits into 80 columns, so rarely used columns are hidden.
pub fn runs_table(runs: &[Run]) -> Table {
    let time = |seconds: Option<f64>| seconds.map_or_else(|| String::from("-"), seconds_text);
    let metrics = |run: &Run| run.report.metrics.clone();
    let columns: [Column<'_>; 9] = [
        ("drill", &|run| run.scenario.clone(), false),
        ("server", &Run::versions, false),
        ("result", &|run| result(run), false),
        ("acked", &|run| metrics(run).acknowledged.to_string(), true),
        ("lost", &|run| lost_cell(run), true),
        ("dup", &|run| metrics(run).duplicated.to_string(), true),
        ("altered", &|run| metrics(run).altered.to_string(), true),
        (
            "outage",
            &|run| time(metrics(run).write_outage_seconds),
            true,
        ),
        ("recovery", &|run| time(metrics(run).recovery_seconds), true),
    ];
    let is_shown = |(name, value, _): &Column<'_>| {
        !OPTIONAL_COLUMNS.contains(name) || runs.iter().any(|run| value(run) != "0")
    };
    let columns: Vec<_> = columns.iter().filter(|column| is_shown(column)).collect();
    let mut table = text_table();
    table.set_header(columns.iter().map(|(name, ..)| *name));
    for run in runs {
        table.add_row(columns.iter().map(|(_, value, _)| value(run)));
    }
    for (column, (name, _, is_number)) in table.column_iter_mut().zip(&columns) {
        column.set_padding((0, 2));
        if *is_number {
            column.set_cell_alignment(CellAlignment::Right);
        }
        if !WRAPPED_COLUMNS.contains(name) {
            column.set_constraint(ColumnConstraint::ContentWidth);
        }
    }
    if let Some(last) = table.column_iter_mut().last() {
        last.set_padding((0, 0));
    }
    table
}

/// Returns the number of lost messages, or `?` if it is unknown.
fn lost(run: &Run) -> String {
    let metrics = &run.report.metrics;
    if metrics.unread_streams > 0 {
        String::from("?")
    } else {
        metrics.lost.to_string()
    }
}

/// A drill that has passed has lost only what its scenario expects.
fn lost_cell(run: &Run) -> String {
    if run.result() == TestResult::Pass && run.report.metrics.lost > 0 {
        format!("{} expected", lost(run))
    } else {
        lost(run)
    }
}

/// Returns the result, with a remark if it is unexpected or a known failure.
fn result(run: &Run) -> String {
    let result = run.result();
    match (&run.expected.because, run.is_as_expected()) {
        (Some(_), true) if result != TestResult::Pass => format!("{result} (known)"),
        (_, true) => result.to_string(),
        (_, false) if run.objection().is_some() => format!("{result}, not excused"),
        (_, false) => format!("{result}, expected {}", run.expected.result),
    }
}

/// Returns the write outage for the clients of each region, if there are several.
fn regional_outages(run: &Run) -> Option<String> {
    let outages = &run.report.metrics.write_outage_by_region;
    let texts = outages.iter();
    let texts: Vec<_> = texts
        .map(|(region, seconds)| format!("{region} {}", seconds_text(*seconds)))
        .collect();
    let (name, server) = (&run.scenario, run.versions());
    (!texts.is_empty()).then(|| {
        format!(
            "{name} on {server}: write outage by region of the clients: {}",
            texts.join(", ")
        )
    })
}

/// Returns the recovery point if messages are lost, and the number of messages of other clients if there are some.
fn recovery_point(run: &Run) -> Option<String> {
    let metrics = run.recovery.as_ref()?;
    let destroyed = metrics.destroyed_in_recovery;
    let before = run.report.metrics.lost.saturating_sub(destroyed);
    let messages = |number| count(number, "message");
    let point = metrics
        .recovery_point_seconds
        .filter(|_| before > 0)
        .map(|seconds| {
            format!(
                "recovery point {} ({} from before the fault)",
                seconds_text(seconds),
                messages(before)
            )
        });
    let destroyed = (destroyed > 0).then(|| {
        format!(
            "{} acknowledged and then destroyed during the recovery",
            messages(destroyed)
        )
    });
    let foreign = (metrics.foreign_messages > 0).then(|| {
        format!(
            "{} of applications or other clients",
            messages(metrics.foreign_messages)
        )
    });
    let parts: Vec<_> = [point, destroyed, foreign].into_iter().flatten().collect();
    (!parts.is_empty()).then(|| {
        format!(
            "{} on {}: {}",
            run.scenario,
            run.versions(),
            parts.join("; ")
        )
    })
}

/// Counts the expected results and each kind of result.
pub fn counts(runs: &[Run]) -> String {
    let count = |result: TestResult| runs.iter().filter(|run| run.result() == result).count();
    let expected = runs.iter().filter(|run| run.is_as_expected()).count();
    format!(
        "{expected} of {} as expected: {} passed, {} failed, {} inconclusive",
        runs.len(),
        count(TestResult::Pass),
        count(TestResult::Fail),
        count(TestResult::Inconclusive)
    )
}

/// Returns the command that creates the report of each run with an unexpected result, or of the only run. Without such a run, it
/// returns the directory of all runs.
pub fn next_commands(runs: &[Run]) -> Option<String> {
    let reported = runs
        .iter()
        .filter(|run| runs.len() == 1 || !run.is_as_expected());
    let commands = reported.map(|run| {
        format!(
            "HTML report: lifeboat report {}",
            quote_path(&run.artifacts)
        )
    });
    commands
        .reduce(|text, command| {
            text + "
" + &command
        })
        .or_else(|| {
            let root = runs.first()?.artifacts.parent()?;
            Some(format!("artifacts: {}", root.display()))
        })
}

fn seconds_text(seconds: f64) -> String {
    format!("{seconds:.1} s")
}
