//! The panels of a timeline. They share one time axis, with the faults and recoveries marked across it.

use maud::Html;
use plotters::chart::{ChartBuilder, ChartContext};
use plotters::coord::types::RangedCoordf64;
use plotters::prelude::{
    Cartesian2d, PathElement, Rectangle, SVGBackend, ShapeStyle, Text, TextStyle,
};
use plotters::series::DashedLineSeries;
use plotters::style::text_anchor::HPos;

use super::format::truncate;
use super::plot_style::{DrawResult, PlotStyle, svg, text_width};

/// The width of a panel, in plot units: about half a pixel each.
pub(super) const WIDTH: u32 = 1920;
/// The space left of the axis, for names.
pub(super) const LEFT: i32 = 190;
/// The space right of the axis.
const RIGHT: u32 = 90;
/// The width of the axis.
pub(super) const AXIS_WIDTH: u32 = WIDTH - LEFT.unsigned_abs() - RIGHT;
/// The space below a panel, for the labels of the axis.
const BELOW: u32 = 44;
/// The space above a panel.
const ABOVE: u32 = 8;
/// The height of a track.
const TRACK_HEIGHT: u32 = 48;
/// The least distance of a text from the right edge.
const EDGE: i32 = 8;
/// The height of a line of text.
const TEXT_HEIGHT: i32 = 32;
/// The part of a track's height that a bar fills.
const BAR: (f64, f64) = (0.12, 0.88);
/// The longest name that fits left of the axis, in characters.
const MAX_NAME: usize = 13;

type Chart<'a, 'b> = ChartContext<'a, SVGBackend<'b>, Cartesian2d<RangedCoordf64, RangedCoordf64>>;

/// The time axis that all panels share.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct TimeAxis {
    /// The end of the axis in seconds. Positive and finite.
    pub(super) end: f64,
    /// The start times of faults.
    pub(super) faults: Vec<f64>,
    /// The times at which streams had recovered.
    pub(super) recoveries: Vec<f64>,
}

/// The vertical scale of a panel.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Scale {
    /// This many tracks, numbered from the top.
    Tracks(usize),
    /// Values from zero to `max`.
    Values { max: f64, height: u32 },
}

impl TimeAxis {
    /// The distance of the first fault from the left edge, in percent of a panel's width.
    pub(super) fn first_fault_percent(&self) -> Option<f64> {
        let along_axis = self.faults.first()? / self.end * f64::from(AXIS_WIDTH);
        Some((f64::from(LEFT) + along_axis) / f64::from(WIDTH) * 100.0)
    }

    /// Draws a panel. `label` describes it to screen readers.
    pub(super) fn panel(
        &self,
        scale: Scale,
        label: &str,
        draw: impl FnOnce(&mut Panel<'_, '_, '_>) -> DrawResult,
    ) -> Html {
        let (height, top) = match scale {
            Scale::Tracks(tracks) => {
                let tracks = u32::try_from(tracks.max(1)).unwrap_or(u32::MAX);
                (TRACK_HEIGHT.saturating_mul(tracks), f64::from(tracks))
            }
            Scale::Values { max, height } => (height, if max > 0.0 { max } else { 1.0 }),
        };
        let size = (WIDTH, height.saturating_add(ABOVE + BELOW));
        svg(size, label, |canvas| {
            let vertical = match scale {
                Scale::Tracks(_) => top..0.0,
                Scale::Values { .. } => 0.0..top,
            };
            let mut chart = ChartBuilder::on(canvas)
                .margin_top(ABOVE)
                .margin_right(RIGHT)
                .x_label_area_size(BELOW)
                .y_label_area_size(LEFT.unsigned_abs())
                .build_cartesian_2d(0.0..self.end, vertical)?;
            // Values are counts, so fractions get no label.
            let count = |value: &f64| match value.fract() == 0.0 {
                true => format!("{value:.0}"),
                false => String::new(),
            };
            let time = |seconds: &f64| axis_label(*seconds);
            let mut mesh = chart.configure_mesh();
            mesh.x_labels(12)
                .x_label_formatter(&time)
                .y_label_formatter(&count)
                .label_style(PlotStyle::Muted.text(HPos::Center))
                .axis_style(PlotStyle::Grid.line(2))
                .bold_line_style(PlotStyle::Grid.line(1))
                .max_light_lines(0)
                .set_all_tick_mark_size(8);
            if let Scale::Tracks(_) = scale {
                mesh.y_labels(0).disable_y_axis();
            } else {
                mesh.y_labels(4);
            }
            mesh.draw()?;
            let mut panel = Panel {
                chart: &mut chart,
                texts: Vec::new(),
            };
            draw(&mut panel)?;
            let texts = panel.texts;
            self.draw_markers(&mut chart, top)?;
            texts.iter().try_for_each(|text| text.draw(&chart))
        })
    }

    /// Draws faults as solid lines, and recoveries as dashed lines.
    fn draw_markers(&self, chart: &mut Chart<'_, '_>, top: f64) -> DrawResult {
        for at in &self.faults {
            let line = PathElement::new([(*at, 0.0), (*at, top)], PlotStyle::Bad.line(3));
            chart.draw_series([line])?;
        }
        for at in &self.recoveries {
            let line = [(*at, 0.0), (*at, top)];
            let dashed = DashedLineSeries::new(line, 10, 8, PlotStyle::Good.line(3));
            chart.draw_series(dashed)?;
        }
        Ok(())
    }
}

fn axis_label(seconds: f64) -> String {
    if (seconds - seconds.round()).abs() < 1e-6 {
        format!("{seconds:.0} s")
    } else {
        format!("{seconds:.2} s")
    }
}

/// Returns the vertical position of a track's upper edge.
pub(super) fn track_top(track: usize) -> f64 {
    u32::try_from(track).map_or(f64::MAX, f64::from)
}

/// A panel that is being drawn.
pub(super) struct Panel<'c, 'a, 'b> {
    pub(super) chart: &'c mut Chart<'a, 'b>,
    texts: Vec<TextLabel>,
}

