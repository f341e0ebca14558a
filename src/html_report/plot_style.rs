//! Styles and the SVG canvas of plots. Colours are variables of the style sheet, so that one drawing suits
//! light and dark mode.

use maud::{Html, html};
use plotters::coord::Shift;
use plotters::prelude::{
    Color as _, DrawingArea, IntoDrawingArea as _, RGBColor, SVGBackend, ShapeStyle, TextStyle,
};
use plotters::style::IntoFont as _;
use plotters::style::text_anchor::{HPos, Pos, VPos};

/// The font size in plot units: about 13 pixels on a page as wide as the plot.
const TEXT_SIZE: i32 = 32;
/// The average width of a character, in plot units.
const CHARACTER_WIDTH: usize = 15;

/// The number of colours that distinguish nodes.
const SERIES: u8 = 7;

/// The result of drawing. Drawing into a string does not fail in practice.
pub(super) type DrawResult = Result<(), plotters::drawing::DrawingAreaErrorKind<std::io::Error>>;

/// The canvas of a plot.
pub(super) type Canvas<'a> = DrawingArea<SVGBackend<'a>, Shift>;

/// A colour or pattern, named by its meaning.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PlotStyle {
    Text,
    Muted,
    Grid,
    Good,
    /// A good state that needs no attention.
    GoodPale,
    Bad,
    Warning,
    /// Rejected publishes: hatched in the colour of `Bad`.
    Rejected,
    /// Unknown values: dotted in the colour of `Warning`.
    Unknown,
    /// A stopped node or a missing leader: sparsely hatched.
    Unavailable,
    /// The background of the page.
    Surface,
    /// Text on a bar.
    OnBar,
    /// One of several nodes.
    Series(u8),
}

impl PlotStyle {
    const NAMED: [(Self, &'static str); 12] = [
        (Self::Text, "var(--text)"),
        (Self::Muted, "var(--muted)"),
        (Self::Grid, "var(--grid)"),
        (Self::Good, "var(--good)"),
        (Self::GoodPale, "var(--good-pale)"),
        (Self::Bad, "var(--bad)"),
        (Self::Warning, "var(--warning)"),
        (Self::Rejected, "url(#rejected)"),
        (Self::Unknown, "url(#unknown)"),
        (Self::Unavailable, "url(#unavailable)"),
        (Self::Surface, "var(--surface)"),
        (Self::OnBar, "var(--on-bar)"),
    ];

    /// Returns the style of a node by its number. Styles repeat after [`SERIES`] nodes.
    pub(super) fn series(number: usize) -> Self {
        let number = number % usize::from(SERIES);
        Self::Series(u8::try_from(number).unwrap_or_default())
    }

    /// Returns the placeholders of all styles, with the CSS colours that replace them.
    fn colors() -> impl Iterator<Item = (RGBColor, String)> {
        let named = Self::NAMED.map(|(style, css)| (style.color(), css.to_owned()));
        let series = (0..SERIES).map(|number| {
            let css = format!("var(--series-{number})");
            (Self::Series(number).color(), css)
        });
        named.into_iter().chain(series)
    }

    /// Returns the placeholder that `svg` replaces with the CSS colour: plotters only knows RGB colours.
    fn color(self) -> RGBColor {
        if let Self::Series(number) = self {
            return RGBColor(1, 3, number);
        }
        let mut named = (0..).zip(Self::NAMED);
        let index = named.find(|(_, (style, _))| *style == self);
        RGBColor(1, 2, index.map_or(0, |(index, _)| index))
    }

    /// Returns the style of a filled area.
    pub(super) fn fill(self) -> ShapeStyle {
        self.color().filled()
    }

    /// Returns the style of a translucent area.
    pub(super) fn shade(self, opacity: f64) -> ShapeStyle {
        self.color().mix(opacity).filled()
    }

    /// Returns the style of a line.
    pub(super) fn line(self, width: u32) -> ShapeStyle {
        self.color().stroke_width(width)
    }

    /// Returns the style of a text that starts at, ends at, or is centred on its position.
    pub(super) fn text(self, position: HPos) -> TextStyle<'static> {
        TextStyle {
            font: ("sans-serif", TEXT_SIZE).into_font(),
            color: self.color().to_backend_color(),
            pos: Pos::new(position, VPos::Center),
        }
    }
}

