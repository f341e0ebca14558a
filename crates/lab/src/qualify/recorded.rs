//! Finds the features that applications have used in a drill, a test or a lab.

use lifeboat_compare::Features;

use lifeboat_check::history::{AppEvent, AppPublish, ConsumerRules, Event, TimedEvent};

pub fn features_in_history(events: &[TimedEvent]) -> Features {
    let mut features = Features::default();
    for event in events {
        if let Event::App { what, .. } = &event.event {
            features.add(&features_of(what));
        }
    }
    features
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other events are plain requests, or none"
)]
fn features_of(event: &AppEvent) -> Features {
    let name = match event {
        AppEvent::Published(publish) | AppEvent::Sent(publish) => {
            return features_of_publish(publish);
        }
        AppEvent::ConsumerFound(_, rules) => return features_of_consumer(rules),
        AppEvent::Acked(ack) if ack.is_progress => "in_progress",
        AppEvent::Acked(ack) if !ack.is_final => "nak",
        AppEvent::Terminated(_) => "term",
        AppEvent::Removed(removal) if removal.is_rollup => "rollups",
        // A purge can also have a single message, which the history does not show.
        AppEvent::Removed(removal) if removal.first == removal.last && removal.filter.is_none() => {
            "delete_message"
        }
        AppEvent::Removed(_) => "purge",
        AppEvent::ConsumerDeleted(_) => "delete_consumer",
        AppEvent::ConsumerReset(_) => "reset_consumer",
        AppEvent::Resuming { .. } => "start_sequence",
        _ => return Features::default(),
    };
    Features::named([name])
}

fn features_of_publish(publish: &AppPublish) -> Features {
    let headers = [
        publish.id.as_ref().map(|_| "Nats-Msg-Id"),
        publish.ttl.as_ref().map(|_| "message_ttl"),
        publish.target.as_ref().map(|_| "schedules"),
        publish.is_counter.then_some("counters"),
    ];
    Features::named(headers.into_iter().flatten())
}

/// A history has the whole configuration only of a durable consumer.
fn features_of_consumer(rules: &ConsumerRules) -> Features {
    if let Some(config) = &rules.config {
        return Features::of_consumer(config);
    }
    let settings = [
        (rules.filters.len() > 1, "filter_subjects"),
        (rules.ack_policy == "all", "ack_all"),
        (rules.ack_policy == "none", "ack_none"),
        (rules.max_deliver.is_some(), "max_deliver"),
        (rules.is_selective, "deliver_last_per_subject"),
        (rules.starts_after > Some(0), "start_sequence"),
    ];
    let used = settings.into_iter().filter(|(is_used, _)| *is_used);
    Features::named(used.map(|(_, name)| name))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn requests_of_applications_are_features() {
        let consumer = json!({ "stream": "S", "name": "worker" });
        let requests = [
            json!({ "acked": { "consumer": consumer, "sequence": 1, "is_final": true } }),
            json!({ "acked": { "consumer": consumer, "sequence": 2, "is_final": false } }),
            json!({ "removed": { "stream": "S", "first": 3, "last": 3, "is_rollup": false } }),
        ];
        let events = requests.map(|request| TimedEvent {
            at_us: 0,
            event: Event::App {
                app: String::from("shop"),
                what: serde_json::from_value(request).unwrap(),
            },
        });
        assert_eq!(
            features_in_history(&events),
            Features::named(["delete_message", "nak"])
        );
    }
}
