//! Adds what the open incidents of a repository know to the comparison of a stream.
//!
//! An incident stands until the stream shows that it was restored. Later work hides a purge from the counts, but does not undo it.

use super::Pair;
use crate::continuity::{Verdict, is_same_consumer};
use crate::losses::absence::Absence;
use crate::losses::recorded::{RecordedLoss, RecordedMessages};
use lifeboat_model::internal::accident::{Accident, tell};
use lifeboat_model::internal::continuity::{Deliveries, Relation};

/// Whether the messages of an incident are still lost.
pub(super) enum Standing {
    Restored,
    /// Before nats-server 2.15, a restore leaves no trace in a queue whose jobs are done.
    Unknown,
    Open,
}

/// What a stream shows of a restore, apart from its messages.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RestoreTrace {
    NewCreationTime,
    None,
    /// Only the deliveries of its consumers can show a restore. They have this surplus since the newest point, if that is known.
    OnlyDeliveries(Option<u64>),
}

/// `verdict` relates the stream to the point before the incident.
pub(super) fn judge_incident(
    recorded: RecordedMessages,
    verdict: &Verdict,
    trace: RestoreTrace,
) -> Standing {
    let has_messages_again = match recorded.gone {
        Some(gone) => verdict.ledger.gone() < gone,
        None => verdict.relation == Relation::Continues,
    };
    // A restore makes the consumer deliver the saved jobs, but not the others.
    let restorable = recorded.gone.unwrap_or(0).min(recorded.lost);
    let lacks_deliveries = matches!(
        &verdict.ledger.deliveries,
        Deliveries::Lacking(unread) if unread.messages + restorable / 2 >= recorded.lost.max(1)
    );
    match trace {
        _ if has_messages_again => Standing::Restored,
        RestoreTrace::NewCreationTime => Standing::Restored,
        // The newest point has left the incident open, so only a later restore counts.
        RestoreTrace::OnlyDeliveries(surplus)
            if !lacks_deliveries && surplus.is_none_or(|surplus| surplus > restorable / 2) =>
        {
            Standing::Unknown
        }
        RestoreTrace::OnlyDeliveries(_) | RestoreTrace::None => Standing::Open,
    }
}

impl<'a> Pair<'a> {
    /// Returns the incident that follows this point.
    pub(super) fn recorded_loss(self) -> Option<&'a RecordedLoss> {
        self.content.recorded_losses.get(&self.backup.taken_at)
    }

    /// The point before an incident is evidence only of what is still open.
    pub(super) fn owes_consumer(self, name: &str) -> bool {
        self.recorded_loss()
            .is_none_or(|loss| loss.covers_consumer(name))
    }

    pub(super) fn owes_messages(self) -> bool {
        self.recorded_loss()
            .is_none_or(|loss| loss.messages.is_some())
    }

    pub(super) fn describe_incident(
        self,
        recorded: &RecordedLoss,
        messages: RecordedMessages,
    ) -> Absence {
        let accidents: Vec<_> = recorded.of_messages().cloned().collect();
        let story = tell(&accidents).join(" ");
        let what = format!("it has an open incident: {}", story.trim_end_matches('.'));
        let absence = self.messages_gone(&what, messages.extent);
        if accidents.iter().all(|accident| accident.is_doubtful) {
            absence.doubted()
        } else {
            absence
        }
    }

    /// The backup saw an accident sooner than this comparison, and can have heard its request.
    pub(super) fn add_recorded_accidents(self, absence: &mut Absence) {
        let incidents = &self.content.recorded_losses;
        let shown_by = absence.backup().map(|backup| backup.taken_at);
        absence.is_recorded = shown_by.is_some_and(|time| incidents.contains_key(&time));
        let of_points = incidents.values().flat_map(|incident| &incident.accidents);
        let mut recorded = self.content.older_accidents.iter().chain(of_points);
        if let Some(name) = &absence.consumer {
            let last = recorded.rfind(|accident| {
                let consumer = accident.damage.lost_consumer();
                consumer.is_some_and(|consumer| is_same_consumer(consumer, name))
            });
            if let Some((recorded, found)) = last.zip(absence.accidents.first_mut()) {
                merge_consumer_accident(found, recorded);
            }
            return;
        }
        let recorded = recorded.filter(|accident| accident.damage.lost_consumer().is_none());
        let recorded: Vec<_> = recorded.cloned().collect();
        if !recorded.is_empty() && shown_by <= incidents.keys().next_back().copied() {
            absence.accidents.clear();
        }
        absence.accidents.extend(recorded);
    }
}

/// The stream shows whether the consumer was created again since. An encrypted point lacks its name.
fn merge_consumer_accident(found: &mut Accident, recorded: &Accident) {
    found.period = recorded.period;
    found.cause.clone_from(&recorded.cause);
    if let Some(name) = recorded
        .damage
        .consumer()
        .filter(|name| !name.starts_with('*'))
    {
        found.damage.rename_consumer(|_| name.to_owned());
    }
}
