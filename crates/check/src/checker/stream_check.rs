//! Checks that apply to all streams: the replicas are readable, undamaged and equal, and store each message once.

use std::collections::{BTreeMap, BTreeSet};

use super::finding::{CheckReport, FindingKind};
use super::index::{EventNumber, HistoryIndex, Replica, ReplicaState, SentMessage, StreamIndex};
use super::{Rules, StreamRules};
use lifeboat_archive::model::{Fingerprint, RetentionPolicy, count};

impl Replica<'_> {
    /// Returns the state of the messages in the history.
    pub fn stored_state(&self) -> ReplicaState {
        let sequence =
            |message: Option<&&Fingerprint>| message.map_or(0, |message| message.sequence);
        ReplicaState {
            messages: self.messages.len() as u64,
            first: sequence(self.messages.first()),
            last: sequence(self.messages.last()),
        }
    }
}

impl<'a> StreamIndex<'a> {
    /// Returns the replicas that were read completely, by node.
    pub(crate) fn complete_replicas(&self) -> BTreeMap<&'a str, &Replica<'a>> {
        let replicas = self.replicas.iter();
        let complete = replicas.filter(|(_, replica)| replica.is_complete);
        complete.map(|(node, replica)| (*node, replica)).collect()
    }

    /// Whether the stored messages are unknown, because no replica was read completely.
    pub fn is_unread(&self) -> bool {
        !self.is_missing && self.complete_replicas().is_empty()
    }

    /// Returns the ids of the messages that any of the complete replicas stores.
    pub(crate) fn stored_ids(&self) -> BTreeSet<&'a str> {
        let replicas = self.complete_replicas().into_values();
        let messages = replicas.flat_map(|replica| &replica.messages);
        messages.map(|message| message.id.as_str()).collect()
    }
}

/// The check of one stream.
pub(super) struct StreamCheck<'a> {
    pub(super) rules: &'a Rules,
    pub(super) stream_rules: &'a StreamRules,
    pub(super) index: &'a HistoryIndex<'a>,
    pub(super) stream: &'a StreamIndex<'a>,
    /// The completely read replicas by node.
    pub(super) replicas: BTreeMap<&'a str, &'a Replica<'a>>,
    /// The sequences that any of these replicas stores, or should have stored at some time, by subject. Empty without a
    /// limit per subject.
    pub(super) subjects: BTreeMap<&'a str, BTreeSet<u64>>,
    /// When the messages were sent, by subject, that a step may have deleted although no server had confirmed them. Empty
    /// without a limit per subject.
    pub(super) maybe_deleted: BTreeMap<&'a str, Vec<EventNumber>>,
    /// The messages that consumers can have completed without an acknowledgement, by consumer and id. Empty with limits
    /// retention.
    pub(super) consumed_without_ack: BTreeSet<(&'a str, &'a str)>,
    /// An upper bound of the bytes that the stream has received, if it is known and the stream has a limit.
    pub(super) received_bytes: Option<u64>,
}

/// What is wrong with a message. The text follows its id and sequence.
pub(super) type Violation = (FindingKind, String);

impl<'a> StreamCheck<'a> {
    /// Returns nothing if the history contains no event of the stream.
    pub(super) fn new(rules: &'a Rules, index: &'a HistoryIndex<'a>, name: &str) -> Option<Self> {
        let stream = index.streams.get(name)?;
        let mut check = Self {
            rules,
            stream_rules: rules.streams.get(name)?,
            index,
            stream,
            replicas: stream.complete_replicas(),
            subjects: BTreeMap::new(),
            maybe_deleted: BTreeMap::new(),
            consumed_without_ack: BTreeSet::new(),
            received_bytes: None,
        };
        if check.stream_rules.retention.bytes.is_some() {
            check.received_bytes = check.most_received_bytes();
        }
        if check.stream_rules.retention.policy != RetentionPolicy::Limits {
            check.consumed_without_ack = check.consumed_without_ack();
        }
        if check.stream_rules.retention.per_subject.is_some() {
            check.subjects = check.sequences_by_subject();
            check.maybe_deleted = check.maybe_deleted_by_subject();
        }
        Some(check)
    }

