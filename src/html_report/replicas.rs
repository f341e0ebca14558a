//! The content of each replica at the end of a drill.

use maud::{Html, html};

use super::document::table;
use super::format::{number, pluralize};
use crate::checker::{HistoryIndex, Replica, StreamIndex};

/// Renders a table with a row for each replica.
pub(super) fn section(index: &HistoryIndex<'_>) -> Html {
    let streams = index.streams.values();
    let replicas = streams.flat_map(|stream| {
        let replicas = stream.replicas.iter();
        replicas.map(move |(node, replica)| (stream, *node, replica))
    });
    let replicas: Vec<_> = replicas.collect();
    html! {
        section id="replicas" {
            h2 { "Replicas after the drill" }
            @if replicas.is_empty() {
                p .muted { "No replica was read." }
            } @else {
                (table(
                    &html! { th { "Stream" } th { "Node" } th .right { "Messages" } th { "Sequences" } th { "Source" } th { "Defects" } },
                    &html! { @for (stream, node, replica) in replicas { (row(stream, node, replica)) } },
                ))
            }
        }
    }
}

fn row(stream: &StreamIndex<'_>, node: &str, replica: &Replica<'_>) -> Html {
    let source = match replica.unreadable {
        Some(reason) => format!("unreadable: {reason}"),
        None if replica.reported.is_some() => String::from("reported by the server"),
        None if replica.is_complete => String::from("read from disk"),
        None => String::from("partly read from disk"),
    };
    let state = replica.reported.unwrap_or_else(|| {
        let mut stored = replica.stored_state();
        stored.messages += stream.thinned;
        stored
    });
    let is_empty = replica.reported.is_none() && replica.messages.is_empty();
    html! {
        tr {
            td { (stream.name) }
            td { (node) }
            td .right { (number(state.messages)) }
            td .nowrap {
                @if is_empty { "none" }
                @else { (number(state.first)) " – " (number(state.last)) }
            }
            td { (source) }
            td .bad[!replica.defects.is_empty()] {
                @if replica.defects.is_empty() { "none" }
                @else { (pluralize(replica.defects.len(), "defect")) ": " (replica.defects.join("; ")) }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use lifeboat_check::history::{Event, TimedEvent};
    use lifeboat_model::internal::{Digest, Fingerprint};

    #[test]
    fn marks_replicas_that_were_partly_read() {
        let message = |sequence| Event::ReplicaMessage {
            stream: String::from("S"),
            node: String::from("n1"),
            message: Fingerprint {
                sequence,
                id: String::new(),
                subject: String::new(),
                time_ns: 0,
                headers: Digest::of(b""),
                payload: Digest::of(b""),
            },
        };
        let events = [7, 9].map(|sequence| TimedEvent {
            at_us: 1,
            event: message(sequence),
        });
        let html = section(&HistoryIndex::new(&events)).into_string();
        assert!(html.contains("<td class=\"right\">2</td>"), "{html}");
        assert!(html.contains("7 – 9"), "{html}");
        assert!(html.contains("partly read from disk"), "{html}");
    }
}
