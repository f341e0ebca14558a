//! Chooses the increments that give counters their saved totals. A counter takes no other message.

use super::events::{Arrival, Timeline};
use super::publication::{Choice, Publication, Role};
use super::situation::Situation;
use lifeboat_engine::internal::undo::{Carry, CounterLedger};
use lifeboat_model::internal::Sequences;
use lifeboat_model::internal::effects::{Amount, CounterLoss};
use lifeboat_model::internal::finding::topics;

pub(super) fn choose(situation: &Situation<'_>) -> Choice {
    let mut choice = Choice::new(situation);
    let mut ledger = CounterLedger::default();
    for entry in &situation.saved.selected {
        match &entry.counter {
            Some(message) if !situation.is_expired(entry) => {
                ledger.add_saved(entry.subject.as_bytes(), **message)
            }
            Some(_) | None => choice.summary.expired += 1,
        }
    }
    for entry in &situation.live {
        if let Some(message) = &entry.counter {
            ledger.add_live(entry.subject.as_bytes(), **message);
        }
    }

    let (is_new, expected) = (has_begun_again(situation), find_expected(situation));
    let repairs = ledger.repairs(|saved| {
        if is_new {
            CounterLoss::NewStream
        } else if expected.contains(saved.sequence) {
            CounterLoss::Removed
        } else {
            CounterLoss::Unproven
        }
    });
    choice.publications = repairs.carries.iter().map(increment_of).collect();
    choice.summary.present = repairs.whole;
    choice
        .summary
        .findings
        .add_all(topics::REPAIR_NOTE, repairs.describe_carries());
    choice
        .summary
        .findings
        .add_all(topics::UNKNOWN_VALUE, repairs.describe_unknown());
    choice
}

fn has_begun_again(situation: &Situation<'_>) -> bool {
    let saved_ns = situation.saved.selected.last().map(|entry| entry.time_ns);
    let first = situation.live.first();
    situation.is_renewed
        && first.is_some_and(|first| {
            first.sequence <= situation.saved_end && Some(first.time_ns) > saved_ns
        })
}

/// Returns the saved messages that no limit can have removed.
fn find_expected(situation: &Situation<'_>) -> Sequences {
    let (saved, state) = (&situation.saved.selected, situation.info.state);
    let mut amount = Amount {
        messages: state.messages,
        bytes: state.bytes,
    };
    for entry in saved {
        amount.add_message(situation.model.hold(&entry.envelope()).bytes);
    }
    let models = [&situation.model, &situation.saved_model];
    if !models.iter().all(|model| model.excess(amount).is_zero()) {
        return Sequences::new();
    }

    let timeline = Timeline::of(saved.iter(), &situation.live);
    let [now, before] = models.map(|model| timeline.survivors(model, Arrival::InOrder));
    now & before
}

fn increment_of(carry: &Carry) -> Publication {
    Publication {
        origin: None,
        subject: String::from_utf8_lossy(&carry.subject).into_owned(),
        headers: carry.headers(),
        payload_bytes: 0,
        role: Role::Value,
        is_conditional: false,
        counted_as: None,
    }
}