/// A text. Texts are drawn last, so that nothing covers them.
struct TextLabel {
    text: String,
    position: (i32, i32),
    style: TextStyle<'static>,
    has_background: bool,
}

impl Panel<'_, '_, '_> {
    /// Draws a rectangle between two corners.
    pub(super) fn fill(&mut self, corners: [(f64, f64); 2], style: ShapeStyle) -> DrawResult {
        self.chart.draw_series([Rectangle::new(corners, style)])?;
        Ok(())
    }

    /// Draws a bar in a track.
    pub(super) fn bar(&mut self, track: usize, from: f64, to: f64, style: PlotStyle) -> DrawResult {
        let top = track_top(track);
        self.fill([(from, top + BAR.0), (to, top + BAR.1)], style.fill())
    }

    /// Converts a time and a value to a position on the canvas.
    pub(super) fn to_canvas(&self, point: (f64, f64)) -> (i32, i32) {
        self.chart.backend_coord(&point)
    }

    /// Writes the name of a track left of the axis.
    pub(super) fn name_track(&mut self, track: usize, name: &str) {
        let (x, y) = self.to_canvas((0.0, track_top(track) + 0.5));
        let style = PlotStyle::Text.text(HPos::Right);
        self.write(&truncate(name, MAX_NAME), (x - 14, y), style);
    }

    /// Writes a text at a position on the canvas, which may be outside of the axis.
    pub(super) fn write(&mut self, text: &str, position: (i32, i32), style: TextStyle<'static>) {
        self.texts.push(TextLabel {
            text: text.replace('`', ""),
            position,
            style,
            has_background: false,
        });
    }

    /// Like [`Self::write`], with a background that keeps the text readable on patterns, colours and the lines of faults.
    pub(super) fn write_on_background(
        &mut self,
        text: &str,
        position: (i32, i32),
        style: TextStyle<'static>,
    ) {
        self.write(text, position, style);
        if let Some(label) = self.texts.last_mut() {
            label.has_background = true;
        }
    }
}

impl TextLabel {
    fn draw(&self, chart: &Chart<'_, '_>) -> DrawResult {
        let area = chart.plotting_area().strip_coord_spec();
        let (base_x, base_y) = area.get_base_pixel();
        let to_area = |x: i32, y: i32| (x - base_x, y - base_y);
        let (mut x, y) = self.position;
        let width = text_width(&self.text);
        // Move a text that would cross the right edge to the left.
        if matches!(self.style.pos.h_pos, HPos::Left) {
            x = x.min(WIDTH.cast_signed() - EDGE - width).max(0);
        }
        if self.has_background {
            let half = TEXT_HEIGHT / 2;
            let left = match self.style.pos.h_pos {
                HPos::Left => x,
                HPos::Center => x - width / 2,
                HPos::Right => x - width,
            };
            let corners = [
                to_area(left - 4, y - half),
                to_area(left + 4 + width, y + half),
            ];
            area.draw(&Rectangle::new(corners, PlotStyle::Surface.fill()))?;
        }
        let text = Text::new(self.text.clone(), to_area(x, y), self.style.clone());
        area.draw(&text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panels_draw_extreme_ranges() {
        for end in [1e-3, 1.0, 1e7] {
            let axis = TimeAxis {
                end,
                faults: vec![0.0, end, end * 2.0],
                recoveries: vec![end / 2.0],
            };
            for max in [0.0, 1.0, 1e19] {
                let scale = Scale::Values { max, height: 100 };
                let drawn = axis.panel(scale, "values", |_| Ok(())).into_string();
                assert!(drawn.contains("<svg"), "{drawn}");
            }
            let drawn = axis.panel(Scale::Tracks(0), "tracks", |panel| {
                panel.name_track(0, "");
                panel.bar(0, end, end, PlotStyle::Good)
            });
            assert!(drawn.into_string().contains(" s\n"));
        }
    }
}
