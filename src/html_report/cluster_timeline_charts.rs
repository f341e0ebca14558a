//! The panels of the cluster: leaders, replica lag and node states.

use maud::{Html, html};
use plotters::prelude::Polygon;
use plotters::style::text_anchor::HPos;

use super::chart::{Panel, Scale, TimeAxis, track_top};
use super::cluster_timeline::{ClusterTimeline, LeaderState, ReplicaLag, Span, Track};
use super::format::{number, pluralize, seconds, to_f64};
use super::plot_style::{DrawResult, PlotStyle, text_width};
use lifeboat_check::history::NodeStatus;

/// The most tracks of a panel.
const MAX_TRACKS: usize = 24;
/// The most changes of a track that its description for screen readers lists.
const MAX_DESCRIBED: usize = 20;

/// Draws the state of every node.
pub(super) fn nodes(axis: &TimeAxis, cluster: &ClusterTimeline) -> Html {
    let nodes = pluralize(cluster.states.len(), "node");
    let label = format!("State of {nodes} over time");
    bars(axis, &cluster.states, &label, |state| match state {
        NodeStatus::Running => ("running", PlotStyle::GoodPale),
        NodeStatus::Unresponsive => ("not responding", PlotStyle::Unknown),
        NodeStatus::Paused => ("paused", PlotStyle::Warning),
        NodeStatus::Stopped => ("stopped", PlotStyle::Unavailable),
    })
}

/// Draws the leader of the meta group and of each stream.
pub(super) fn leaders(axis: &TimeAxis, cluster: &ClusterTimeline) -> Html {
    let label = format!("Leaders over time: {}", describe_leaders(&cluster.leaders));
    bars(axis, &cluster.leaders, &label, |leader| {
        let style = match leader {
            LeaderState::Node(node) => PlotStyle::series(cluster.node_index(node)),
            LeaderState::NoLeader => PlotStyle::Unavailable,
            LeaderState::Several => PlotStyle::Warning,
            LeaderState::Unknown => PlotStyle::Unknown,
            LeaderState::NoStream => PlotStyle::Grid,
        };
        (leader_name(leader), style)
    })
}

/// Draws a bar for each span, with the word and the style of its value.
fn bars<T>(
    axis: &TimeAxis,
    tracks: &[Track<T>],
    label: &str,
    appearance: impl Fn(&T) -> (&str, PlotStyle),
) -> Html {
    let shown = tracks.len().min(MAX_TRACKS);
    let drawn = axis.panel(Scale::Tracks(shown), label, |panel| {
        for (index, track) in tracks.iter().take(shown).enumerate() {
            panel.name_track(index, &track.name);
            for span in &track.spans {
                let (word, style) = appearance(&span.value);
                draw_span(panel, index, span, style, word)?;
            }
        }
        Ok(())
    });
    html! { (drawn) (hidden_tracks(tracks.len())) }
}

fn leader_name(leader: &LeaderState) -> &str {
    match leader {
        LeaderState::Node(node) => node,
        LeaderState::NoLeader => "no leader",
        LeaderState::Several => "several leaders",
        LeaderState::Unknown => "unknown",
        LeaderState::NoStream => "no stream",
    }
}

/// Lists the leaders with their times, for screen readers.
fn describe_leaders(tracks: &[Track<LeaderState>]) -> String {
    let tracks = tracks.iter().take(MAX_TRACKS).map(|track| {
        let spans = track.spans.iter().take(MAX_DESCRIBED).map(|span| {
            format!(
                "{} from {} to {}",
                leader_name(&span.value),
                seconds(span.from),
                seconds(span.to)
            )
        });
        let more = match track.spans.len().saturating_sub(MAX_DESCRIBED) {
            0 => String::new(),
            more => format!(", and {}", pluralize(more, "more change")),
        };
        let spans = spans.collect::<Vec<_>>().join(", ");
        format!("{}: {spans}{more}", track.name)
    });
    tracks.collect::<Vec<_>>().join("; ")
}

