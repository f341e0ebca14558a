//! Keeps the announced requests of an account until a point has them. Its size is bounded, however many requests the clients send.

use std::collections::{BTreeMap, BTreeSet};

use lifeboat_client::internal::Announcement;
use lifeboat_engine::internal::backup::Baseline;
use lifeboat_engine::internal::continuity::concealed;
use lifeboat_model::internal::accident::{LoweredLimit, Operation, Request};
use lifeboat_model::internal::{Retention, StreamKind};

/// The most requests that are kept of one stream, and of all. The least harmful one makes room.
const MAX_OF_STREAM: usize = 16;
const MAX_OF_ALL: usize = 4096;

/// Only the streams of the repository are watched, because no other loss could be repaired from it.
#[derive(Default)]
pub(super) struct RequestLog {
    streams: BTreeMap<String, WatchedStream>,
    length: usize,
}

#[derive(Default)]
struct WatchedStream {
    limits: Option<Retention>,
    /// Each by its name or its digest. Clients delete other consumers all the time.
    consumers: BTreeSet<String>,
    entries: Vec<Entry>,
}

struct Entry {
    request: Request,
    /// Whether a point lists it, or none needs to. It stays until its stream has been read, because it can explain the next incident.
    is_listed: bool,
}

fn harm_of(request: &Request) -> u64 {
    match request.operation {
        Operation::DeleteStream => u64::MAX,
        Operation::DeleteConsumer { .. } | Operation::Update { lowered: Some(_) } => u64::MAX - 1,
        Operation::Purge { .. }
        | Operation::DeleteMessages { .. }
        | Operation::Update { lowered: None } => request.removed_messages(),
    }
}

/// Clients purge single keys and objects all the time. More messages than the history of one key are no such purge.
pub(super) fn is_routine(request: &Request, limits: Option<&Retention>) -> bool {
    let most = match StreamKind::of(&request.stream) {
        StreamKind::Plain => 0,
        StreamKind::KeyValue => limits
            .and_then(|limits| limits.per_subject)
            .unwrap_or(u64::MAX),
        StreamKind::ObjectStore | StreamKind::Mqtt => u64::MAX,
    };
    (1..=most).contains(&request.removed_messages())
}

impl RequestLog {
    pub(super) fn add(&mut self, announcement: Announcement) {
        let Announcement {
            mut request,
            limits,
            ..
        } = announcement;
        let Some(stream) = self.streams.get_mut(&request.stream) else {
            return;
        };
        match &mut request.operation {
            Operation::DeleteConsumer { consumer } if !stream.has_consumer(consumer) => return,
            Operation::Update { lowered } => {
                let change = stream.limits.as_ref().zip(limits.as_ref());
                *lowered = change.and_then(|(before, now)| LoweredLimit::between(before, now));
                stream.limits = limits;
            }
            Operation::Purge { .. }
            | Operation::DeleteMessages { .. }
            | Operation::DeleteStream
            | Operation::DeleteConsumer { .. } => {}
        }
        if stream.merge(&request) {
            return;
        }
        let is_full = stream.entries.len() >= MAX_OF_STREAM || self.length >= MAX_OF_ALL;
        stream.entries.push(Entry {
            is_listed: is_routine(&request, stream.limits.as_ref()),
            request,
        });
        if is_full {
            stream.drop_least_harmful();
        } else {
            self.length += 1;
        }
    }

    /// Returns the requests that the next point lists, in the order of time.
    pub(super) fn unlisted(&self) -> Vec<Request> {
        let entries = self.streams.values().flat_map(|stream| &stream.entries);
        let unlisted = entries.filter(|entry| !entry.is_listed);
        let mut requests: Vec<_> = unlisted.map(|entry| entry.request.clone()).collect();
        requests.sort_by_key(|request| request.time_ns);
        requests
    }

    /// Returns the harmful requests since a stream was read.
    pub(super) fn since(&self, stream: &str, read: &Baseline) -> Vec<Request> {
        let entries = self
            .streams
            .get(stream)
            .into_iter()
            .flat_map(|stream| &stream.entries);
        let requests = entries.map(|entry| &entry.request);
        let recent = requests
            .filter(|request| Some(request.time_ns) > read.read_at_ns() && harm_of(request) > 0);
        recent.cloned().collect()
    }

    /// Whether the deletion of a stream was announced since it was read.
    pub(super) fn has_deletion(&self, stream: &str, read: &Baseline) -> bool {
        let requests = self.since(stream, read);
        requests
            .iter()
            .any(|request| request.operation == Operation::DeleteStream)
    }

