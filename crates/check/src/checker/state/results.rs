//! Finds the jobs whose results a restore has lost, and that it does not deliver again. Each stream then has a state that it once
//! had, but together they have none.

use std::collections::BTreeSet;

use super::consumers::Consumer;
use super::lives::ExpectedState;
use super::reason::{Fate, Reason};
use super::stream::StreamCheck;
use crate::checker::index::{AckedMessage, EventNumber};

impl<'a> StreamCheck<'a> {
    /// Returns their number, and a stream of the results. A result is what an application published to another stream between a
    /// delivery and its acknowledgement.
    pub(crate) fn jobs_without_results(&self, consumer: &Consumer<'a>) -> Option<(u64, &'a str)> {
        let (stream, lives) = (self.stream, &self.state.lives);
        let restore = stream.restores.last().filter(|one| one.outside.is_some())?;
        let events = stream.app_events.iter();
        let apps: BTreeSet<_> = events
            .filter(|one| one.2 == consumer.name)
            .map(|one| one.1)
            .collect();
        let mut lost: Vec<(EventNumber, EventNumber, &str)> = Vec::new();
        for other in (self.model.streams()).filter(|other| other.stream.name != stream.name) {
            let absent = other.messages_with(Fate::is_loss).filter(|result| {
                result.app().is_some_and(|(app, _)| apps.contains(app))
                    && other.state.lives.is_left_out(result)
            });
            lost.extend(
                absent.map(|result| (result.acked_event, result.sent_event, other.stream.name)),
            );
        }
        lost.sort_unstable();
        let result_of = |job: &AckedMessage<'a>| {
            let delivered = Some(consumer.received.get(&job.key)?.event)
                .filter(|event| *event < restore.start)?;
            let (acked, _) = consumer.acks.get(&job.key)?.last()?;
            let (_, sent, name) = lost[..lost.partition_point(|(own, ..)| own < acked)].last()?;
            (delivered <= *sent).then_some(*name)
        };
        let passed = (stream.acknowledged.iter()).filter(|one| {
            self.state.stored.contains(&one.key) && Some(one.sequence) <= consumer.floor
        });
        let consumed = self.messages_with(|fate| fate == Fate::Removed(Reason::Consumed));
        let consumed = consumed.filter(|job| lives.state(job) == ExpectedState::Stored);
        let mut results = passed.chain(consumed).filter_map(result_of);
        let name = results.next()?;
        Some((results.count() as u64 + 1, name))
    }
}
