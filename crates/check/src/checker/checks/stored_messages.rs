//! Checks the streams to which clients publish: each message is stored unchanged at its acknowledged sequence.
//!
//! A message that should be missing but is stored is a finding too.

use std::collections::BTreeMap;

use super::replicas::{Violation, change_of};
use crate::checker::draft::Subject;
use crate::checker::finding::FindingKind;
use crate::checker::index::{AckedMessage, EventNumber, Key};
use crate::checker::state::StreamCheck;
use crate::history::STANDBY;
use lifeboat_model::internal::{Fingerprint, count};

/// How much later than its acknowledgement a message can seem to be stored, because clocks are adjusted.
const MAX_DELAY_NS: i64 = 1_000_000_000;

impl<'a> StreamCheck<'a> {
    /// Counts the outcomes of the workload's publishes. With too few acknowledgements, the drill shows nothing. What only
    /// applications publish to can be quiet, and the coverage says so.
    pub(super) fn count_publishes(&self, out: &mut Subject<'_>) {
        let (stream, needed) = (self.stream, self.rules.min_acknowledged);
        out.report.metrics.acknowledged += stream.of_workload().count() as u64 + stream.thinned;
        out.report.metrics.rejected += stream.rejected.len() as u64;
        out.report.metrics.unknown += stream.unknown.len() as u64;
        let acknowledged = stream.published();
        if acknowledged < needed && self.needs_messages() {
            let all = count(acknowledged, "message");
            out.not_checked(&format!(
                "only {all} acknowledged; the drill needs at least {needed}"
            ));
        }
    }

