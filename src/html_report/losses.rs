//! Shows where lost messages were among the acknowledged ones. The pattern often reveals the cause.

use maud::{Html, html};
use plotters::prelude::{Rectangle, ShapeStyle};

use super::format::{number, pluralize, seconds, us_to_seconds};
use super::plot_style::{PlotStyle, svg};
use crate::checker::{CheckReport, FindingKind, LostMessage, Metrics, StreamLosses};

/// The height of the strip.
const STRIP_HEIGHT: i32 = 90;
/// The height of the plot.
const HEIGHT: u32 = 92;
/// The most columns of a strip.
const COLUMNS: usize = 380;
/// The width of a column in a strip with all columns.
const COLUMN_WIDTH: i32 = 5;
/// The width of a strip.
const STRIP_WIDTH: u32 = 1900;
/// The most streams that are shown.
const MAX_STREAMS: usize = 12;

/// The findings about lost messages.
pub(super) const LOST: [FindingKind; 3] = [
    FindingKind::LostPrefix,
    FindingKind::LostMiddle,
    FindingKind::LostSuffix,
];

/// Returns the lost messages by kind, without empty groups.
fn group_by_kind(losses: &StreamLosses) -> Vec<(FindingKind, Vec<&LostMessage>)> {
    let groups = LOST.into_iter().map(|kind| {
        let messages = losses.lost.iter();
        (kind, messages.filter(|lost| lost.kind == kind).collect())
    });
    groups
        .filter(|(_, lost): &(_, Vec<_>)| !lost.is_empty())
        .collect()
}

/// Distributes the acknowledged messages over columns. Returns the lost messages and the total of each column.
fn columns(losses: &StreamLosses) -> Vec<(usize, usize)> {
    let total = losses.acknowledged;
    let count = total.clamp(1, COLUMNS);
    let mut columns = vec![(0, 0); count];
    let column_of = |order: usize| order.saturating_mul(count) / total.max(1);
    for order in 0..total {
        if let Some(column) = columns.get_mut(column_of(order)) {
            column.1 += 1;
        }
    }
    for message in &losses.lost {
        if let Some(column) = columns.get_mut(column_of(message.order)) {
            column.0 += 1;
        }
    }
    columns
}

/// Returns the style of a column and its upper edge.
fn appearance((lost, total): (usize, usize)) -> (ShapeStyle, i32) {
    if lost == 0 {
        (PlotStyle::Good.shade(0.55), 20)
    } else if lost >= total {
        (PlotStyle::Bad.fill(), 0)
    } else {
        (PlotStyle::Rejected.fill(), 8)
    }
}

/// Renders the losses of every stream. `unread` are the streams without a readable replica.
pub(super) fn section(losses: &[StreamLosses], unread: &[&str], report: &CheckReport) -> Html {
    let lossy: Vec<_> = losses.iter().filter(|own| !own.lost.is_empty()).collect();
    let metrics = &report.metrics;
    let mut findings = report.findings.iter();
    let has_losses = metrics.lost > 0 || findings.any(|finding| LOST.contains(&finding.kind));
    let is_complete = metrics.unread_streams == 0 && unread.is_empty() && !losses.is_empty();
    html! {
        section id="loss" {
            h2 { "Lost messages" }
            @if !unread.is_empty() {
                p { "Unknown for " (unread.join(", ")) ": no replica could be read." }
            }
            @if lossy.is_empty() {
                @if has_losses { p { "Messages were lost, but their positions are unknown. See the findings." } }
                @else if is_complete { p { "None. " (explain_missing(metrics)) "." } }
                @else if losses.is_empty() { p { "No stream was checked for lost messages." } }
                @else { p { "None in the streams that were checked." } }
            }
            @for own in lossy.iter().take(MAX_STREAMS) { (stream(own)) }
            @if lossy.len() > MAX_STREAMS {
                p .muted { (pluralize(lossy.len() - MAX_STREAMS, "more stream")) " with lost messages not shown." }
            }
        }
    }
}

/// States that all acknowledged messages are stored, except those that were removed on purpose.
fn explain_missing(metrics: &Metrics) -> String {
    let mut exceptions = Vec::new();
    if metrics.removed > 0 {
        exceptions.push(format!("{} removed by operators", number(metrics.removed)));
    }
    if metrics.evicted > 0 {
        exceptions.push(format!("{} evicted by limits", number(metrics.evicted)));
    }
    let stored = "Every acknowledged message is stored on a replica";
    match exceptions.is_empty() {
        true => stored.to_owned(),
        false => format!("{stored}, except {}", exceptions.join(" and ")),
    }
}

fn stream(losses: &StreamLosses) -> Html {
    let lost = losses.lost.len();
    let expected = losses.lost.iter().filter(|own| own.is_allowed).count();
    html! {
        h3 { (losses.stream) }
        p {
            b { (number(lost as u64)) } " of " (number(losses.acknowledged as u64)) " acknowledged messages are lost. "
            @if expected == lost { "The scenario expects this loss." }
            @else if expected > 0 { "The scenario expects the loss of " (number(expected as u64)) " of them." }
            @else { "The scenario expects no loss." }
        }
        figure .strip {
            (draw(losses))
            p .ends .muted { span { "1" } span { (number(losses.acknowledged as u64)) } }
            (legend())
        }
        dl .lost-groups {
            @for (kind, lost) in group_by_kind(losses) { (group(kind, &lost)) }
        }
    }
}

