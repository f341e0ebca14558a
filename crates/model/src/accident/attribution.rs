//! Finds the requests that have caused an accident. A request only adds facts: without one, the accident stays as it is.

use super::damage::Damage;
use super::request::{Operation, Request};
use super::{Accident, Figure};
use crate::removal::StreamKind;

/// Replaces an accident by the `requests` of its stream and its period that explain it.
pub fn attribute(accident: Accident, requests: &[Request]) -> Vec<Accident> {
    let cause = match accident.damage.lost_consumer() {
        Some(name) => find_last(
            requests,
            |operation| matches!(operation, Operation::DeleteConsumer { consumer } if consumer == name),
        ),
        None if accident.damage.ends_history() => {
            find_last(requests, |operation| *operation == Operation::DeleteStream)
        }
        None => return attribute_removal(accident, requests),
    };
    let Some(cause) = cause else {
        return vec![accident];
    };
    let damage = if accident.damage.ends_history() {
        cause.damage
    } else {
        accident.damage
    };
    vec![Accident {
        damage,
        figure: accident.figure,
        ..cause
    }]
}

fn find_last(requests: &[Request], is_cause: impl Fn(&Operation) -> bool) -> Option<Accident> {
    requests
        .iter()
        .rfind(|request| is_cause(&request.operation))?
        .to_accident()
}

fn attribute_removal(accident: Accident, requests: &[Request]) -> Vec<Accident> {
    let lost = accident.figure.map_or(0, Figure::messages);
    // Clients of buckets purge single keys and objects all the time.
    let least = match StreamKind::of(&accident.stream) {
        StreamKind::Plain => 1,
        StreamKind::KeyValue | StreamKind::ObjectStore | StreamKind::Mqtt => lost.max(1),
    };
    let removals = requests
        .iter()
        .filter(|request| request.removed_messages() >= least);
    let explained = removals
        .clone()
        .map(Request::removed_messages)
        .fold(0, u64::saturating_add);
    let mut accidents: Vec<_> = removals.filter_map(Request::to_accident).collect();
    if explained >= lost && explained > 0 {
        return accidents;
    }

    let figure = match explained {
        0 => accident.figure,
        _ => Some(Figure::AtLeast(lost - explained)),
    };
    let edit = find_last(requests, |operation| {
        matches!(operation, Operation::Update { lowered: Some(_) })
    });
    let cause = edit.or_else(|| find_dropped_backlog(&accident, requests));
    accidents.push(Accident {
        figure,
        ..cause.unwrap_or(accident)
    });
    accidents
}

/// Jobs are doubtful if a consumer that was deleted since can have finished them.
fn find_dropped_backlog(accident: &Accident, requests: &[Request]) -> Option<Accident> {
    let deletion = find_last(requests, |operation| {
        matches!(operation, Operation::DeleteConsumer { .. })
    })?;
    let consumer = deletion.damage.consumer()?.to_owned();
    (accident.is_doubtful && accident.damage == Damage::MessagesGone).then_some(Accident {
        damage: Damage::BacklogDropped { consumer },
        is_doubtful: true,
        ..deletion
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::accident::{Client, LoweredLimit, Period, tell};

    const SECOND: i64 = 1_000_000_000;

    fn request(stream: &str, second: i64, operation: Operation) -> Request {
        Request {
            stream: stream.to_owned(),
            time_ns: second * SECOND,
            operation,
            client: Client {
                user: Some(String::from("deploy")),
                ..Client::default()
            },
        }
    }

    fn story(stream: &str, lost: u64, operations: Vec<Operation>) -> Vec<String> {
        let accident = Accident {
            figure: Some(Figure::AtLeast(lost)),
            ..Accident::new(stream, Damage::MessagesGone, Period::Between(0, 9 * SECOND))
        };
        let requests: Vec<_> = (1..)
            .zip(operations)
            .map(|(second, operation)| request(stream, second, operation))
            .collect();
        tell(&attribute(accident, &requests))
    }

    #[test]
    fn purge_gives_a_loss_its_time_its_user_and_its_figure() {
        assert_eq!(
            story("ORDERS", 72, vec![Operation::Purge { messages: 79 }]),
            [
                "ORDERS was purged at 1970-01-01T00:00:01Z by the user deploy. That removed 79 messages."
            ]
        );
    }

    #[test]
    fn request_is_blamed_only_for_what_it_has_removed() {
        let lines = story("ORDERS", 72, vec![Operation::Purge { messages: 2 }]);
        assert!(
            lines[0].starts_with("ORDERS lost at least 70 messages between"),
            "{lines:?}"
        );
        assert!(
            lines[1].ends_with("by the user deploy. That removed 2 messages."),
            "{lines:?}"
        );
    }

    #[test]
    fn routine_purges_of_a_bucket_are_not_blamed() {
        let lines = story("OBJ_files", 5, vec![Operation::Purge { messages: 3 }; 2]);
        assert!(!lines.concat().contains("deploy"), "{lines:?}");
    }

    #[test]
    fn only_an_update_that_lowers_a_limit_is_blamed() {
        let lowered = Some(LoweredLimit::MaxMsgs { from: None, to: 10 });
        let updates = vec![
            Operation::Update { lowered },
            Operation::Update { lowered: None },
        ];
        assert_eq!(
            story("ORDERS", 90, updates),
            [
                "ORDERS had its limit max_msgs lowered from unlimited to 10 at 1970-01-01T00:00:01Z by the user deploy. That removed at least 90 messages."
            ]
        );
    }
}
