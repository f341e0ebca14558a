//! The panels of publishes by outcome and of consumer progress.

use maud::{Html, html};
use plotters::series::{AreaSeries, LineSeries};
use plotters::style::text_anchor::HPos;

use super::chart::{LEFT, Panel, Scale, TimeAxis};
use super::format::{number, pluralize, seconds, to_f64, truncate, us_to_seconds};
use super::plot_style::{DrawResult, PlotStyle, text_width};
use super::timeline::{Column, ConsumerProgress, Timeline};

/// The height of the panel of publishes.
const PUBLISHES_HEIGHT: u32 = 300;
/// The height of the panel of a consumer.
const CONSUMER_HEIGHT: u32 = 130;
/// The part of a column's width that its bar fills.
const BAR: f64 = 0.84;
/// Columns that exceed the usual height by this factor are cut off, so that the others stay readable.
const CUT_ABOVE: u64 = 3;
/// The least distance between the labels of columns that are cut off.
const LABEL_DISTANCE: i32 = 120;
/// The longest stream name on a plot, in characters.
const MAX_NAME: usize = 24;
/// The most consumers that are drawn.
const MAX_CONSUMERS: usize = 8;

/// Draws publishes by outcome.
pub(super) fn publishes(axis: &TimeAxis, timeline: &Timeline) -> Html {
    let publishes = &timeline.publishes;
    let top = vertical_limit(&publishes.columns);
    let sum = |part: fn(&Column) -> u64| publishes.columns.iter().map(part).sum::<u64>();
    let label = format!(
        "Publishes over time: {} acknowledged, {} rejected, {} unknown",
        sum(|column| column.acknowledged),
        sum(|column| column.rejected),
        sum(|column| column.unknown)
    );
    let scale = Scale::Values {
        max: to_f64(top),
        height: PUBLISHES_HEIGHT,
    };
    let drawn = axis.panel(scale, &label, |panel| {
        shade_write_outage(panel, timeline, to_f64(top))?;
        draw_columns(panel, timeline, top)
    });
    let starts = std::iter::successors(Some(0.0), |start| Some(start + publishes.width));
    let cut: Vec<_> = starts
        .zip(&publishes.columns)
        .filter(|(_, column)| column.total() > top)
        .map(|(start, column)| format!("{} at {}", number(column.total()), seconds(start)))
        .collect();
    html! {
        (drawn)
        @if !cut.is_empty() {
            p .muted .sticky {
                "Columns are cut off above " (number(top)) ", which hides acknowledged publishes only: "
                (cut.join(", ")) "."
            }
        }
    }
}

/// Returns the upper end of the scale: the highest column, unless a few columns are far higher than usual.
/// Rejected and unknown publishes always fit.
fn vertical_limit(columns: &[Column]) -> u64 {
    let mut heights: Vec<_> = columns.iter().map(|column| column.total()).collect();
    heights.retain(|height| *height > 0);
    heights.sort_unstable();
    let highest = heights.last().copied().unwrap_or(1);
    let usual = heights.get(heights.len() * 3 / 4).copied().unwrap_or(1);
    let usual_top = usual.saturating_mul(CUT_ABOVE) / 2;
    let unacknowledged = columns.iter().map(|column| column.unacknowledged()).max();
    if highest > usual.saturating_mul(CUT_ABOVE) {
        usual_top.max(unacknowledged.unwrap_or_default()).max(1)
    } else {
        highest
    }
}

fn shade_write_outage(panel: &mut Panel<'_, '_, '_>, timeline: &Timeline, top: f64) -> DrawResult {
    let Some(outage) = &timeline.write_outage else {
        return Ok(());
    };
    let (from, to) = (us_to_seconds(outage.from_us), us_to_seconds(outage.to_us));
    panel.fill([(from, 0.0), (to, top)], PlotStyle::Warning.shade(0.18))?;
    let (x, y) = panel.to_canvas(((from + to) / 2.0, top));
    let stream = truncate(&outage.stream, MAX_NAME);
    let text = format!("write outage on {stream}: {}", seconds(to - from));
    let left = x.saturating_sub(text_width(&text) / 2).max(LEFT + 8);
    panel.write_on_background(&text, (left, y + 22), PlotStyle::Text.text(HPos::Left));
    Ok(())
}

/// Returns the parts of a column from bottom to top. Acknowledged publishes are on top, where a column is cut
/// off, so that the others are always complete.
fn column_parts(column: &Column, top: u64) -> Vec<(u64, u64, PlotStyle)> {
    let mut base: u64 = 0;
    let mut parts = Vec::new();
    for (count, style) in [
        (column.unknown, PlotStyle::Unknown),
        (column.rejected, PlotStyle::Rejected),
        (column.acknowledged, PlotStyle::Good),
    ] {
        let end = base.saturating_add(count).min(top);
        if base < end {
            parts.push((base, end, style));
        }
        base = end;
    }
    parts
}

