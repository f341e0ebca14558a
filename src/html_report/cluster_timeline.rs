//! Converts cluster observations to spans of time. An observation is valid until the next one.

use std::collections::{BTreeMap, BTreeSet};

use super::format::us_to_seconds;
use lifeboat_check::history::{Event, NodeObservation, NodeStatus, Observation, TimedEvent};

/// The name of the track with the leader of the meta group.
const META_GROUP: &str = "meta group";
/// The most spans of a track. Beyond that, the track is split into this many intervals, each with its worst
/// value.
const MAX_SPANS: u32 = 300;

/// A value that did not change for some time. Times are seconds since the drill started.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Span<T> {
    pub(super) from: f64,
    pub(super) to: f64,
    pub(super) value: T,
}

/// A named series of spans.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Track<T, N = String> {
    pub(super) name: N,
    /// While the timeline is built, the current span ends at infinity.
    pub(super) spans: Vec<Span<T>>,
}

/// The leader of a Raft group, as its nodes report it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum LeaderState {
    Node(String),
    NoLeader,
    Several,
    /// A node that may be the leader does not respond.
    Unknown,
    /// No node has a replica of the stream.
    NoStream,
}

impl LeaderState {
    /// Ranks states by severity.
    fn severity(&self) -> u64 {
        match self {
            Self::Node(_) => 0,
            Self::NoStream => 1,
            Self::Unknown => 2,
            Self::Several => 3,
            Self::NoLeader => 4,
        }
    }
}

/// By how many sequences a replica is behind the most advanced one. `None` if its node does not respond.
pub(super) type ReplicaLag = Option<u64>;

/// The observed state of the cluster over time.
#[derive(Debug, Default, PartialEq)]
pub(super) struct ClusterTimeline {
    /// The state of each node, in the order in which they appeared.
    pub(super) states: Vec<Track<NodeStatus>>,
    /// The leader of the meta group and of each stream.
    pub(super) leaders: Vec<Track<LeaderState>>,
    /// The lag of each replica, by stream and node.
    pub(super) lags: Vec<Track<ReplicaLag, (String, String)>>,
}

/// Returns the track with a name, which is added if it is new.
fn track_of<T, N: PartialEq>(tracks: &mut Vec<Track<T, N>>, name: N) -> &mut Track<T, N> {
    let known = tracks.iter().position(|track| track.name == name);
    let index = known.unwrap_or(tracks.len());
    if known.is_none() {
        let spans = Vec::new();
        tracks.push(Track { name, spans });
    }
    &mut tracks[index]
}

impl<T: Clone + PartialEq, N> Track<T, N> {
    /// Records the value from `at` on. `None` ends the current span without starting another.
    fn record(&mut self, at: f64, value: Option<T>) {
        let current = self.spans.last_mut();
        let current = current.filter(|span| span.to.is_infinite());
        if current.as_ref().map(|span| &span.value) == value.as_ref() {
            return;
        }
        if let Some(span) = current {
            span.to = at.max(span.from);
        }
        let to = f64::INFINITY;
        let next = value.map(|value| Span {
            from: at,
            to,
            value,
        });
        self.spans.extend(next);
    }

    /// Ends the current span at `end`. Long tracks keep the most severe values.
    fn finish(mut self, end: f64, severity: impl Fn(&T) -> u64) -> Self {
        if let Some(last) = self.spans.last_mut().filter(|span| span.to.is_infinite()) {
            last.to = end.max(last.from);
        }
        self.spans = downsample(self.spans, severity);
        self
    }
}

/// Limits a track to [`MAX_SPANS`] spans. Each interval takes the most severe value that occurs in it.
fn downsample<T: Clone + PartialEq>(
    spans: Vec<Span<T>>,
    severity: impl Fn(&T) -> u64,
) -> Vec<Span<T>> {
    let max = usize::try_from(MAX_SPANS).unwrap_or(usize::MAX);
    let (Some(first), Some(last)) = (spans.first(), spans.last()) else {
        return spans;
    };
    let (start, width) = (first.from, (last.to - first.from) / f64::from(MAX_SPANS));
    if spans.len() <= max || width <= 0.0 {
        return spans;
    }
    let mut sampled: Vec<Span<T>> = Vec::new();
    // A span may cover several intervals, and an interval several spans.
    let mut next = 0;
    for interval in 0..MAX_SPANS {
        let from = start + width * f64::from(interval);
        let to = from + width;
        while spans.get(next).is_some_and(|span| span.to < from) {
            next += 1;
        }
        let within = spans.iter().skip(next).take_while(|span| span.from < to);
        let values = within.map(|span| &span.value);
        let Some(value) = values.max_by_key(|value| severity(value)) else {
            continue;
        };
        match sampled.last_mut() {
            // The tolerance absorbs rounding errors of the summed widths.
            Some(last) if last.value == *value && from - last.to < width / 2.0 => last.to = to,
            Some(_) | None => sampled.push(Span {
                from,
                to,
                value: value.clone(),
            }),
        }
    }
    sampled
}

