//! The metrics of an application.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::resumption::AppCheck;
use crate::checker::state::{Model, Reason};
use crate::history::{AppEvent, PublishOutcome};

/// The most ranges of lost messages that are listed.
const MAX_RANGES: usize = 1000;

/// What an application did in a drill.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[non_exhaustive]
pub struct AppMetrics {
    /// Name of the application.
    pub name: String,
    /// Its messages that a stream acknowledged.
    pub acknowledged: u64,
    /// Its messages that a stream rejected, or that reached none.
    pub rejected: u64,
    /// Its messages without a response.
    pub unknown: u64,
    /// Its acknowledged messages that no replica stores.
    pub lost: u64,
    /// Whether all its traffic was recorded, and all its streams were read. Otherwise more messages can be lost.
    pub is_complete: bool,
    /// The lost messages, as at most 1000 ranges.
    pub lost_ranges: Vec<LostRange>,
    /// Messages that consumers delivered to it.
    pub delivered: u64,
    /// Deliveries that it acknowledged or terminated.
    pub acked: u64,
    /// Connections that servers accepted.
    pub connections: u64,
    /// Whether it connected again after it had lost its last connection. Not set if it never lost it.
    pub reconnected: Option<bool>,
    /// The longest time that it ran without a connection, after its first one.
    pub disconnected_seconds: Option<f64>,
    /// Time from the last fault, restore, failover or restart until a new message was acknowledged.
    pub published_again_seconds: Option<f64>,
    /// Time from the last fault, restore, failover or restart until it received a message.
    pub consumed_again_seconds: Option<f64>,
    /// The longest time without an acknowledged message, after the first one.
    pub write_outage_seconds: Option<f64>,
    /// The longest time without a delivery, after the first one.
    pub delivery_outage_seconds: Option<f64>,
    /// Whether a fault, restore, failover or restart occurred.
    pub was_disrupted: bool,
}

/// Lost messages of an application between which none of its messages to that stream survived.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct LostRange {
    /// Name of the stream.
    pub stream: String,
    /// Number of messages.
    pub messages: u64,
    /// The lowest acknowledged sequence.
    pub first_sequence: u64,
    /// The highest acknowledged sequence.
    pub last_sequence: u64,
    /// Subject of the first message.
    pub first_subject: String,
    /// Whether the scenario expects or allows the loss.
    pub is_allowed: bool,
}

fn seconds(microseconds: u64) -> f64 {
    Duration::from_micros(microseconds).as_secs_f64()
}

impl AppMetrics {
    pub(crate) fn of(app: &AppCheck<'_>, model: &Model<'_>) -> Self {
        let mut lost_ranges = lost_ranges(app.name, model);
        let lost = lost_ranges.iter().map(|range| range.messages).sum();
        lost_ranges.truncate(MAX_RANGES);
        let mut streams = app
            .activity
            .streams
            .iter()
            .filter_map(|name| model.stream(name));
        let mut metrics = Self {
            name: app.name.to_owned(),
            lost,
            is_complete: !streams.any(|one| one.stream.is_unread()),
            lost_ranges,
            was_disrupted: app.disrupted_us.is_some(),
            ..Self::default()
        };
        for publish in app.publishes() {
            match publish.outcome {
                PublishOutcome::Acknowledged(_) => metrics.acknowledged += 1,
                PublishOutcome::Rejected { .. } => metrics.rejected += 1,
                PublishOutcome::Unknown { .. } => metrics.unknown += 1,
            }
        }
        let (mut acks, mut deliveries) = (Vec::new(), Vec::new());
        for (at_us, event) in app.events {
            if let AppEvent::Published(publish) = event
                && matches!(publish.outcome, PublishOutcome::Acknowledged(_))
            {
                acks.push((publish.sent_at_us, *at_us));
            } else if matches!(event, AppEvent::Delivered(_)) {
                deliveries.push((*at_us, *at_us));
            }
            metrics.acked += u64::from(matches!(event, AppEvent::Acked(ack) if ack.is_final));
            metrics.is_complete &= !matches!(event, AppEvent::Unrecorded { .. });
        }
        metrics.delivered = deliveries.len() as u64;
        (
            metrics.published_again_seconds,
            metrics.write_outage_seconds,
        ) = resumption(app, &acks);
        (
            metrics.consumed_again_seconds,
            metrics.delivery_outage_seconds,
        ) = resumption(app, &deliveries);
        metrics.add_connections(app);
        metrics
    }

    fn add_connections(&mut self, app: &AppCheck<'_>) {
        let (mut open, mut is_running, mut lost_at_us, mut longest) = (0_u64, false, None, None);
        for (at_us, event) in app.events {
            let is_connected = matches!(event, AppEvent::Connected { .. });
            let has_ended = matches!(event, AppEvent::Stopped | AppEvent::Exited { .. });
            if let Some(since_us) = lost_at_us.take_if(|_| is_connected || has_ended) {
                longest = longest.max(Some(at_us.saturating_sub(since_us)));
                // An exit closes connections a moment before it is noticed.
                if !matches!(event, AppEvent::Exited { .. }) {
                    self.reconnected = Some(is_connected);
                }
            } else if is_connected && self.reconnected.is_some() {
                // A step has stopped it without a connection, and started it again.
                self.reconnected = Some(true);
            }
            is_running = matches!(event, AppEvent::Started(_)) || (is_running && !has_ended);
            if is_connected {
                self.connections += 1;
                open += 1;
            } else if **event == AppEvent::Disconnected {
                open = open.saturating_sub(1);
                lost_at_us = (open == 0 && is_running).then_some(*at_us);
            }
        }
        self.disconnected_seconds = longest.map(seconds);
    }
}

/// Returns how long after the last disruption an operation succeeded, and the longest time without one. Each operation has
/// its start and its end.
fn resumption(app: &AppCheck<'_>, operations: &[(u64, u64)]) -> (Option<f64>, Option<f64>) {
    let again = app.disrupted_us.and_then(|disrupted_us| {
        let mut operations = operations.iter();
        let (_, end_us) = operations.find(|(start_us, _)| *start_us > disrupted_us)?;
        Some(end_us.saturating_sub(disrupted_us))
    });
    let ends = || operations.iter().map(|(_, end_us)| *end_us);
    let gaps = ends().zip(ends().skip(1).chain([app.end_us]));
    let longest = gaps.map(|(from, to)| to.saturating_sub(from)).max();
    (again.map(seconds), longest.map(seconds))
}

fn lost_ranges(app: &str, model: &Model<'_>) -> Vec<LostRange> {
    let mut ranges: Vec<LostRange> = Vec::new();
    for check in model.streams() {
        // Why the previous message of the application is lost.
        let mut previous = None;
        for (message, fate) in check.fates() {
            let reason = fate.reason().filter(|_| fate.is_loss());
            if message.app().is_none_or(|(own, _)| own != app) {
                continue;
            }
            let continues = std::mem::replace(&mut previous, reason) == reason;
            match (reason, ranges.last_mut().filter(|_| continues)) {
                (None, _) => {}
                (Some(_), Some(range)) => {
                    range.messages += 1;
                    range.first_sequence = range.first_sequence.min(message.sequence);
                    range.last_sequence = range.last_sequence.max(message.sequence);
                }
                (Some(reason), None) => ranges.push(LostRange {
                    stream: check.stream.name.to_owned(),
                    messages: 1,
                    first_sequence: message.sequence,
                    last_sequence: message.sequence,
                    first_subject: message.subject.to_owned(),
                    is_allowed: reason == Reason::ExpectedLoss,
                }),
            }
        }
    }
    ranges
}
