//! When applications published and consumed, for the timeline.

use std::collections::{BTreeMap, BTreeSet};

use lifeboat_check::history::{AppConsumer, AppEvent, Event, PublishOutcome, TimedEvent};

/// The times at which applications finished with a message, each once.
#[derive(Default)]
pub(super) struct AppProgress<'a> {
    /// The acknowledged publishes, by stream.
    pub(super) published: BTreeMap<&'a str, Vec<u64>>,
    pub(super) consumers: BTreeMap<&'a AppConsumer, ConsumerTimes<'a>>,
}

#[derive(Default)]
pub(super) struct ConsumerTimes<'a> {
    pub(super) apps: BTreeSet<&'a str>,
    pub(super) received: Vec<u64>,
    pub(super) acknowledged: Vec<u64>,
}

fn app_events(events: &[TimedEvent]) -> impl Iterator<Item = (u64, &str, &AppEvent)> {
    events.iter().filter_map(|timed| {
        let Event::App { app, what } = &timed.event else {
            return None;
        };
        Some((timed.at_us, app.as_str(), what))
    })
}

impl<'a> AppProgress<'a> {
    pub(super) fn new(events: &'a [TimedEvent]) -> Self {
        let mut progress = Self::default();
        let mut sent = BTreeSet::new();
        for (at_us, _, event) in app_events(events) {
            if let AppEvent::Published(publish) = event
                && let (PublishOutcome::Acknowledged(ack), false) =
                    (&publish.outcome, publish.is_duplicate)
                && let Some(stream) = ack.stream.as_deref()
            {
                progress.published.entry(stream).or_default().push(at_us);
                sent.insert((stream, ack.sequence, publish.sent_at_us));
            }
        }
        // The last message that each consumer delivered at a sequence, and whether it was acknowledged.
        let mut delivered = BTreeMap::new();
        for (at_us, app, event) in app_events(events) {
            if let AppEvent::Delivered(one) = event {
                // A restored stream assigns a sequence again, perhaps to an equal payload.
                let (stream, sequence) = (one.consumer.stream.as_str(), one.sequence);
                let mut earlier = sent.range((stream, sequence, 0)..=(stream, sequence, at_us));
                let message = (earlier.next_back().map(|sent| sent.2), one.payload);
                let times = progress.consumers.entry(&one.consumer).or_default();
                times.apps.insert(app);
                let key = (&one.consumer, sequence);
                if delivered.get(&key).is_none_or(|(last, _)| *last != message) {
                    delivered.insert(key, (message, false));
                    times.received.push(at_us);
                }
            } else if let AppEvent::Acked(ack) = event
                && let Some((_, is_acked)) = delivered.get_mut(&(&ack.consumer, ack.sequence))
                && ack.is_final
                && !std::mem::replace(is_acked, true)
            {
                let times = progress.consumers.entry(&ack.consumer).or_default();
                times.acknowledged.push(at_us);
            }
        }
        progress
    }
}