/// The nodes that have a replica of each stream. A node that does not respond keeps its last known replicas.
#[derive(Default)]
struct ReplicaNodes<'a>(BTreeMap<&'a str, BTreeSet<&'a str>>);

impl<'a> ReplicaNodes<'a> {
    fn update(&mut self, observation: &'a Observation) {
        for stream in &observation.streams {
            let known = self.0.entry(&stream.stream).or_default();
            let has_replica =
                |node: &str| stream.replicas.iter().any(|replica| replica.node == node);
            let responds = |node: &NodeObservation| node.state == NodeStatus::Running;
            known.retain(|known| {
                let node = observation.nodes.iter().find(|node| node.node == *known);
                node.is_some_and(|node| !responds(node) || has_replica(known))
            });
            known.extend(stream.replicas.iter().map(|replica| replica.node.as_str()));
        }
    }

    /// Whether a node with a replica of the stream runs, but does not respond.
    fn has_unresponsive(&self, stream: &str, observation: &Observation) -> bool {
        let mut nodes = observation.nodes.iter();
        nodes.any(|node| is_unresponsive(node) && self.contains(stream, &node.node))
    }

    fn contains(&self, stream: &str, node: &str) -> bool {
        self.0.get(stream).is_some_and(|nodes| nodes.contains(node))
    }

    fn is_empty(&self, stream: &str) -> bool {
        self.0.get(stream).is_none_or(BTreeSet::is_empty)
    }
}

fn is_unresponsive(node: &NodeObservation) -> bool {
    match node.state {
        NodeStatus::Unresponsive | NodeStatus::Paused => true,
        NodeStatus::Running | NodeStatus::Stopped => false,
    }
}

impl ClusterTimeline {
    /// Builds the timeline of a history. Returns `None` if the history has no observations.
    pub(super) fn new(events: &[TimedEvent], end: f64) -> Option<Self> {
        let observations: Vec<(f64, &Observation)> = events
            .iter()
            .filter_map(|event| {
                let Event::ClusterObserved { seen } = &event.event else {
                    return None;
                };
                Some((us_to_seconds(event.at_us), seen))
            })
            .collect();
        if observations.is_empty() {
            return None;
        }
        Some(Self {
            states: states(&observations, end),
            leaders: leaders(&observations, end),
            lags: lags(&observations, end),
        })
    }

    /// Returns the index of a node, which determines its colour.
    pub(super) fn node_index(&self, name: &str) -> usize {
        let mut nodes = self.states.iter();
        let index = nodes.position(|node| node.name == name);
        index.unwrap_or_default()
    }
}

fn states(observations: &[(f64, &Observation)], end: f64) -> Vec<Track<NodeStatus>> {
    let mut tracks: Vec<Track<NodeStatus>> = Vec::new();
    for (at, observation) in observations {
        for track in &mut tracks {
            if observation.nodes.iter().all(|node| node.node != track.name) {
                track.record(*at, None);
            }
        }
        for node in &observation.nodes {
            track_of(&mut tracks, node.node.clone()).record(*at, Some(node.state));
        }
    }
    let severity = |state: &NodeStatus| match state {
        NodeStatus::Running => 0,
        NodeStatus::Unresponsive => 1,
        NodeStatus::Paused => 2,
        NodeStatus::Stopped => 3,
    };
    let tracks = tracks.into_iter();
    tracks.map(|track| track.finish(end, severity)).collect()
}

