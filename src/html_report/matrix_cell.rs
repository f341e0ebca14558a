//! A cell of a matrix, and the list of its runs.

use maud::{Html, html};
use plotters::element::PathElement;
use plotters::prelude::{Circle, Rectangle};

use super::document::table;
use super::format::{
    number, optional_seconds, pluralize, result_class, result_symbol, short_date, to_f64,
};
use super::plot_style::{Canvas, DrawResult, PlotStyle, svg};
use lifeboat_check::model::TestResult;
use lifeboat_lab::internal::matrix::{Cell, KnownStatus, Row, RunSummary};

/// The size of a sparkline.
const SPARKLINE: (u32, u32) = (200, 52);
/// The margin around its points.
const MARGIN: i32 = 10;
/// The most runs that are drawn and listed. Older ones are omitted.
const MAX_RUNS: usize = 40;

/// Returns the slowest recovery of a drill on any version, which scales all of its sparklines.
pub(super) fn slowest_recovery(row: &Row) -> f64 {
    let ranges = row.cells.values().filter_map(|cell| cell.recovery_seconds);
    let max = ranges.map(|range| range.max).filter(|max| max.is_finite());
    max.fold(0.0, f64::max)
}

/// Renders a cell: its result, recovery times and losses.
pub(super) fn cell(cell: &Cell, slowest: f64) -> Html {
    html! {
        (result(cell))
        @if cell.history.len() > 1 && cell.recovery_seconds.is_some() {
            (sparkline(&cell.history, slowest, "recovery times", |run| run.recovery_seconds))
        }
        (expectation(cell))
        @if let Some(recovery) = cell.recovery_seconds { span .cell-note { "recovery " (recovery.text(1, " – ")) " s" } }
        @if let Some(lost) = cell.lost.filter(|lost| lost.max > 0.0) { span .cell-note { "lost " (lost.text(0, " – ")) } }
    }
}

fn result(cell: &Cell) -> Html {
    match cell.result() {
        Some(result) => html! {
            span class=(format!("{}-text", result_class(result))) { (result_symbol(result)) " " (result) }
            @if cell.runs > 1 { span .muted { " " (cell.runs) "×" } }
        },
        None => html! {
            span .inconclusive-text { "~ " (mixed_results(cell)) }
        },
    }
}

/// Lists the number of runs by result.
fn mixed_results(cell: &Cell) -> String {
    let results = cell
        .results()
        .map(|(result, count)| format!("{count} {result}"));
    results.collect::<Vec<_>>().join(", ")
}

/// Marks unexpected results and known failures.
fn expectation(cell: &Cell) -> Html {
    let is_expected = cell.is_as_expected();
    if let Some(status) = KnownStatus::of(cell).filter(|_| is_expected) {
        return html! { span .cell-note { "known failure " (status) } };
    }
    let text = match (is_expected, &cell.expected.because) {
        (false, _) => "unexpected",
        (true, Some(_)) if cell.expected.sometimes => "known failure in some runs",
        (true, Some(_)) => "known failure",
        (true, None) => return html! {},
    };
    html! { span .cell-note .bad[!is_expected] { (text) } }
}

/// Draws a value of each run, oldest first.
fn sparkline(
    history: &[RunSummary],
    max: f64,
    name: &str,
    value: impl Fn(&RunSummary) -> Option<f64>,
) -> Html {
    let omitted = history.len().saturating_sub(MAX_RUNS);
    let points: Vec<_> = history[omitted..]
        .iter()
        .map(|run| (value(run), run.result))
        .collect();
    let texts = points.iter().map(|(value, result)| {
        let value = value.map_or_else(
            || String::from("not measured"),
            |value| format!("{value:.1}"),
        );
        format!("{value} ({result})")
    });
    let selection = match omitted {
        0 => String::new(),
        _ => format!("last {MAX_RUNS} of {} runs", history.len()),
    };
    let separator = if selection.is_empty() { "" } else { ", " };
    let texts = texts.collect::<Vec<_>>().join(", ");
    let label = format!("{name}{separator}{selection}: {texts}");
    let drawn = svg(SPARKLINE, &label, |canvas| {
        draw_points(canvas, &points, max.max(0.001))
    });
    html! {
        div .sparkline { (drawn) }
        @if !selection.is_empty() { span .cell-note { (selection) } }
    }
}

