//! The story of one message as a sequence diagram: a lane for each party, and an arrow or a note for each moment.

use std::collections::BTreeSet;

use maud::{Html, html};

use super::format::truncate;
use crate::checker::{MessageStory, Moment, Party};

const WIDTH: usize = 1100;
const TIME_WIDTH: usize = 70;
const LANE_WIDTH: usize = 130;
const HEAD_HEIGHT: usize = 36;
const ROW_HEIGHT: usize = 30;
const ARROW_HEAD: usize = 9;
const MAX_TEXT: usize = 70;

pub(super) fn section(story: &MessageStory) -> Html {
    html! {
        section id="story" {
            h2 { "What happened to one message" }
            p .detail { (story.cause) "." }
            (diagram(story))
        }
    }
}

pub(super) fn diagram(story: &MessageStory) -> Html {
    let parties = BTreeSet::from_iter(
        story
            .moments
            .iter()
            .flat_map(|moment| [moment.from, moment.to]),
    );
    let lane =
        |party: Party| TIME_WIDTH + LANE_WIDTH / 2 + LANE_WIDTH * parties.range(..party).count();
    let text_left = TIME_WIDTH + LANE_WIDTH * parties.len();
    let height = HEAD_HEIGHT + ROW_HEIGHT * story.moments.len();
    html! {
        @if !story.moments.is_empty() {
            figure .scroll {
                svg .story viewBox={ "0 0 " (WIDTH) " " (height) } role="img" aria-label=(story.lines().join("; ")) {
                    @for &party in &parties {
                        text .party x=(lane(party)) y="16" text-anchor="middle" { (name_of(party)) }
                        line .lane x1=(lane(party)) x2=(lane(party)) y1="26" y2=(height) {}
                    }
                    @for (row, moment) in story.moments.iter().enumerate() {
                        @let y = HEAD_HEIGHT + ROW_HEIGHT * row + ROW_HEIGHT / 2;
                        text .time x=(TIME_WIDTH - 10) y=(y + 5) text-anchor="end" { (moment.time()) }
                        (mark(moment, lane(moment.from), lane(moment.to), y))
                        text x=(text_left) y=(y + 5) { (truncate(&moment.text, MAX_TEXT)) }
                    }
                }
            }
        }
    }
}

fn mark(moment: &Moment, from: usize, to: usize, y: usize) -> Html {
    if moment.from == moment.to {
        return html! { circle .incident cx=(from) cy=(y) r="6" {} };
    }
    let base = if from < to {
        to - ARROW_HEAD
    } else {
        to + ARROW_HEAD
    };
    // The story has no response of a dependency but its failure.
    let is_failure = moment.from == Party::Dependency;
    html! {
        line .arrow .failure[is_failure] x1=(from) x2=(base) y1=(y) y2=(y) {}
        polygon .arrow .failure[is_failure] points=(format!("{to},{y} {base},{} {base},{}", y - 4, y + 4)) {}
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the enum is of another crate"
)]
fn name_of(party: Party) -> &'static str {
    match party {
        Party::Publisher => "publisher",
        Party::Servers => "NATS",
        Party::Worker => "worker",
        _ => "dependency",
    }
}