    /// Continues after a point. `listed` and `blamed` have the times of the requests that it and its incidents store.
    pub(super) fn advance(
        &mut self,
        baselines: &BTreeMap<String, Baseline>,
        listed: &BTreeSet<i64>,
        blamed: &BTreeSet<i64>,
    ) {
        self.streams.retain(|name, _| baselines.contains_key(name));
        for (name, baseline) in baselines {
            let stream = self.streams.entry(name.clone()).or_default();
            stream.limits = baseline.limits().cloned();
            stream.consumers = baseline.consumers().iter().cloned().collect();
            stream.entries.retain_mut(|Entry { request, is_listed }| {
                *is_listed |= listed.contains(&request.time_ns);
                let can_explain = Some(request.time_ns) > baseline.read_at_ns()
                    && harm_of(request) > 0
                    && !blamed.contains(&request.time_ns);
                can_explain || !*is_listed
            });
        }
        self.length = self
            .streams
            .values()
            .map(|stream| stream.entries.len())
            .sum();
    }
}

impl WatchedStream {
    fn has_consumer(&self, name: &str) -> bool {
        self.consumers.contains(name) || self.consumers.contains(&concealed(name))
    }

    /// Adds a deletion to the last one of the same client. Purges are only added up once they are many.
    fn merge(&mut self, request: &Request) -> bool {
        let are_many =
            self.entries.len() >= MAX_OF_STREAM / 2 && !is_routine(request, self.limits.as_ref());
        let last = self
            .entries
            .iter_mut()
            .rfind(|entry| entry.request.client == request.client);
        let Some(last) = last.filter(|entry| !entry.is_listed) else {
            return false;
        };
        let total = match (&mut last.request.operation, &request.operation) {
            (Operation::DeleteMessages { messages }, Operation::DeleteMessages { .. }) => messages,
            (Operation::Purge { messages }, Operation::Purge { .. }) if are_many => messages,
            _ => return false,
        };
        *total = total.saturating_add(request.removed_messages());
        true
    }

    fn drop_least_harmful(&mut self) {
        let harms = self.entries.iter().map(|entry| harm_of(&entry.request));
        if let Some((index, _)) = harms.enumerate().min_by_key(|(_, harm)| *harm) {
            self.entries.remove(index);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use lifeboat_model::internal::accident::Client;

    fn log_of(stream: &str) -> RequestLog {
        let mut log = RequestLog::default();
        let baselines = BTreeMap::from([(stream.to_owned(), Baseline::default())]);
        log.advance(&baselines, &BTreeSet::new(), &BTreeSet::new());
        log
    }

    fn announce(log: &mut RequestLog, stream: &str, time_ns: i64, operation: Operation) {
        log.add(Announcement {
            id: String::new(),
            request: Request {
                stream: stream.to_owned(),
                time_ns,
                operation,
                client: Client::default(),
            },
            limits: None,
        });
    }

    #[test]
    fn flood_of_small_purges_keeps_the_large_one() {
        let mut log = log_of("OBJ_files");
        for time_ns in 1..10_000 {
            let messages = if time_ns == 77 { 500 } else { 1 };
            announce(
                &mut log,
                "OBJ_files",
                time_ns,
                Operation::Purge { messages },
            );
        }
        let kept = log.since("OBJ_files", &Baseline::default());
        assert_eq!(kept.len(), MAX_OF_STREAM);
        assert_eq!(kept.iter().map(Request::removed_messages).max(), Some(500));
        assert_eq!(log.unlisted(), []);
    }

    #[test]
    fn deletions_add_up_and_unknown_names_are_ignored() {
        let mut log = log_of("ORDERS");
        for time_ns in 1..=1000 {
            let consumer = format!("ephemeral{time_ns}");
            announce(
                &mut log,
                "ORDERS",
                time_ns,
                Operation::DeleteMessages { messages: 1 },
            );
            announce(
                &mut log,
                "ORDERS",
                time_ns,
                Operation::DeleteConsumer { consumer },
            );
            announce(&mut log, "OTHER", time_ns, Operation::DeleteStream);
        }
        let operations: Vec<_> = log
            .unlisted()
            .into_iter()
            .map(|request| request.operation)
            .collect();
        assert_eq!(operations, [Operation::DeleteMessages { messages: 1000 }]);
    }
}
