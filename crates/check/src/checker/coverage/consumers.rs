//! States what a drill has checked of a consumer.

use super::part::{Coverage, UNKNOWN_CONFIGURATION};
use crate::checker::state::{Consumer, Repeat, StreamCheck};
use crate::history::Lookup;
use lifeboat_model::internal::count;

/// Returns nothing for a consumer that was deleted on purpose, or that an application only looked up.
pub(super) fn of_consumer(
    check: StreamCheck<'_>,
    name: &str,
    consumer: Option<&Consumer<'_>>,
) -> Option<Coverage> {
    let (stream, account) = (check.stream, &check.stream.account);
    let intended = account.intended_consumers().find(|one| one.name == name);
    let mut part = Coverage::new(
        format!("consumer {name} of {}", stream.name),
        Some(stream.name),
    );
    let received = consumer.map_or(0, |own| own.received.len() as u64);
    let is_of_workload = consumer.is_some_and(|own| own.is_of_workload);
    let received = received + if is_of_workload { stream.thinned } else { 0 };
    let is_requested = consumer.is_some_and(|own| !own.requests.is_empty());
    let is_compared = matches!(account.consumers.get(name), Some(Lookup::Exists(_)))
        || (is_requested && consumer.is_some_and(|own| own.found.is_some()));
    let configuration = if is_compared {
        "; its configuration"
    } else {
        ""
    };
    let may_be_lost = consumer.is_some_and(|own| {
        let created = own
            .requests
            .first()
            .filter(|_| own.is_missing && received == 0);
        intended.is_none() && created.is_some_and(|(event, _)| !check.must_keep(*event))
    });
    if account.is_consumer_deleted(name) || stream.is_deleted() || may_be_lost {
        return None;
    } else if received > 0 && (is_of_workload || !check.index.apps.has_gaps) {
        let checks = if check.index.allows_repeats {
            "skips"
        } else {
            "skips and repeats"
        };
        part.checked = format!(
            "{} delivered, checked for {checks}{configuration}",
            count(received, "message")
        );
        part.unchecked
            .extend(consumer.and_then(|own| unclear_repeats(check, own)));
        let jobs = consumer.and_then(|own| check.jobs_without_results(own));
        part.unchecked.extend(jobs.map(|(number, results)| {
            format!(
                "whether {} had to be delivered again, because {results} has lost what the application published while it \
                 processed them",
                count(number, "message")
            )
        }));
    } else if intended.is_some_and(|own| own.is_idle) && is_compared {
        part.checked = format!("its backlog{configuration}");
    } else if intended.is_some() || is_of_workload || is_requested {
        part.checked = configuration.trim_start_matches("; ").to_owned();
        part.unchecked.push(String::from(
            "its position, because it delivered nothing to the workload or an application",
        ));
    } else {
        return None;
    }
    if intended.is_none()
        && !is_of_workload
        && consumer.is_some_and(|own| own.deleted.is_empty())
        && !is_compared
    {
        part.unchecked.push(String::from(match is_requested {
            true if consumer.is_some_and(|own| own.is_missing) => {
                "its configuration, because it no longer exists"
            }
            true => "its configuration, because the drill ended before it was read",
            false => UNKNOWN_CONFIGURATION,
        }));
    }
    Some(part)
}

fn unclear_repeats(check: StreamCheck<'_>, consumer: &Consumer<'_>) -> Option<String> {
    if check.index.allows_repeats || consumer.restores.iter().all(|one| one.saved.is_none()) {
        return None;
    }
    let repeats = check.repeats(consumer).into_iter();
    let unclear =
        repeats.filter(|(_, cause)| matches!(cause, Repeat::Unclear | Repeat::Unconfirmed));
    let unclear = Some(unclear.count() as u64).filter(|number| *number > 0)?;
    Some(format!(
        "{} of messages that it had acknowledged before the backup, because the backup need not have \
         these acknowledgements: an older message was open, or a fault was near",
        count(unclear, "repeat")
    ))
}