fn draw_columns(panel: &mut Panel<'_, '_, '_>, timeline: &Timeline, top: u64) -> DrawResult {
    let publishes = &timeline.publishes;
    let mut labelled_up_to = i32::MIN;
    let mut from = 0.0;
    for column in &publishes.columns {
        let to = (from + publishes.width * BAR).min(timeline.end);
        let has_width = from < to;
        let parts = column_parts(column, top).into_iter();
        for (base, end, style) in parts.filter(|_| has_width) {
            panel.fill([(from, to_f64(base)), (to, to_f64(end))], style.fill())?;
        }
        let (x, y) = panel.to_canvas(((from + to) / 2.0, to_f64(top)));
        if column.total() > top && has_width && x >= labelled_up_to {
            let text = format!("↑ {}", number(column.total()));
            let left = x.saturating_sub(text_width(&text) / 2).max(LEFT + 8);
            panel.write_on_background(&text, (left, y + 58), PlotStyle::Text.text(HPos::Left));
            labelled_up_to = x.saturating_add(LABEL_DISTANCE);
        }
        from += publishes.width;
    }
    Ok(())
}

/// Draws the progress of each consumer against the messages published to its stream.
pub(super) fn consumers(axis: &TimeAxis, consumers: &[ConsumerProgress]) -> Html {
    let hidden = consumers.len().saturating_sub(MAX_CONSUMERS);
    html! {
        @for progress in consumers.iter().take(MAX_CONSUMERS) {
            figcaption .track-name {
                b { (progress.consumer) } " on " (progress.stream)
                @if let Some(readers) = &progress.readers { ", read by " (readers) }
                @if progress.published.is_empty() { " (not published to by clients)" }
            }
            (consumer(axis, progress))
        }
        @if hidden > 0 {
            p .muted .sticky { (pluralize(hidden, "more consumer")) " not shown." }
        }
    }
}

fn consumer(axis: &TimeAxis, progress: &ConsumerProgress) -> Html {
    let last = |points: &[(f64, u64)]| points.last().map_or(0, |(_, count)| *count);
    let (published, consumed) = (last(&progress.published), last(&progress.consumed));
    let of_stream = match progress.published.is_empty() {
        true => String::from("clients do not publish to the stream"),
        false => format!("{published} published to the stream"),
    };
    let label = format!(
        "{} on {}: {consumed} distinct messages acknowledged by the consumer, {of_stream}",
        progress.consumer, progress.stream
    );
    let scale = Scale::Values {
        max: to_f64(published.max(consumed)),
        height: CONSUMER_HEIGHT,
    };
    axis.panel(scale, &label, |panel| {
        let points = |points: &[(f64, u64)]| -> Vec<(f64, f64)> {
            let points = points.iter();
            points.map(|(at, count)| (*at, to_f64(*count))).collect()
        };
        let published = points(&progress.published);
        let area = AreaSeries::new(published, 0.0, PlotStyle::Muted.shade(0.3));
        panel.chart.draw_series(area)?;
        let line = LineSeries::new(points(&progress.consumed), PlotStyle::Series(0).line(5));
        panel.chart.draw_series(line)?;
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::html_report::timeline::PublishCounts;

    fn column(acknowledged: u64) -> Column {
        Column {
            acknowledged,
            ..Column::default()
        }
    }

    #[test]
    fn limits_the_scale_if_a_few_columns_are_far_higher() {
        let even: Vec<_> = [90, 100, 110].map(column).into();
        assert_eq!(vertical_limit(&even), 110);
        let burst: Vec<_> = [2000, 0, 100, 100, 100, 90].map(column).into();
        assert_eq!(vertical_limit(&burst), 150);
        assert_eq!(vertical_limit(&[]), 1);
        assert_eq!(vertical_limit(&[column(u64::MAX)]), u64::MAX);
    }

    #[test]
    fn cut_off_columns_show_all_unacknowledged_publishes() {
        let burst = Column {
            acknowledged: 5000,
            rejected: 170,
            unknown: 30,
        };
        let columns = [column(100), column(100), column(100), column(90), burst];
        let top = vertical_limit(&columns);
        assert_eq!(top, 200, "a lower limit would hide rejected publishes");
        let parts = column_parts(&burst, top);
        let expected = [(0, 30, PlotStyle::Unknown), (30, 200, PlotStyle::Rejected)];
        assert_eq!(parts, expected);
        let uncut = column_parts(&burst, u64::MAX);
        assert_eq!(uncut.last(), Some(&(200, 5200, PlotStyle::Good)));
        let timeline = Timeline {
            end: 5.0,
            publishes: PublishCounts {
                width: 1.0,
                columns: columns.into(),
            },
            ..Timeline::default()
        };
        let axis = TimeAxis {
            end: 5.0,
            faults: Vec::new(),
            recoveries: Vec::new(),
        };
        let html = publishes(&axis, &timeline).into_string();
        assert!(html.contains("5\u{202f}200 at 4.00 s"), "{html}");
    }
}
