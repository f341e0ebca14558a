//! Checks that apply to all streams: the replicas are readable, undamaged and equal, and store each message once.

use std::collections::{BTreeMap, BTreeSet};

use crate::checker::draft::Subject;
use crate::checker::finding::FindingKind;
use crate::checker::index::{Key, SentMessage};
use crate::checker::state::StreamCheck;
use lifeboat_model::internal::{Fingerprint, count};

/// What is wrong with a message. The text follows its id and sequence.
pub(super) type Violation = (FindingKind, String);

impl<'a> StreamCheck<'a> {
    /// Checks that each replica is readable and undamaged, and that the stream has the expected number of them.
    pub(super) fn check_readability(&self, out: &mut Subject<'_>) {
        let (stream, expected) = (self.stream, self.stream_rules.replicas);
        let mut readable = 0;
        for (node, replica) in &stream.replicas {
            if let Some(reason) = replica.unreadable {
                out.not_checked(&format!(
                    "the replica on {node} could not be read: {reason}"
                ));
            } else if replica.is_complete || replica.reported.is_some() {
                readable += 1;
            } else {
                out.not_checked(&format!("the replica on {node} was only partly read"));
            }
            for defect in replica.defects {
                let text = format!("the replica on {node} is damaged: {defect}");
                out.fail(FindingKind::Damaged, &text);
            }
        }
        if stream.is_missing {
            // A drill can delete a stream, so that a mirror replaces it.
            if stream.successor.is_none()
                && (self.is_declared()
                    || stream
                        .requests
                        .iter()
                        .any(|(event, _)| self.must_keep(*event)))
            {
                let hint = (stream.outside_backup()).map_or_else(String::new, |backup| {
                    format!("; the runbook had to restore it from {backup}")
                });
                let text = format!("it no longer exists, according to the servers{hint}");
                out.fail(FindingKind::ReplicaCount, &text);
            }
        } else if stream.replicas.is_empty() {
            out.not_checked("no replica was found");
        } else if readable != expected && stream.replicas.len() != expected && self.is_declared() {
            let nodes: Vec<_> = stream.replicas.keys().copied().collect();
            let text = format!(
                "it has {} ({}), expected {expected}",
                count(nodes.len() as u64, "replica"),
                nodes.join(", ")
            );
            out.fail(FindingKind::ReplicaCount, &text);
        }
        if stream.is_unread() {
            out.report.metrics.unread_streams += 1;
            out.not_checked("no replica was read completely, so its messages were not checked");
        }
    }

    /// Checks that consumers received the messages that were published. `change_of` returns how a message differs.
    pub(super) fn check_deliveries(
        &self,
        change_of: impl Fn(&Fingerprint) -> Option<String>,
        out: &mut Subject<'_>,
    ) {
        let deliveries = self.stream.deliveries.iter();
        let altered: Vec<_> = deliveries
            .filter(|delivery| !self.index.is_foreign(delivery.message))
            .filter(|delivery| self.stream.settings.has_payloads(delivery.consumer))
            .filter_map(|delivery| Some((delivery, change_of(delivery.message)?)))
            .collect();
        out.report.metrics.altered += altered.len() as u64;
        let text =
            |all, (first, change): &_| format!("consumers received {all} ({first}: {change})");
        out.fail_for(FindingKind::Altered, &altered, "altered message", text);
    }

    /// Checks the messages of each replica. Counts the violations on a node, and adds a finding for each kind with
    /// the first one as an example.
    pub(super) fn check_content<const N: usize>(
        &self,
        violations_of: impl Fn(&'a Fingerprint) -> [Option<Violation>; N],
        out: &mut Subject<'_>,
    ) {
        use FindingKind::{Altered, Duplicated, Reordered, Unexpected};
        for (node, replica) in self.replicas {
            let mut violations: BTreeMap<FindingKind, Vec<String>> = BTreeMap::new();
            let mut keys = BTreeSet::new();
            for &message in &replica.messages {
                let key = self.key_of(message);
                if matches!(key, Key::Foreign(..)) {
                    continue;
                }
                let is_duplicate = !keys.insert(key);
                let duplicate = is_duplicate.then(|| (Duplicated, String::new()));
                let others = violations_of(message).into_iter().flatten();
                for (kind, text) in duplicate.into_iter().chain(others) {
                    let name = key.name(message);
                    let text = format!("{name} at sequence {}{text}", message.sequence);
                    violations.entry(kind).or_default().push(text);
                }
            }
            let number = |kind| violations.get(&kind).map_or(0, Vec::len) as u64;
            let metrics = &mut out.report.metrics;
            metrics.duplicated += number(Duplicated);
            metrics.altered += number(Altered);
            metrics.unexpected += number(Unexpected);
            metrics.reordered += number(Reordered);
            for (kind, all) in &violations {
                let noun = format!("{} message", kind.id().replace("duplicated", "duplicate"));
                let text = |all, first: &_| format!("the replica on {node} stores {all} ({first})");
                out.fail_for(*kind, all, &noun, text);
            }
        }
    }

    /// Checks that all replicas store the same messages.
    pub(super) fn compare_replicas(&self, out: &mut Subject<'_>) {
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
            let messages = messages.filter(|message| {
                message.sequence >= start && self.index.ttl_of(&message.id).is_none()
            });
            (node, messages.collect::<Vec<_>>())
        });
        let Some((first_node, expected)) = replicas.next() else {
            return;
        };
        for (node, messages) in replicas.filter(|(_, messages)| *messages != expected) {
            let mut pairs = expected.iter().zip(&messages);
            let place =
                |one: &Fingerprint| format!("{} at sequence {}", name_of(one), one.sequence);
            let difference = match pairs.find(|(expected, message)| expected != message) {
                None => format!("{} and {} messages", expected.len(), messages.len()),
                Some((a, b)) if place(a) == place(b) => place(a) + " has different content",
                Some((a, b)) => format!("{} and {}", place(a), place(b)),
            };
            let text = format!("the replicas on {first_node} and {node} differ: {difference}");
            out.fail(FindingKind::ReplicaDivergence, &text);
        }
    }

    /// Compares the reported states of replicas that cannot be read from disk with a replica that was read.
    pub(super) fn compare_reported_states(&self, out: &mut Subject<'_>) {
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
            let expires = self.stream_rules.retention.age_ns.is_some()
                || !self.stream.clients.ttls.is_empty();
            let differs = (!expires && reported.messages != read.messages)
                || (read.messages > 0
                    && ((!expires && reported.first != read.first) || reported.last < read.last));
            if differs {
                let text = format!(
                    "{node} reports {} (sequences {} to {}), but the replica on {read_node} stores {} ({} to {})",
                    count(reported.messages, "message"),
                    reported.first,
                    reported.last,
                    read.messages,
                    read.first,
                    read.last
                );
                out.fail(FindingKind::ReplicaDivergence, &text);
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
