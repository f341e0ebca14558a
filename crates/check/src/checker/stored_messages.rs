//! Checks the streams to which clients publish: each message is stored unchanged at its acknowledged sequence.

use std::collections::BTreeMap;

use super::finding::{CheckReport, FindingKind};
use super::index::{AckedMessage, EventNumber};
use super::stream_check::{StreamCheck, change_of};
use crate::history::STANDBY;
use lifeboat_archive::model::{Fingerprint, count};

impl StreamCheck<'_> {
    /// Counts the outcomes of publishes. With too few acknowledgements, the drill shows nothing.
    pub(super) fn count_publishes(&self, report: &mut CheckReport) {
        let (stream, needed) = (self.stream, self.rules.min_acknowledged);
        let acknowledged = stream.acknowledged.len() as u64;
        report.metrics.acknowledged += acknowledged;
        report.metrics.rejected += stream.rejected.len() as u64;
        report.metrics.unknown += stream.unknown.len() as u64;
        let acknowledged = acknowledged + self.index.apps.acknowledged(stream.name);
        if acknowledged < needed && !self.index.checks_only_backups() {
            report.not_checked(format!(
                "stream {}: only {} acknowledged; the drill needs at least {needed}",
                stream.name,
                count(acknowledged, "message")
            ));
        }
    }

    pub(super) fn check_published(&self, report: &mut CheckReport) {
        let stream = self.stream;
        let change_on_delivery = |message: &Fingerprint| match stream.sent.get(message.id.as_str())
        {
            Some(sent) => change_of(sent, message, self.keeps_headers(message)).map(str::to_owned),
            None => Some(String::from("never published")),
        };
        self.check_deliveries(change_on_delivery, report);
        if !stream.is_unread() {
            self.check_message_loss(report);
        }
        let acknowledged = stream.acknowledged.iter();
        let acknowledged: BTreeMap<_, _> =
            acknowledged.map(|message| (message.id, *message)).collect();
        let mut delivered_times = BTreeMap::new();
        for message in stream.deliveries.iter().map(|delivery| delivery.message) {
            let key = (message.id.as_str(), message.sequence);
            delivered_times.entry(key).or_insert(message.time_ns);
        }
        let violations_of = |message: &Fingerprint| {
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
                    && !(is_from_tail && own.ack.stream.is_none()) =>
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
        self.check_content(violations_of, report);
        self.check_first_cluster(report);
    }

    /// Returns which stream acknowledged a message, if it is another one than that whose replicas were read: the promoted
    /// mirror, or the stream of the first cluster, which returned after the failover.
    fn other_stream(&self, message: &AckedMessage<'_>) -> Option<String> {
        if let Some(stream) = &message.ack.stream {
            let failed_back = self.stream.failed_back;
            let is_returned = failed_back.is_some_and(|event| message.acked_event < event);
            return (!is_returned).then(|| stream.clone());
        }
        let promotion = self.standby_promotion()?;
        let first = self.stream.acknowledged.first()?;
        let domain = message.ack.domain.as_ref()?;
        let is_first = first.acked_event < promotion && first.ack.domain.as_ref() == Some(domain);
        (is_first && message.sent_event > promotion).then(|| format!("the domain {domain}"))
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
            return stream.may_be_copied(message.sequence);
        }
        let (Some(sent), Some(promotion)) = (sent, stream.restores.last()) else {
            return false;
        };
        let backup = stream.backup_of(promotion);
        stream.has_tail
            && sent.event < promotion.start
            && backup.is_some_and(|backup| message.sequence > backup.last_sequence)
    }

    /// Checks that the first cluster takes no messages after a standby was promoted.
    fn check_first_cluster(&self, report: &mut CheckReport) {
        let stream = self.stream;
        let newest = stream.newest_in_first_cluster;
        let sent = newest.and_then(|id| stream.sent.get(id));
        if let (Some(promotion), Some(id), Some(sent)) = (self.standby_promotion(), newest, sent)
            && sent.event > promotion
        {
            let text = format!(
                "stream {}: the first cluster also stores messages that were published after the failover, up to {id}",
                stream.name
            );
            report.fail(FindingKind::Duplicated, text);
        }
    }
}
