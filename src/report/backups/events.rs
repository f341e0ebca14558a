//! Formats what has happened to the streams of a repository: its open incidents, and the requests that its points list.

use lifeboat_model::internal::accident::{Accident, Operation, Request, order};
use lifeboat_repository::internal::{Identities, Incident, Point};
use serde_json::{Value, json};

/// The most requests that a list prints.
const MAX_REQUESTS: usize = 50;

#[derive(Debug, Default)]
pub(crate) struct Events {
    incidents: Vec<Line>,
    accidents: Vec<Accident>,
    requests: Vec<Request>,
    /// Whether a point has requests that none of the keys opens.
    has_sealed: bool,
}

#[derive(Debug)]
struct Line {
    time_ns: i64,
    text: String,
}

impl Events {
    /// In the repository of a system, `account` is the location of the account.
    pub(crate) fn new(
        incidents: &[Incident],
        points: &[Point],
        identities: &Identities,
        account: Option<&str>,
    ) -> Self {
        let mut events = Self::default();
        for incident in incidents {
            let accidents = order(incident.accidents(identities));
            events.incidents.push(Line {
                time_ns: accidents.first().map_or(0, |first| first.period.start_ns()),
                text: format!("incident: {}", incident.describe(account, identities)),
            });
            events.accidents.extend(accidents);
        }
        for point in points {
            match point.requests(identities) {
                Some(requests) => events.requests.extend(requests),
                None => events.has_sealed = true,
            }
        }
        events
    }

    /// Returns a line for each, in the order of time. A request that an incident names gets no second line, and a harmless update
    /// none at all: services send one at each start.
    pub(crate) fn lines(&self) -> Vec<String> {
        let is_told = |request: &&Request| {
            let mut accidents = self.accidents.iter();
            accidents.any(|accident| accident.period.start_ns() == request.time_ns)
        };
        let requests: Vec<_> = self
            .requests
            .iter()
            .filter(|request| {
                !is_told(request) && request.operation != Operation::Update { lowered: None }
            })
            .collect();
        let hidden = requests.len().saturating_sub(MAX_REQUESTS);
        let requests = requests[hidden..]
            .iter()
            .map(|request| (request.time_ns, format!("request: {request}")));
        let incidents = self
            .incidents
            .iter()
            .map(|line| (line.time_ns, line.text.clone()));
        let mut timeline: Vec<_> = incidents.chain(requests).collect();
        timeline.sort_by_key(|(time_ns, _)| *time_ns);

        let mut lines: Vec<_> = timeline.into_iter().map(|(_, text)| text).collect();
        if hidden > 0 {
            lines.push(format!("--json has {hidden} earlier requests"));
        }
        if self.has_sealed {
            lines.push(String::from(
                "The requests of clients are encrypted; pass --identity to see them.",
            ));
        }
        lines
    }

    /// Adds the keys `accidents` and `requests`.
    pub(crate) fn add_to(&self, mut listing: Value) -> Value {
        listing["accidents"] = json!(order(self.accidents.clone()));
        listing["requests"] = json!(self.requests);
        listing
    }
}
