//! Records the items that a test reports, and finds the messages that contain those which are IDs.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use lifeboat_model::internal::Digest;

use crate::environment::context::DrillContext;
use crate::history::{Event, ServiceFact};
use crate::traffic::{Content, IdSearch};

/// A longer item can only be an exact payload.
const MAX_ID_BYTES: usize = 256;

/// Each item is a payload or an ID.
#[derive(Debug)]
pub enum Report {
    Accepted(Vec<Vec<u8>>),
    Processed {
        consumer: Option<String>,
        items: Vec<Vec<u8>>,
    },
}

/// The names of the messages that contain each ID.
type Occurrences = BTreeMap<String, Vec<Digest>>;

impl DrillContext<'_> {
    pub(crate) fn record_report(&self, report: Report) {
        let (Report::Accepted(items) | Report::Processed { items, .. }) = &report;
        let digests = Vec::from_iter(items.iter().map(|item| Digest::of(item)));
        let short = items.iter().filter(|item| item.len() <= MAX_ID_BYTES);
        self.service
            .lock()
            .orders
            .items
            .extend(short.filter_map(|item| String::from_utf8(item.clone()).ok()));
        self.record_service(match report {
            Report::Accepted(_) => {
                self.service.lock().orders.accepted.extend(&digests);
                ServiceFact::Accepted { items: digests }
            }
            Report::Processed { consumer, .. } => ServiceFact::Processed {
                consumer,
                items: digests,
            },
        });
    }

    /// Records orders that a step has placed.
    pub(super) fn record_orders(&self, ids: Vec<String>) {
        self.service.lock().orders.placed.extend(ids.clone());
        self.record_report(Report::Accepted(
            ids.into_iter().map(String::into_bytes).collect(),
        ));
    }

    /// Counts the accepted items that no client has sent yet, as with an outbox.
    pub(crate) fn count_unsent_items(&self) -> usize {
        let mut unsent = self.service.lock().orders.accepted.clone();
        if unsent.is_empty() {
            return 0;
        }
        let exact = self.exact_names();
        unsent.retain(|item| !exact.contains(item));
        let mut ids = self.service.lock().orders.items.clone();
        ids.retain(|id| unsent.contains(&Digest::of(id.as_bytes())));
        unsent.len() - self.find_ids(&ids).len()
    }

    /// An item that is the payload or the `Nats-Msg-Id` of a message names only that message, unless a step has placed it.
    pub(crate) fn record_ids(&self) {
        let (mut ids, placed) = {
            let orders = &self.service.lock().orders;
            (orders.items.clone(), orders.placed.clone())
        };
        let exact = self.exact_names();
        ids.retain(|id| placed.contains(id) || !exact.contains(&Digest::of(id.as_bytes())));
        let mut found = self.find_ids(&ids);
        let is_incomplete = self.apps.all().iter().any(|app| {
            app.requests(|requests| {
                requests
                    .contents
                    .as_ref()
                    .is_some_and(|contents| contents.is_incomplete)
            })
        });
        if is_incomplete && !(found.is_empty() && placed.is_empty()) {
            let reason = String::from(
                "IDs are searched in the first million messages or 256 MiB of a client; send fewer",
            );
            self.record(Event::DrillAborted { reason });
            return;
        }
        for id in placed {
            found.entry(id).or_default();
        }
        if !found.is_empty() {
            self.record_service(ServiceFact::Identified(found));
        }
    }

    fn exact_names(&self) -> HashSet<Digest> {
        let mut names = HashSet::new();
        self.visit_contents(|content| {
            names.extend(
                content
                    .id_digest
                    .into_iter()
                    .chain([content.payload_digest]),
            )
        });
        names
    }

    fn find_ids(&self, ids: &BTreeSet<String>) -> Occurrences {
        let mut found = Occurrences::new();
        if ids.is_empty() {
            return found;
        }
        let search = IdSearch::new(ids);
        let mut envelopes: HashMap<Digest, HashSet<Digest>> = HashMap::new();
        self.visit_contents(|content| {
            let envelope = Digest::of_parts([
                content.subject.as_bytes(),
                &Digest::of_headers(&content.headers).to_bytes(),
            ]);
            envelopes
                .entry(content.payload_digest)
                .or_default()
                .insert(envelope);
        });
        self.visit_contents(|content| {
            let in_payload = search.find(&content.payload);
            let name = if envelopes
                .get(&content.payload_digest)
                .is_some_and(|all| all.len() == 1)
            {
                content.payload_digest
            } else {
                content
                    .id_digest
                    .unwrap_or_else(|| Digest::of_headers(&content.headers))
            };
            let outside = &search.find(&content.headers) | &search.find(content.subject.as_bytes());
            let names = in_payload.iter().map(|id| (id, content.payload_digest));
            for (id, name) in names.chain(outside.difference(&in_payload).map(|id| (id, name))) {
                let names = found.entry((*id).to_owned()).or_default();
                names.extend((!names.contains(&name)).then_some(name));
            }
        });
        found
    }

    /// Visits the messages that applications have sent to streams, or received from them.
    fn visit_contents(&self, mut visit: impl FnMut(&Content)) {
        let has_stream = |subject: &str| {
            self.apps
                .faults()
                .targets(|targets| targets.stream_of(subject).is_some())
        };
        for app in self.apps.all() {
            app.requests(|requests| {
                let contents = requests
                    .contents
                    .iter()
                    .flat_map(|contents| contents.iter());
                contents
                    .filter(|content| content.is_delivered || has_stream(&content.subject))
                    .for_each(&mut visit);
            });
        }
    }
}