/// Draws by how many sequences each replica lags behind.
pub(super) fn lags(axis: &TimeAxis, cluster: &ClusterTimeline) -> Html {
    let tracks: Vec<_> = cluster.lags.iter().take(MAX_TRACKS).collect();
    let spans = tracks.iter().flat_map(|track| &track.spans);
    let max = spans.filter_map(|span| span.value).max();
    let max = max.unwrap_or_default();
    let label = format!("Replica lag over time: at most {} sequences", number(max));
    let drawn = axis.panel(Scale::Tracks(tracks.len()), &label, |panel| {
        for (index, track) in tracks.iter().enumerate() {
            let (stream, node) = &track.name;
            panel.name_track(index, &format!("{node} {stream}"));
            draw_lag(panel, index, &track.spans, max.max(1))?;
        }
        Ok(())
    });
    html! { (drawn) (hidden_tracks(cluster.lags.len())) }
}

/// Draws the lag of a replica as steps above a base line, with its maximum as a number. The base line shows
/// when the replica existed.
fn draw_lag(
    panel: &mut Panel<'_, '_, '_>,
    index: usize,
    spans: &[Span<ReplicaLag>],
    max: u64,
) -> DrawResult {
    let (top, base) = (track_top(index) + 0.14, track_top(index) + 0.92);
    // Adjacent spans are one polygon, which keeps the page small.
    for run in spans.chunk_by(|span, next| span.to >= next.from) {
        let (Some(first), Some(last)) = (run.first(), run.last()) else {
            continue;
        };
        let mut outline = vec![(first.from, base)];
        for span in run {
            let share = to_f64(span.value.unwrap_or_default()) / to_f64(max);
            let height = base - (base - top) * share;
            outline.extend([(span.from, height), (span.to, height)]);
        }
        outline.push((last.to, base));
        let shape = Polygon::new(outline, PlotStyle::Warning.fill());
        panel.chart.draw_series([shape])?;
        let base_line = [(first.from, base - 0.06), (last.to, base)];
        panel.fill(base_line, PlotStyle::Muted.fill())?;
    }
    for span in spans.iter().filter(|span| span.value.is_none()) {
        draw_span(panel, index, span, PlotStyle::Unknown, "unknown")?;
    }
    let highest = spans.iter().max_by_key(|span| span.value);
    if let Some((span, lag @ 1..)) = highest.and_then(|span| Some((span, span.value?))) {
        let text = format!("{} behind", number(lag));
        let (x, y) = panel.to_canvas((span.to, track_top(index) + 0.5));
        panel.write_on_background(&text, (x + 14, y), PlotStyle::Text.text(HPos::Left));
    }
    Ok(())
}

/// Draws a span as a bar, with a word in it if there is room.
fn draw_span<T>(
    panel: &mut Panel<'_, '_, '_>,
    track: usize,
    span: &Span<T>,
    style: PlotStyle,
    word: &str,
) -> DrawResult {
    panel.bar(track, span.from, span.to, style)?;
    let middle = track_top(track) + 0.5;
    let (left, y) = panel.to_canvas((span.from, middle));
    let (right, _) = panel.to_canvas((span.to, middle));
    if right.saturating_sub(left) < text_width(word) + 16 {
        return Ok(());
    }
    if matches!(
        style,
        PlotStyle::Unavailable | PlotStyle::Unknown | PlotStyle::Grid
    ) {
        panel.write_on_background(word, (left + 8, y), PlotStyle::Text.text(HPos::Left));
    } else if style == PlotStyle::GoodPale {
        panel.write(word, (left + 8, y), PlotStyle::Text.text(HPos::Left));
    } else {
        panel.write(word, (left + 8, y), PlotStyle::OnBar.text(HPos::Left));
    }
    Ok(())
}

fn hidden_tracks(tracks: usize) -> Html {
    let hidden = tracks.saturating_sub(MAX_TRACKS);
    html! {
        @if hidden > 0 { p .muted .sticky { (pluralize(hidden, "more track")) " not shown." } }
    }
}