/// Estimates the width of a text, in plot units.
pub(super) fn text_width(text: &str) -> i32 {
    let width = text.chars().count().saturating_mul(CHARACTER_WIDTH);
    i32::try_from(width).unwrap_or(i32::MAX)
}

/// Draws a plot that scales with the page. `label` describes it to screen readers.
pub(super) fn svg(
    (width, height): (u32, u32),
    label: &str,
    draw: impl FnOnce(&Canvas<'_>) -> DrawResult,
) -> Html {
    let mut drawn = String::new();
    let result = {
        let canvas = SVGBackend::with_string(&mut drawn, (width, height)).into_drawing_area();
        draw(&canvas).and_then(|()| canvas.present())
    };
    if let Err(error) = result {
        return html! { p .muted { "This plot could not be drawn: " (error) } };
    }
    // The `svg` element of plotters has a fixed size. It is replaced by one that scales.
    let content = drawn.split_once('>').map_or("", |(_, content)| content);
    let mut content = content.trim_end().trim_end_matches("</svg>").to_owned();
    for (RGBColor(red, green, blue), css) in PlotStyle::colors() {
        let placeholder = format!("\"#{red:02X}{green:02X}{blue:02X}\"");
        content = content.replace(&placeholder, &format!("\"{css}\""));
    }
    // Text inherits the font of the page.
    content = content.replace(" font-family=\"sans-serif\"", "");
    content = content.replace(" opacity=\"1\"", "");
    html! {
        svg .plot role="img" aria-label=(label) viewBox=(format!("0 0 {width} {height}")) {
            (Html::from_already_escaped(content))
        }
    }
}

/// Renders the definitions of the patterns, which all plots of a page share.
pub(super) fn patterns() -> Html {
    html! {
        svg .patterns aria-hidden="true" width="0" height="0" {
            defs {
                pattern id="rejected" width="10" height="10" patternUnits="userSpaceOnUse" patternTransform="rotate(45)" {
                    rect width="10" height="10" fill="var(--bad-pale)" {}
                    rect width="5" height="10" fill="var(--bad)" {}
                }
                pattern id="unknown" width="10" height="10" patternUnits="userSpaceOnUse" {
                    rect width="10" height="10" fill="var(--warning-pale)" {}
                    circle cx="5" cy="5" r="3" fill="var(--warning)" {}
                }
                pattern id="unavailable" width="12" height="12" patternUnits="userSpaceOnUse" patternTransform="rotate(-45)" {
                    rect width="12" height="12" fill="var(--surface)" {}
                    rect width="3" height="12" fill="var(--bad)" {}
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use plotters::prelude::{Rectangle, Text};

    #[test]
    fn plots_use_css_colours_and_escape_text() {
        let drawn = svg((100, 50), "a \"plot\"", |canvas| {
            canvas.draw(&Rectangle::new(
                [(0, 0), (5, 5)],
                PlotStyle::Rejected.fill(),
            ))?;
            let text = "</svg><script>x</script>\"#010201\"";
            canvas.draw(&Text::new(
                text,
                (5, 5),
                PlotStyle::series(9).text(HPos::Left),
            ))
        });
        let drawn = drawn.into_string();
        assert!(drawn.contains(r#"viewBox="0 0 100 50""#), "{drawn}");
        assert!(drawn.contains(r#"fill="url(#rejected)""#), "{drawn}");
        assert!(drawn.contains(r#"fill="var(--series-2)""#), "{drawn}");
        assert!(drawn.contains("&lt;/svg&gt;&lt;script&gt;"), "{drawn}");
        assert!(drawn.contains("&quot;#010201&quot;"), "{drawn}");
        assert_eq!(drawn.matches("<svg").count(), 1);
        assert_eq!(drawn.matches("</svg>").count(), 1);
    }
}
