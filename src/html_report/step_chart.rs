//! The first panel of the timeline: faults and recoveries by name, all steps, the recovery time and the write
//! outage.

use maud::{Html, html};
use plotters::style::text_anchor::HPos;

use super::chart::{AXIS_WIDTH, LEFT, Panel, Scale, TimeAxis, WIDTH, track_top};
use super::format::{pluralize, seconds, truncate, us_to_seconds};
use super::plot_style::{DrawResult, PlotStyle, text_width};
use super::timeline::{Marker, StepSpan, Timeline};
use lifeboat_check::history::StepResult;

/// The space between a bar and its text.
const GAP: i32 = 14;
/// The least width of a bar as a share of the axis, so that instant steps are visible.
const MIN_BAR: f64 = 0.002;
/// The most tracks that markers may use. Markers without a free track are not drawn.
const MAX_MARKER_TRACKS: usize = 6;
/// The most steps that are drawn. The table below lists all of them.
const MAX_STEPS: usize = 40;
/// The longest text beside a bar, in characters.
const MAX_TEXT: usize = 70;

/// A bar with a name and a text.
struct LabelledBar {
    name: String,
    from: f64,
    to: f64,
    style: PlotStyle,
    text: String,
}

/// Draws the panel.
pub(super) fn panel(axis: &TimeAxis, timeline: &Timeline) -> Html {
    let mut markers: Vec<(&Marker, PlotStyle)> = Vec::new();
    markers.extend(timeline.faults.iter().map(|fault| (fault, PlotStyle::Bad)));
    let recoveries = timeline.recoveries.iter();
    markers.extend(recoveries.map(|recovery| (recovery, PlotStyle::Good)));
    markers.sort_by(|a, b| a.0.at.total_cmp(&b.0.at));
    let (placed, marker_tracks) = place_markers(axis, &markers);
    let bars = bars(timeline);
    let label = format!(
        "Steps and faults over {}: {}, {}",
        seconds(timeline.end),
        pluralize(timeline.steps.len(), "step"),
        pluralize(timeline.faults.len(), "fault")
    );
    let tracks = Scale::Tracks(marker_tracks + bars.len());
    let drawn = axis.panel(tracks, &label, |panel| {
        for (track, marker, style) in &placed {
            write_marker(panel, *track, marker, *style);
        }
        for (index, bar) in bars.iter().enumerate() {
            draw_bar(panel, axis, marker_tracks + index, bar)?;
        }
        Ok(())
    });
    let hidden_steps = timeline.steps.len().saturating_sub(MAX_STEPS);
    let hidden_markers = markers.len() - placed.len();
    html! {
        (drawn)
        @for (hidden, noun) in [(hidden_steps, "more step"), (hidden_markers, "more marker")] {
            @if hidden > 0 { p .muted .sticky { (pluralize(hidden, noun)) " not shown." } }
        }
    }
}

fn bars(timeline: &Timeline) -> Vec<LabelledBar> {
    let steps = timeline.steps.iter().take(MAX_STEPS);
    let mut bars: Vec<_> = steps.map(|step| step_bar(step, timeline.end)).collect();
    if let Some((from, to)) = timeline.recovery {
        bars.push(LabelledBar {
            name: String::from("recovery"),
            from,
            to,
            style: PlotStyle::Good,
            text: seconds(to - from),
        });
    }
    if let Some(outage) = &timeline.write_outage {
        let (from, to) = (us_to_seconds(outage.from_us), us_to_seconds(outage.to_us));
        bars.push(LabelledBar {
            name: String::from("write outage"),
            from,
            to,
            style: PlotStyle::Warning,
            text: format!(
                "{} on {}",
                seconds(to - from),
                truncate(&outage.stream, MAX_TEXT)
            ),
        });
    }
    bars
}

fn step_bar(step: &StepSpan, end: f64) -> LabelledBar {
    let (style, remark) = match &step.result {
        Some(StepResult::Done) => (PlotStyle::Muted, ""),
        Some(StepResult::Failed { .. }) => (PlotStyle::Bad, " ✗ failed"),
        Some(StepResult::NotRun { .. }) => (PlotStyle::Warning, " ? not run"),
        Some(StepResult::Withdrawn { .. }) => (PlotStyle::Muted, " – withdrawn"),
        None => (PlotStyle::Warning, " ? not finished"),
    };
    LabelledBar {
        name: format!("step {}", step.number),
        from: step.from,
        to: step.to.unwrap_or(end),
        style,
        text: format!("{}{remark}", truncate(&step.text, MAX_TEXT)),
    }
}

