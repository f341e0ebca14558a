//! Formats the state of a cluster and its workload in a few lines, for live displays.

use lifeboat_check::history::{
    NodeStatus, Observation, ReplicaObservation, StreamObservation, WorkloadStatus,
};

/// Separates nodes in a line.
const SEPARATOR: &str = " · ";

/// The least width of the labels.
const LABEL_WIDTH: usize = 8;

/// A label and its text.
type StatusLine<'a> = (&'a str, String);

/// Formats lines with aligned texts.
pub(crate) fn align_lines(lines: &[StatusLine<'_>], indent: &str) -> Vec<String> {
    let widths = lines.iter().map(|(label, _)| label.chars().count());
    let width = widths.max().unwrap_or(0).max(LABEL_WIDTH);
    let lines = lines.iter();
    lines
        .map(|(label, text)| format!("{indent}{label:<width$}  {text}"))
        .collect()
}

/// Returns a line for the nodes, and one for each stream.
pub(crate) fn cluster_lines(cluster: &Observation) -> Vec<StatusLine<'_>> {
    let streams = cluster.streams.iter();
    let streams = streams.map(|stream| (stream.stream.as_str(), replicas(stream)));
    [("nodes", nodes(cluster))]
        .into_iter()
        .chain(streams)
        .collect()
}

/// Returns a line with the throughput of the workload, and one with its counters.
pub(crate) fn workload_lines(load: &WorkloadStatus) -> [StatusLine<'static>; 2] {
    let throughput = format!(
        "{:.0}/s acknowledged, {:.0}/s delivered",
        load.acknowledged_per_second, load.delivered_per_second
    );
    let total = format!(
        "{} acknowledged, {} rejected, {} unknown, {} delivered",
        load.acknowledged, load.rejected, load.unknown, load.delivered
    );
    [("workload", throughput), ("total", total)]
}

fn nodes(cluster: &Observation) -> String {
    let nodes = cluster.nodes.iter().map(|node| {
        let state = match node.state {
            NodeStatus::Running if node.leads_meta => " (meta leader)",
            NodeStatus::Running => "",
            NodeStatus::Unresponsive => " unresponsive",
            NodeStatus::Paused => " paused",
            NodeStatus::Stopped => " stopped",
        };
        format!("{}{state}", node.node)
    });
    nodes.collect::<Vec<_>>().join(SEPARATOR)
}

fn replicas(stream: &StreamObservation) -> String {
    if stream.replicas.is_empty() {
        return String::from("no replica on a responsive node");
    }
    let replicas = stream.replicas.iter();
    let replicas = replicas.map(|replica| replica_text(stream, replica));
    let no_leader = stream.leader().is_none().then(|| String::from("no leader"));
    replicas
        .chain(no_leader)
        .collect::<Vec<_>>()
        .join(SEPARATOR)
}

fn replica_text(stream: &StreamObservation, replica: &ReplicaObservation) -> String {
    let role = if replica.leads { " leader" } else { "" };
    let lag = match stream.lag_of(replica) {
        0 => String::new(),
        lag => format!(" ({lag} behind)"),
    };
    format!("{} {}{role}{lag}", replica.node, replica.messages)
}

#[cfg(test)]
mod tests {
    use super::*;
    use lifeboat_check::history::NodeObservation;

    #[test]
    fn each_stream_has_a_line_with_its_replicas() {
        let node = |name: &str, state, leads_meta| NodeObservation {
            node: name.to_owned(),
            state,
            leads_meta,
        };
        let replica = |node: &str, leads, messages| ReplicaObservation {
            node: node.to_owned(),
            leads,
            messages,
            first_sequence: 1,
            last_sequence: messages,
        };
        let mut cluster = Observation {
            nodes: vec![
                node("n1", NodeStatus::Running, true),
                node("n2", NodeStatus::Stopped, false),
                node("n3", NodeStatus::Running, false),
            ],
            streams: vec![StreamObservation {
                stream: String::from("ORDERS"),
                replicas: vec![replica("n1", true, 12), replica("n3", false, 10)],
            }],
        };
        let rows = cluster_lines(&cluster);
        assert_eq!(rows[0].1, "n1 (meta leader) · n2 stopped · n3");
        assert_eq!(
            align_lines(&rows, " ")[1],
            " ORDERS    n1 12 leader · n3 10 (2 behind)"
        );
        cluster.streams[0].replicas.remove(0);
        assert_eq!(cluster_lines(&cluster)[1].1, "n3 10 · no leader");
    }
}