    /// Adds the ids of the messages that the mirror stores which replaced the stream, if there is one.
    pub(super) fn with_successor(&self, mut stored: BTreeSet<&'a str>) -> BTreeSet<&'a str> {
        let successor = self.stream.successor;
        if let Some(successor) = successor.and_then(|name| self.index.streams.get(name)) {
            stored.extend(successor.stored_ids());
        }
        stored
    }

    /// Checks that each replica is readable and undamaged, and that the stream has the expected number of them.
    pub(super) fn check_readability(&self, report: &mut CheckReport) {
        let (stream, expected) = (self.stream, self.stream_rules.replicas);
        let name = stream.name;
        let mut readable = 0;
        for (node, replica) in &stream.replicas {
            if let Some(reason) = replica.unreadable {
                report.not_checked(format!(
                    "stream {name}: the replica on {node} could not be read: {reason}"
                ));
            } else if replica.is_complete || replica.reported.is_some() {
                readable += 1;
            } else {
                report.not_checked(format!(
                    "stream {name}: the replica on {node} was only partly read"
                ));
            }
            for defect in replica.defects {
                let text = format!("stream {name}: the replica on {node} is damaged: {defect}");
                report.fail(FindingKind::Damaged, text);
            }
        }
        if stream.is_missing {
            // A drill can delete a stream, so that a mirror replaces it.
            if stream.successor.is_none() {
                let hint = (stream.outside_backup()).map_or_else(String::new, |backup| {
                    format!("; the runbook had to restore it from {backup}")
                });
                let text =
                    format!("stream {name}: it no longer exists, according to the servers{hint}");
                report.fail(FindingKind::ReplicaCount, text);
            }
        } else if stream.replicas.is_empty() {
            report.not_checked(format!("stream {name}: no replica was found"));
        } else if readable != expected && stream.replicas.len() != expected {
            let nodes: Vec<_> = stream.replicas.keys().copied().collect();
            let text = format!(
                "stream {name}: it has {} ({}), expected {expected}",
                count(nodes.len() as u64, "replica"),
                nodes.join(", ")
            );
            report.fail(FindingKind::ReplicaCount, text);
        }
        if stream.is_unread() {
            report.metrics.unread_streams += 1;
            report.not_checked(format!(
                "stream {name}: no replica was read completely, so its messages were not checked"
            ));
        }
    }

    /// Checks that consumers received the messages that were published. `change_of` returns how a message differs.
    pub(super) fn check_deliveries(
        &self,
        change_of: impl Fn(&Fingerprint) -> Option<String>,
        report: &mut CheckReport,
    ) {
        let deliveries = self.stream.deliveries.iter();
        let altered: Vec<_> = deliveries
            .filter(|delivery| !self.index.is_foreign(delivery.message))
            .filter(|delivery| self.stream.settings.has_payloads(delivery.consumer))
            .filter_map(|delivery| Some((delivery, change_of(delivery.message)?)))
            .collect();
        report.metrics.altered += altered.len() as u64;
        if let Some((delivery, change)) = altered.first() {
            let text = format!(
                "stream {}: consumers received {} ({} at sequence {} to {}: {change})",
                self.stream.name,
                count(altered.len() as u64, "altered message"),
                delivery.message.id,
                delivery.message.sequence,
                delivery.consumer
            );
            report.fail(FindingKind::Altered, text);
        }
    }

    /// Checks the messages of each replica. Counts the violations on a node, and adds a finding for each kind with
    /// the first one as an example.
    pub(super) fn check_content<const N: usize>(
        &self,
        violations_of: impl Fn(&Fingerprint) -> [Option<Violation>; N],
        report: &mut CheckReport,
    ) {
        use FindingKind::{Altered, Duplicated, Reordered, Unexpected};
        for (node, replica) in &self.replicas {
            let mut violations: BTreeMap<FindingKind, Vec<String>> = BTreeMap::new();
            let mut ids = BTreeSet::new();
            let messages = replica.messages.iter();
            for message in messages.filter(|message| !self.index.is_foreign(message)) {
                let is_duplicate = !ids.insert(&message.id);
                let duplicate = is_duplicate.then(|| (Duplicated, String::new()));
                let others = violations_of(message).into_iter().flatten();
                for (kind, text) in duplicate.into_iter().chain(others) {
                    let text = format!("{} at sequence {}{text}", message.id, message.sequence);
                    violations.entry(kind).or_default().push(text);
                }
            }
            let metrics = &mut report.metrics;
            let texts = [
                (Duplicated, &mut metrics.duplicated, "duplicate message"),
                (Altered, &mut metrics.altered, "altered message"),
                (Unexpected, &mut metrics.unexpected, "unexpected message"),
                (Reordered, &mut metrics.reordered, "reordered message"),
            ]
            .map(|(kind, metric, noun)| {
                let messages = violations.get(&kind)?;
                let total = messages.len() as u64;
                *metric += total;
                let stored = format!("{} ({})", count(total, noun), messages[0]);
                Some((kind, stored))
            });
            for (kind, stored) in texts.into_iter().flatten() {
                let name = self.stream.name;
                let text = format!("stream {name}: the replica on {node} stores {stored}");
                report.fail(kind, text);
            }
        }
    }

    /// Checks that all replicas store the same messages.
    pub(super) fn compare_replicas(&self, report: &mut CheckReport) {
        // Servers stop one after the other, and messages expire in the meantime. Expired messages are checked one
        // by one elsewhere, so the comparison starts at the highest first sequence.
        let first_sequences = self.replicas.values().map(|replica| {
            let first = replica.messages.first();
            first.map_or(u64::MAX, |message| message.sequence)
        });
        let start = match self.stream_rules.retention.age_ns {
            Some(_) => first_sequences.max().unwrap_or_default(),
            None => 0,
        };
        let mut replicas = self.replicas.iter().map(|(node, replica)| {
            let messages = replica.messages.iter().copied();
            let messages = messages.filter(|message| message.sequence >= start);
            (node, messages.collect::<Vec<_>>())
        });
        let Some((first_node, expected)) = replicas.next() else {
            return;
        };
        for (node, messages) in replicas.filter(|(_, messages)| *messages != expected) {
            let mut pairs = expected.iter().zip(&messages);
            let difference = match pairs.find(|(expected, message)| expected != message) {
                None => format!("{} and {} messages", expected.len(), messages.len()),
                Some((a, b)) if (&a.id, a.sequence) == (&b.id, b.sequence) => {
                    format!(
                        "{} at sequence {} has different content",
                        name_of(a),
                        a.sequence
                    )
                }
                Some((a, b)) => format!(
                    "{} at sequence {} and {} at sequence {}",
                    name_of(a),
                    a.sequence,
                    name_of(b),
                    b.sequence
                ),
            };
            let text = format!(
                "stream {}: the replicas on {first_node} and {node} differ: {difference}",
                self.stream.name
            );
            report.fail(FindingKind::ReplicaDivergence, text);
        }
    }

    /// Compares the reported states of replicas that cannot be read from disk with a replica that was read.
    pub(super) fn compare_reported_states(&self, report: &mut CheckReport) {
        let Some((read_node, replica)) = self.replicas.first_key_value() else {
            return;
        };
        let read = replica.stored_state();
        for (node, replica) in &self.stream.replicas {
            let Some(reported) = replica.reported else {
                continue;
            };
            // The first sequence of an empty stream can differ, and so can the last one if the last message was
            // deleted. Messages can expire between the report and the read.
            let expires = self.stream_rules.retention.age_ns.is_some();
            let differs = (!expires && reported.messages != read.messages)
                || (read.messages > 0
                    && ((!expires && reported.first != read.first) || reported.last < read.last));
            if differs {
                let text = format!(
                    "stream {}: {node} reports {} (sequences {} to {}), but the replica on {read_node} stores {} \
                     ({} to {})",
                    self.stream.name,
                    count(reported.messages, "message"),
                    reported.first,
                    reported.last,
                    read.messages,
                    read.first,
                    read.last
                );
                report.fail(FindingKind::ReplicaDivergence, text);
            }
        }
    }
}

/// Returns the id of a message. Those of other clients may have none.
pub(super) fn name_of(message: &Fingerprint) -> &str {
    match message.id.as_str() {
        "" => "a message without id",
        id => id,
    }
}

/// Returns how a message differs from the published one.
pub(super) fn change_of(
    sent: &SentMessage<'_>,
    message: &Fingerprint,
    keeps_headers: bool,
) -> Option<&'static str> {
    if sent.subject != message.subject {
        Some("different subject")
    } else if keeps_headers && sent.headers != message.headers {
        Some("different headers")
    } else if sent.payload != message.payload {
        Some("different payload")
    } else {
        None
    }
}