/// Draws a bar, with its text on the right, on the left, or inside: wherever there is room first.
fn draw_bar(
    panel: &mut Panel<'_, '_, '_>,
    axis: &TimeAxis,
    track: usize,
    bar: &LabelledBar,
) -> DrawResult {
    panel.name_track(track, &bar.name);
    let to = bar.to.max(bar.from + axis.end * MIN_BAR).min(axis.end);
    let from = bar.from.min(to);
    panel.bar(track, from, to, bar.style)?;
    let middle = track_top(track) + 0.5;
    let (left, y) = panel.to_canvas((from, middle));
    let (right, _) = panel.to_canvas((to, middle));
    let width = text_width(&bar.text);
    let style = |position| PlotStyle::Text.text(position);
    if right + GAP + width <= WIDTH.cast_signed() {
        panel.write_on_background(&bar.text, (right + GAP, y), style(HPos::Left));
    } else if left - GAP - width >= LEFT {
        panel.write_on_background(&bar.text, (left - GAP, y), style(HPos::Right));
    } else {
        panel.write_on_background(&bar.text, (left + GAP, y), style(HPos::Left));
    }
    Ok(())
}

/// Estimates the horizontal position of a time before the panel exists.
#[expect(
    clippy::cast_possible_truncation,
    reason = "a share of the axis is at most its width"
)]
fn pixel(axis: &TimeAxis, at: f64) -> i32 {
    let share = (at / axis.end).clamp(0.0, 1.0);
    LEFT + (f64::from(AXIS_WIDTH) * share) as i32
}

/// Places each marker in the first track in which it overlaps no other. Returns the number of tracks as well.
fn place_markers<'a>(
    axis: &TimeAxis,
    markers: &[(&'a Marker, PlotStyle)],
) -> (Vec<(usize, &'a Marker, PlotStyle)>, usize) {
    let mut ends: Vec<i32> = Vec::new();
    let mut placed = Vec::new();
    for (marker, style) in markers {
        let start = pixel(axis, marker.at);
        let end = start.saturating_add(text_width(&marker_text(marker, *style)) + 2 * GAP);
        let free = ends.iter().position(|occupied| *occupied <= start);
        let track = match free {
            Some(track) => track,
            None if ends.len() < MAX_MARKER_TRACKS => {
                ends.push(i32::MIN);
                ends.len() - 1
            }
            None => continue,
        };
        ends[track] = end;
        placed.push((track, *marker, *style));
    }
    (placed, ends.len())
}

fn marker_text(marker: &Marker, style: PlotStyle) -> String {
    let symbol = if style == PlotStyle::Bad {
        "▼"
    } else {
        "✓"
    };
    format!("{symbol} {}", truncate(&marker.text, 40))
}

/// Writes the text of a marker right of its line, or left of it at the end of the panel.
fn write_marker(panel: &mut Panel<'_, '_, '_>, track: usize, marker: &Marker, style: PlotStyle) {
    let (x, y) = panel.to_canvas((marker.at, track_top(track) + 0.5));
    let text = marker_text(marker, style);
    if x + GAP / 2 + text_width(&text) <= WIDTH.cast_signed() {
        panel.write_on_background(&text, (x + GAP / 2, y), style.text(HPos::Left));
    } else {
        panel.write_on_background(&text, (x - GAP / 2, y), style.text(HPos::Right));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn simultaneous_markers_use_separate_tracks() {
        let axis = TimeAxis {
            end: 10.0,
            faults: Vec::new(),
            recoveries: Vec::new(),
        };
        let marker = |at, text: &str| Marker {
            at,
            text: text.to_owned(),
        };
        let simultaneous: Vec<_> = (0..9).map(|_| marker(1.0, "kill n1")).collect();
        let simultaneous: Vec<_> = simultaneous
            .iter()
            .map(|marker| (marker, PlotStyle::Bad))
            .collect();
        let (placed, tracks) = place_markers(&axis, &simultaneous);
        assert_eq!(
            (placed.len(), tracks),
            (MAX_MARKER_TRACKS, MAX_MARKER_TRACKS)
        );
        let apart = [marker(1.0, "kill n1"), marker(9.0, "kill n2")];
        let apart: Vec<_> = apart
            .iter()
            .map(|marker| (marker, PlotStyle::Bad))
            .collect();
        assert_eq!(place_markers(&axis, &apart).1, 1);
    }
}