fn legend() -> Html {
    html! {
        figcaption .legend {
            "Acknowledged messages, oldest first: "
            span .key { i .pass {} "stored" } " "
            span .key { i .fail {} "lost" } " "
            span .key { i .rejected {} "partly lost" }
        }
    }
}

/// Renders a kind of loss with its first and its last message.
fn group(kind: FindingKind, lost: &[&LostMessage]) -> Html {
    let last = lost.last().filter(|_| lost.len() > 1);
    let ends = [("First", lost.first()), ("Last", last)];
    html! {
        div {
            dt { (kind.id()) ": " (pluralize(lost.len(), "message")) }
            dd {
                p .muted { (kind.meaning()) }
                @for (label, message) in ends {
                    @if let Some(message) = message {
                        p {
                            (label) ": " code { (message.id) } ", sequence " (number(message.sequence))
                            ", acknowledged at " (seconds(us_to_seconds(message.acknowledged_at_us)))
                        }
                    }
                }
            }
        }
    }
}

fn draw(losses: &StreamLosses) -> Html {
    let columns = columns(losses);
    let label = format!(
        "{}: {} of {} acknowledged messages lost, in the order of acknowledgement",
        losses.stream,
        losses.lost.len(),
        losses.acknowledged
    );
    svg((STRIP_WIDTH, HEIGHT), &label, |canvas| {
        let count = i32::try_from(columns.len()).unwrap_or(1).max(1);
        // A strip with fewer columns has wider ones.
        let width = (i32::try_from(COLUMNS).unwrap_or(1) * COLUMN_WIDTH / count).max(1);
        let mut x = 0;
        // Adjacent columns with the same state are one rectangle. Gaps between thin ones would be visible.
        for run in columns.chunk_by(|own, next| appearance(*own) == appearance(*next)) {
            let to = x + width * i32::try_from(run.len()).unwrap_or(1);
            let (style, top) = appearance(run[0]);
            canvas.draw(&Rectangle::new([(x, top), (to, STRIP_HEIGHT)], style))?;
            x = to;
        }
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use lifeboat_check::model::TestResult;

    fn losses(acknowledged: usize, lost: &[(usize, FindingKind)]) -> StreamLosses {
        let lost = lost.iter().map(|(order, shape)| LostMessage {
            id: format!("S-{order}"),
            sequence: *order as u64 + 1,
            acknowledged_at_us: 1,
            order: *order,
            kind: *shape,
            is_allowed: false,
        });
        StreamLosses {
            stream: String::from("S"),
            acknowledged,
            lost: lost.collect(),
        }
    }

    fn report(lost: u64, unread: u64) -> CheckReport {
        CheckReport {
            result: TestResult::Inconclusive,
            findings: Vec::new(),
            metrics: Metrics {
                lost,
                unread_streams: unread,
                evicted: 7,
                ..Metrics::default()
            },
        }
    }

    #[test]
    fn reports_no_loss_only_if_every_stream_was_checked() {
        let intact = [losses(4, &[])];
        let render = |losses: &[StreamLosses], unread: &[&str], report: &CheckReport| {
            section(losses, unread, report).into_string()
        };
        let html = render(&intact, &[], &report(0, 0));
        assert!(html.contains("None. Every acknowledged"), "{html}");
        assert!(html.contains("except 7 evicted by limits"), "{html}");
        for html in [
            render(&[], &[], &report(0, 0)),
            render(&intact, &["M"], &report(0, 0)),
            render(&intact, &[], &report(0, 1)),
            render(&intact, &[], &report(2, 0)),
        ] {
            assert!(!html.contains("None. Every acknowledged"), "{html}");
        }
    }

    #[test]
    fn groups_losses_by_kind_and_shows_their_positions() {
        use FindingKind::{LostPrefix, LostSuffix};
        let losses = losses(4, &[(0, LostPrefix), (2, LostSuffix), (3, LostSuffix)]);
        let groups = group_by_kind(&losses);
        let counts: Vec<_> = groups
            .iter()
            .map(|(kind, lost)| (*kind, lost.len()))
            .collect();
        assert_eq!(counts, [(LostPrefix, 1), (LostSuffix, 2)]);
        assert_eq!(columns(&losses), [(1, 1), (0, 1), (1, 1), (1, 1)]);
        let html = section(&[losses], &[], &report(3, 0)).into_string();
        assert!(html.contains("The scenario expects no loss"), "{html}");
        assert!(html.contains("lost-suffix: 2 messages"), "{html}");
    }

    #[test]
    fn long_streams_share_columns() {
        let lost: Vec<_> = (0..500)
            .map(|order| (order, FindingKind::LostPrefix))
            .collect();
        let columns = columns(&losses(1000, &lost));
        assert_eq!(columns.len(), COLUMNS);
        assert_eq!(columns.iter().map(|(lost, _)| lost).sum::<usize>(), 500);
        assert_eq!(columns.iter().map(|(_, total)| total).sum::<usize>(), 1000);
        let (first, last) = (columns[0], columns[COLUMNS - 1]);
        assert_eq!((first.0, last.0), (first.1, 0));
    }

    #[test]
    fn accepts_empty_streams_and_invalid_positions() {
        assert_eq!(columns(&losses(0, &[])), [(0, 0)]);
        let invalid = losses(1, &[(7, FindingKind::LostMiddle)]);
        assert_eq!(columns(&invalid), [(0, 1)]);
        let html = section(&[invalid], &[], &report(1, 0)).into_string();
        assert!(html.contains("<svg"), "{html}");
    }
}