fn leaders(observations: &[(f64, &Observation)], end: f64) -> Vec<Track<LeaderState>> {
    let mut tracks = Vec::new();
    let mut replica_nodes = ReplicaNodes::default();
    // A standalone server has no meta group.
    let mut nodes = observations.iter().flat_map(|(_, seen)| &seen.nodes);
    let has_meta_group = nodes.any(|node| node.leads_meta);
    for (at, observation) in observations {
        replica_nodes.update(observation);
        if has_meta_group {
            let nodes = observation.nodes.iter();
            let claims = nodes.filter(|node| node.leads_meta).count();
            let without_claims = match observation.nodes.iter().any(is_unresponsive) {
                true => LeaderState::Unknown,
                false => LeaderState::NoLeader,
            };
            let leader = leader_state(observation.meta_leader(), claims, without_claims);
            track_of(&mut tracks, META_GROUP.to_owned()).record(*at, Some(leader));
        }
        for stream in &observation.streams {
            let replicas = stream.replicas.iter();
            let claims = replicas.filter(|replica| replica.leads).count();
            let leader = stream.leader().map(|replica| replica.node.as_str());
            let without_claims = if replica_nodes.is_empty(&stream.stream) {
                LeaderState::NoStream
            } else if replica_nodes.has_unresponsive(&stream.stream, observation) {
                LeaderState::Unknown
            } else {
                LeaderState::NoLeader
            };
            let leader = leader_state(leader, claims, without_claims);
            track_of(&mut tracks, stream.stream.clone()).record(*at, Some(leader));
        }
    }
    let tracks = tracks.into_iter();
    tracks
        .map(|track| track.finish(end, LeaderState::severity))
        .collect()
}

/// Returns the leader state from the only leader, or from the number of nodes that claim to lead.
fn leader_state(leader: Option<&str>, claims: usize, without_claims: LeaderState) -> LeaderState {
    match leader {
        Some(node) => LeaderState::Node(node.to_owned()),
        None if claims > 1 => LeaderState::Several,
        None => without_claims,
    }
}