fn draw_points(canvas: &Canvas<'_>, points: &[(Option<f64>, TestResult)], max: f64) -> DrawResult {
    let (width, height) = canvas.dim_in_pixel();
    let (width, height) = (width.cast_signed(), height.cast_signed());
    let base = height - MARGIN;
    canvas.draw(&PathElement::new(
        [(0, base + 6), (width, base + 6)],
        PlotStyle::Grid.line(2),
    ))?;
    let gaps = i32::try_from(points.len())
        .unwrap_or(i32::MAX)
        .saturating_sub(1)
        .max(1);
    let mut x = MARGIN;
    let (mut symbols, mut line) = (Vec::new(), Vec::new());
    for (value, result) in points {
        if let Some(value) = value {
            let point = (x, base - scale(*value / max, base - MARGIN));
            symbols.push((point, *result));
            line.push(point);
        } else {
            // A missing value is a cross at the upper edge, because it is not a good one. It interrupts the line.
            let cross = [[(x - 5, 1), (x + 5, 11)], [(x - 5, 11), (x + 5, 1)]];
            for stroke in cross {
                canvas.draw(&PathElement::new(stroke, PlotStyle::Warning.line(3)))?;
            }
            let finished = std::mem::take(&mut line);
            canvas.draw(&PathElement::new(finished, PlotStyle::Muted.line(2)))?;
        }
        x += (width - 2 * MARGIN) / gaps;
    }
    canvas.draw(&PathElement::new(line, PlotStyle::Muted.line(2)))?;
    for ((x, y), result) in symbols {
        match result {
            TestResult::Pass => canvas.draw(&Circle::new((x, y), 6, PlotStyle::Good.fill()))?,
            TestResult::Fail => {
                let corners = [(x - 6, y - 6), (x + 6, y + 6)];
                canvas.draw(&Rectangle::new(corners, PlotStyle::Bad.fill()))?;
            }
            TestResult::Inconclusive => {
                canvas.draw(&Circle::new((x, y), 6, PlotStyle::Surface.fill()))?;
                canvas.draw(&Circle::new((x, y), 6, PlotStyle::Warning.line(3)))?;
            }
        }
    }
    Ok(())
}

/// Returns a share of a height, between zero and the height.
#[expect(
    clippy::cast_possible_truncation,
    reason = "the share is at most the height"
)]
fn scale(share: f64, height: i32) -> i32 {
    (share.clamp(0.0, 1.0) * f64::from(height)) as i32
}

/// Renders the runs of a cell, with the known failure, the first finding and the losses.
pub(super) fn history(version: &str, cell: &Cell) -> Html {
    let omitted = cell.history.len().saturating_sub(MAX_RUNS);
    let lost = cell
        .lost
        .filter(|lost| lost.max > 0.0 && cell.history.len() > 1);
    html! {
        div {
            h4 { (version) }
            @if let Some(reason) = cell.expected.cause() { p .muted { "Known failure: " (reason) } }
            @if let Some(reason) = &cell.reason { p .muted .detail { "Finding: " (reason) } }
            @if let Some(lost) = lost {
                p .muted { "Lost messages: " (lost.text(0, " – ")) }
                (sparkline(&cell.history, lost.max, "lost messages", |run| run.lost.map(to_f64)))
            }
            @if cell.history.is_empty() { p .muted { "The matrix does not list individual runs." } }
            @else {
                (table(
                    &html! { th { "Run (UTC)" } th { "Result" } th .right { "Recovery" } th .right { "Outage" } th .right { "Lost" } },
                    &html! { @for run in &cell.history[omitted..] { (run_row(run)) } },
                ))
            }
            @if omitted > 0 { p .muted { (pluralize(omitted, "earlier run")) " not shown." } }
        }
    }
}

fn run_row(run: &RunSummary) -> Html {
    let findings: Vec<_> = run.failed_by.iter().map(|kind| kind.id()).collect();
    html! {
        tr {
            td { (short_date(&run.at)) }
            td { (result_symbol(run.result)) " " (run.result) @if !findings.is_empty() { ": " (findings.join(", ")) } }
            td .right .nowrap { (optional_seconds(run.recovery_seconds)) }
            td .right .nowrap { (optional_seconds(run.write_outage_seconds)) }
            td .right { (run.lost.map_or_else(|| String::from("?"), number)) }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(result: TestResult, recovery_seconds: Option<f64>) -> RunSummary {
        RunSummary {
            at: String::from("2026-01-01T00:00:00Z"),
            result,
            failed_by: Vec::new(),
            recovery_seconds,
            write_outage_seconds: None,
            lost: None,
            elapsed_seconds: 1.0,
            lifeboat: None,
            acknowledged: None,
        }
    }

    #[test]
    fn sparklines_distinguish_results_by_shape() {
        let runs = [
            run(TestResult::Pass, Some(1.0)),
            run(TestResult::Fail, Some(f64::INFINITY)),
            run(TestResult::Pass, None),
            run(TestResult::Inconclusive, Some(-1.0)),
        ];
        for max in [0.0, 1.0, f64::NAN] {
            let drawn = sparkline(&runs, max, "recovery", |run| run.recovery_seconds);
            let drawn = drawn.into_string();
            assert_eq!(drawn.matches("<rect").count(), 1, "{drawn}");
            assert_eq!(drawn.matches("<circle").count(), 3, "{drawn}");
        }
    }

    #[test]
    fn sparklines_omit_old_runs() {
        let runs: Vec<_> = (0..500).map(|_| run(TestResult::Pass, Some(1.0))).collect();
        let drawn = sparkline(&runs, 1.0, "recovery", |run| run.recovery_seconds);
        let drawn = drawn.into_string();
        assert_eq!(drawn.matches("<circle").count(), MAX_RUNS);
        assert!(drawn.contains("last 40 of 500 runs"), "{drawn}");
        let _empty = sparkline(&[], 1.0, "recovery", |run| run.recovery_seconds);
    }
}