    pub(super) fn check_published(&self, out: &mut Subject<'_>) {
        let stream = self.stream;
        let change_on_delivery = |message: &Fingerprint| match stream.sent.get(message.id.as_str())
        {
            Some(sent) => change_of(sent, message, self.keeps_headers(message)).map(str::to_owned),
            None => Some(String::from("never published")),
        };
        self.check_deliveries(change_on_delivery, out);
        let acknowledged = stream.of_workload();
        let acknowledged: BTreeMap<_, _> =
            acknowledged.map(|message| (message.id, *message)).collect();
        let mut delivered_times = BTreeMap::new();
        for message in stream.deliveries.iter().map(|delivery| delivery.message) {
            let key = (message.id.as_str(), message.sequence);
            delivered_times.entry(key).or_insert(message.time_ns);
        }
        let violations_of = |message: &'a Fingerprint| {
            if let key @ Key::Recorded(_) = self.key_of(message) {
                let sent = stream.recorded(key);
                return [
                    sent.and_then(|sent| self.changed_headers(sent, message)),
                    None,
                    None,
                ];
            }
            let id = message.id.as_str();
            let sent = stream.sent.get(id);
            let delivered = delivered_times.get(&(id, message.sequence));
            let is_from_tail = self.is_from_tail(message);
            let has_other_time = delivered.is_some_and(|time| *time != message.time_ns);
            let other_time =
                (has_other_time && !is_from_tail).then_some("different timestamp than on delivery");
            let change = sent.and_then(|sent| {
                change_of(sent, message, self.keeps_headers(message)).or(other_time)
            });
            let unexpected = match sent {
                Some(_) => stream
                    .rejected
                    .get(id)
                    .map(|reason| format!(": rejected: {reason}")),
                None => Some(String::from(": never published")),
            };
            let acknowledged = acknowledged.get(id);
            let position = acknowledged.and_then(|own| match self.other_stream(own) {
                Some(other) => {
                    let text = format!(", acknowledged by {other}");
                    Some((FindingKind::Duplicated, text))
                }
                // The promoted mirror gave its messages the sequences that they still have.
                None if own.sequence != message.sequence
                    && !(is_from_tail && own.acked_by.is_none()) =>
                {
                    let text = format!(", acknowledged at {}", own.sequence);
                    Some((FindingKind::Reordered, text))
                }
                None => None,
            });
            [
                change.map(|change| (FindingKind::Altered, format!(": {change}"))),
                unexpected.map(|reason| (FindingKind::Unexpected, reason)),
                position,
            ]
        };
        self.check_content(violations_of, out);
        self.check_first_cluster(out);
    }

    /// Returns which stream acknowledged a message, if it is another one than that whose replicas were read: the promoted
    /// mirror, or the stream of the first cluster, which returned after the failover.
    fn other_stream(&self, message: &AckedMessage<'_>) -> Option<String> {
        if let Some(stream) = message.acked_by {
            let failed_back = self.stream.failed_back;
            let is_returned = failed_back.is_some_and(|event| message.acked_event < event);
            return (!is_returned).then(|| stream.to_owned());
        }
        let promotion = self.standby_promotion()?;
        let first = self.stream.acknowledged.first()?;
        let domain = message.domain?;
        let is_first = first.acked_event < promotion && first.domain == Some(domain);
        (is_first && message.sent_event > promotion).then(|| format!("the domain {domain}"))
    }

    /// Returns the violation if a message of an application is stored with other headers, or long after its
    /// acknowledgement. The rest of it has identified it.
    pub(super) fn changed_headers(
        &self,
        sent: &AckedMessage<'_>,
        message: &Fingerprint,
    ) -> Option<Violation> {
        let (_, publish) = sent.app().filter(|(_, publish)| !publish.is_duplicate)?;
        // One that came back from a region that returned has a header of its origin.
        let is_moved = sent.sequence != message.sequence || self.stream.has_tail;
        let is_copy = is_moved || self.stream.is_after_promotion(message.sequence);
        let has_own_ttl = publish.ttl.is_some()
            && (self.upstreams().chain([*self])).any(|one| one.stream.has_markers());
        let headers = publish.headers.filter(|_| !has_own_ttl);
        let text = if is_copy {
            return None;
        } else if headers.is_some_and(|all| !all.contains(&message.headers)) {
            ": different headers"
        } else {
            let is_later = self.index.delay_ns(sent, message)?
                > self.state.clock_ns.saturating_add(MAX_DELAY_NS);
            (is_later && self.index.is_unmistakable(sent))
                .then_some(": different timestamp than at its acknowledgement")?
        };
        Some((FindingKind::Altered, String::from(text)))
    }

    /// Whether a message must have the headers with which it was sent. One that has passed a mirror has others.
    fn keeps_headers(&self, message: &Fingerprint) -> bool {
        let was_mirror = self.stream.failed_back.is_some() || self.standby_promotion().is_some();
        !(self.is_from_tail(message)
            || was_mirror && self.stream.clients.has_mirrored_headers(message))
    }

    /// Returns when the standby of the stream was promoted.
    fn standby_promotion(&self) -> Option<EventNumber> {
        let mut restores = self.stream.restores.iter();
        let promotion = restores.find(|restore| restore.backup == STANDBY)?;
        Some(promotion.start)
    }

    /// Whether a promoted standby or mirror may have received a message later, from the returned region. It then has a new
    /// sequence, and a header with its origin.
    fn is_from_tail(&self, message: &Fingerprint) -> bool {
        let stream = self.stream;
        let sent = stream.sent.get(message.id.as_str());
        if let (Some(sent), Some(failed_back)) = (sent, stream.failed_back)
            && sent.event < failed_back
        {
            return stream.is_after_promotion(message.sequence);
        }
        let (Some(sent), Some(promotion)) = (sent, stream.restores.last()) else {
            return false;
        };
        let backup = stream.restored_backup();
        stream.has_tail
            && sent.event < promotion.start
            && backup.is_some_and(|backup| message.sequence > backup.last_sequence)
    }

    /// Checks that the first cluster takes no messages after a standby was promoted.
    fn check_first_cluster(&self, out: &mut Subject<'_>) {
        let stream = self.stream;
        let newest = stream.newest_in_first_cluster;
        let sent = newest.and_then(|id| stream.sent.get(id));
        if let (Some(promotion), Some(id), Some(sent)) = (self.standby_promotion(), newest, sent)
            && sent.event > promotion
        {
            let text = format!(
                "the first cluster also stores messages that were published after the failover, up to {id}"
            );
            out.fail(FindingKind::Duplicated, &text);
        }
    }
}