fn lags(
    observations: &[(f64, &Observation)],
    end: f64,
) -> Vec<Track<ReplicaLag, (String, String)>> {
    let mut tracks: Vec<Track<ReplicaLag, (String, String)>> = Vec::new();
    let mut replica_nodes = ReplicaNodes::default();
    for (at, observation) in observations {
        replica_nodes.update(observation);
        for track in &mut tracks {
            let (stream, node) = &track.name;
            let observed = observation.stream(stream);
            let mut replicas = observed.into_iter().flat_map(|stream| &stream.replicas);
            if !replicas.any(|replica| replica.node == *node) {
                let mut nodes = observation.nodes.iter();
                let is_unknown = replica_nodes.contains(stream, node)
                    && nodes.any(|own| own.node == *node && is_unresponsive(own));
                track.record(*at, is_unknown.then_some(None));
            }
        }
        for stream in &observation.streams {
            for replica in &stream.replicas {
                let name = (stream.stream.clone(), replica.node.clone());
                let lag = Some(stream.lag_of(replica));
                track_of(&mut tracks, name).record(*at, Some(lag));
            }
        }
    }
    tracks.sort_by(|a, b| a.name.cmp(&b.name));
    let severity = |lag: &ReplicaLag| lag.map_or(0, |lag| lag.saturating_add(1));
    let tracks = tracks.into_iter();
    tracks.map(|track| track.finish(end, severity)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use lifeboat_check::history::{NodeObservation, ReplicaObservation, StreamObservation};

    fn observed(
        at_us: u64,
        nodes: &[(&str, NodeStatus)],
        replicas: &[(&str, bool, u64)],
    ) -> TimedEvent {
        let nodes = nodes.iter().map(|(node, state)| NodeObservation {
            node: (*node).to_owned(),
            state: *state,
            leads_meta: *node == "n1",
        });
        let replicas = replicas
            .iter()
            .map(|(node, leads, last)| ReplicaObservation {
                node: (*node).to_owned(),
                leads: *leads,
                messages: *last,
                first_sequence: 1,
                last_sequence: *last,
            });
        let seen = Observation {
            nodes: nodes.collect(),
            streams: vec![StreamObservation {
                stream: String::from("S"),
                replicas: replicas.collect(),
            }],
        };
        let event = Event::ClusterObserved { seen };
        TimedEvent { at_us, event }
    }

    #[test]
    fn observations_are_valid_until_the_next_one() {
        use NodeStatus::{Running, Stopped};
        let events = [
            observed(
                1_000_000,
                &[("n1", Running), ("n2", Running)],
                &[("n1", true, 9), ("n2", false, 4)],
            ),
            observed(
                2_000_000,
                &[("n1", Running), ("n2", Running)],
                &[("n1", true, 12), ("n2", false, 7)],
            ),
            observed(
                3_000_000,
                &[("n1", Stopped), ("n2", Running)],
                &[("n2", false, 9)],
            ),
            observed(
                5_000_000,
                &[("n2", Running), ("n3", Running)],
                &[("n2", true, 9)],
            ),
        ];
        let cluster = ClusterTimeline::new(&events, 8.0).unwrap();
        let nodes: Vec<_> = cluster.states.iter().map(|track| &track.name).collect();
        assert_eq!(nodes, ["n1", "n2", "n3"]);
        assert_eq!(cluster.node_index("n3"), 2);
        assert_eq!(
            cluster.states[0].spans,
            [span(1.0, 3.0, Running), span(3.0, 5.0, Stopped)]
        );
        assert_eq!(cluster.states[2].spans, [span(5.0, 8.0, Running)]);
        let leader = |from, to, node| span(from, to, leader_state(node, 0, LeaderState::NoLeader));
        assert_eq!(cluster.leaders[1].name, "S");
        let expected = [
            leader(1.0, 3.0, Some("n1")),
            leader(3.0, 5.0, None),
            leader(5.0, 8.0, Some("n2")),
        ];
        assert_eq!(cluster.leaders[1].spans, expected);
        let lag = &cluster.lags[1];
        assert_eq!(lag.name, (String::from("S"), String::from("n2")));
        let behind = |from, to, lag| span(from, to, Some(lag));
        assert_eq!(lag.spans, [behind(1.0, 3.0, 5), behind(3.0, 8.0, 0)]);
        assert_eq!(cluster.lags[0].spans, [behind(1.0, 3.0, 0)]);
    }

    #[test]
    fn distinguishes_unresponsive_nodes_from_missing_leaders_and_replicas() {
        use NodeStatus::{Paused, Running, Stopped, Unresponsive};
        let nodes = |state| [("n1", state), ("n2", Running)];
        let replicas = [("n1", true, 9), ("n2", false, 9)];
        let events = [
            observed(0, &nodes(Running), &[]),
            observed(1_000_000, &nodes(Running), &replicas),
            observed(2_000_000, &nodes(Paused), &replicas[1..]),
            observed(3_000_000, &nodes(Unresponsive), &replicas[1..]),
            observed(4_000_000, &nodes(Stopped), &replicas[1..]),
            observed(5_000_000, &nodes(Running), &[]),
        ];
        let cluster = ClusterTimeline::new(&events, 6.0).unwrap();
        let spans = cluster.leaders[1].spans.iter();
        let leaders: Vec<_> = spans.map(|span| &span.value).collect();
        let expected = [
            &LeaderState::NoStream,
            &LeaderState::Node(String::from("n1")),
            &LeaderState::Unknown,
            &LeaderState::NoLeader,
            &LeaderState::NoStream,
        ];
        assert_eq!(leaders, expected);
        let expected = [span(1.0, 2.0, Some(0)), span(2.0, 4.0, None)];
        assert_eq!(cluster.lags[0].spans, expected);
    }

    #[test]
    fn long_tracks_keep_the_worst_value_of_each_interval() {
        let spans: Vec<_> = (0..10_000_u32)
            .map(|at| span(f64::from(at), f64::from(at + 1), u64::from(at % 100)))
            .collect();
        let sampled = downsample(spans, |lag| *lag);
        assert!(sampled.len() <= 300, "{}", sampled.len());
        assert!(sampled.iter().any(|span| span.value == 99));
        let end = sampled.last().unwrap().to;
        assert!((end - 10_000.0).abs() < 1e-6, "{end}");
        assert!(
            sampled
                .windows(2)
                .all(|pair| pair[0].value != pair[1].value)
        );
    }

    #[test]
    fn distinguishes_several_leaders_from_none() {
        let replicas = [("n1", true, 9), ("n2", true, 9)];
        let cluster = ClusterTimeline::new(&[observed(0, &[], &replicas)], 1.0).unwrap();
        assert_eq!(cluster.leaders.len(), 1, "there is no meta group");
        assert_eq!(cluster.leaders[0].spans[0].value, LeaderState::Several);
    }

    fn span<T>(from: f64, to: f64, value: T) -> Span<T> {
        Span { from, to, value }
    }

    #[test]
    fn accepts_missing_observations_and_clocks_that_go_backwards() {
        assert_eq!(ClusterTimeline::new(&[], 5.0), None);
        use NodeStatus::{Running, Unresponsive};
        let events = [
            observed(9_000_000, &[("n1", Running)], &[]),
            observed(1, &[("n1", Unresponsive)], &[]),
        ];
        let cluster = ClusterTimeline::new(&events, 5.0).unwrap();
        let mut spans = cluster.states[0].spans.iter();
        assert!(spans.all(|span| span.from <= span.to));
    }
}
