//! Tries the chosen messages on the model of the stream, before any is published.

use std::fmt;

use super::publication::{Choice, Publication, Role};
use super::situation::Situation;
use super::summary::RepublishSummary;
use lifeboat_engine::internal::backup::Result;
use lifeboat_engine::internal::undo::refusal;
use lifeboat_model::internal::effects::{
    Amount, Effect, Envelope, Meaning, Present, Reception, Rejection, Removal, Unknown,
};

/// The stream with the messages that would have been published so far.
struct Rehearsal<'a> {
    situation: &'a Situation<'a>,
    present: Present,
    /// Higher sequences are those of the rehearsal.
    last_live: u64,
    next_sequence: u64,
}

/// Why one message is left out.
#[derive(Debug, Clone, Copy)]
enum Omission {
    NoRoom,
    WithoutConsumer,
    Rejected,
}

/// Why nothing is published.
#[derive(Debug)]
enum Obstacle {
    Unknown(Unknown),
    NoAcknowledgements,
    NotRouted(String),
    Transformed,
    Sealed,
    RollsUpStream,
    Evicts,
    Full,
    /// A value or an object can't be left out like one of many events.
    ValueRejected(String),
}

/// Removes the publications that the stream would not store, or that would replace a live message.
///
/// # Errors
/// If the others could remove a live message too, or none can be published.
pub(super) fn check(situation: &Situation<'_>, choice: &mut Choice) -> Result<()> {
    let refuse = |obstacle: Obstacle| refusal(situation.info.name(), obstacle);
    if !situation.model.acknowledges && !choice.publications.is_empty() {
        return Err(refuse(Obstacle::NoAcknowledgements));
    }

    let mut rehearsal = Rehearsal::of(situation);
    let mut chosen = std::mem::take(&mut choice.publications);
    chosen.sort_by_key(|publication| (publication.origin.is_none(), publication.origin));
    for mut publication in chosen {
        match rehearsal.publish(&mut publication).map_err(refuse)? {
            None => choice.publications.push(publication),
            Some(omission) => {
                choice.summary.add_omission(omission);
                choice.summary.discount(&publication);
            }
        }
    }
    choice.summary.published = choice.publications.len() as u64;
    Ok(())
}

impl<'a> Rehearsal<'a> {
    fn of(situation: &'a Situation<'a>) -> Self {
        let mut present = Present::default();
        for entry in &situation.live {
            present.add(
                entry.subject.as_bytes(),
                situation.model.hold(&entry.envelope()),
            );
        }
        let state = situation.info.state;
        present.amount = Amount {
            messages: state.messages,
            bytes: state.bytes,
        };
        let last_read = situation.live.last().map_or(0, |entry| entry.sequence);
        let last_live = state.last_seq.max(last_read);
        Self {
            situation,
            present,
            last_live,
            next_sequence: last_live.saturating_add(1),
        }
    }

    /// Also decides whether the publication is conditional.
    fn publish(&mut self, publication: &mut Publication) -> Result<Option<Omission>, Obstacle> {
        let Situation { model, options, .. } = self.situation;
        publication.is_conditional = self.needs_condition(publication);
        let mut message = publication
            .envelope(publication.is_conditional)
            .at(self.next_sequence);
        if options.is_forced {
            message = message.trusted();
        }
        let reception = Reception {
            max_payload: self.situation.max_payload,
            filters: &self.situation.filters,
        };
        let removal = match model.effect(&self.present, &message, reception) {
            Effect::Stored(removal) => removal,
            Effect::Dropped(_) => return Ok(Some(Omission::WithoutConsumer)),
            Effect::Rejected(rejection) => {
                return judge_rejection(rejection, publication).map(Some);
            }
            Effect::Unknown(unknown) => return Err(Obstacle::Unknown(unknown)),
        };

        let replaces_live = removal
            .replaced()
            .any(|held| held.sequence <= self.last_live);
        if removal.rolls_up_stream {
            return Err(Obstacle::RollsUpStream);
        } else if replaces_live && publication.role == Role::Addition && !options.is_forced {
            return Ok(Some(Omission::NoRoom));
        } else if !removal.excess.is_zero() && !options.is_forced {
            return Err(Obstacle::Evicts);
        }
        self.store(&message, &removal);
        Ok(None)
    }

    /// Increments commute, and servers reject a condition on them.
    fn needs_condition(&self, publication: &Publication) -> bool {
        let Situation { model, options, .. } = self.situation;
        match publication.role {
            _ if model.meaning == Meaning::Counters => false,
            Role::Addition => {
                !options.is_forced
                    && model.can_replace_unseen(&self.present, &publication.envelope(false))
            }
            Role::Value | Role::Object { .. } => true,
            Role::Chunk => false,
        }
    }

    fn store(&mut self, message: &Envelope, removal: &Removal) {
        self.present.remove(&message.subject, removal);
        self.present
            .add(&message.subject, self.situation.model.hold(message));
        self.next_sequence = self.next_sequence.saturating_add(1);
    }
}

fn judge_rejection(rejection: Rejection, publication: &Publication) -> Result<Omission, Obstacle> {
    let subject = || publication.subject.clone();
    match rejection {
        Rejection::NotRouted => Err(Obstacle::NotRouted(subject())),
        Rejection::Transformed => Err(Obstacle::Transformed),
        Rejection::Sealed => Err(Obstacle::Sealed),
        Rejection::StreamFull => Err(Obstacle::Full),
        _ if publication.is_part_of_object() => Err(Obstacle::ValueRejected(subject())),
        Rejection::SubjectFull => Ok(Omission::NoRoom),
        Rejection::TooLarge | Rejection::HeaderNotAllowed => Ok(Omission::Rejected),
    }
}

impl RepublishSummary {
    fn add_omission(&mut self, omission: Omission) {
        match omission {
            Omission::NoRoom => self.no_room += 1,
            Omission::WithoutConsumer => self.without_consumer += 1,
            Omission::Rejected => self.rejected += 1,
        }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reason = match self {
            Self::Unknown(unknown) => {
                return write!(
                    f,
                    "{unknown}, so old messages could push out current ones; if the header is your own, use `republish --force`"
                );
            }
            Self::NotRouted(subject) => &format!(
                "it does not listen on {}; select other messages, or name another stream with --stream",
                subject.escape_debug()
            ),
            Self::ValueRejected(subject) => {
                &format!("it would reject a part of an object, on {subject}")
            }
            Self::NoAcknowledgements => {
                "it has no_ack, so nothing would show whether a message was stored"
            }
            Self::Transformed => "it would transform the subjects a second time",
            Self::Sealed => "it is sealed",
            Self::RollsUpStream => "a selected message is a rollup, which would remove all others",
            Self::Evicts => {
                "its limits would evict other messages for these; select fewer, or raise the limits"
            }
            Self::Full => {
                "its limits have no room for these messages; select fewer, or raise the limits"
            }
        };
        write!(
            f,
            "{reason}; `restore stream --if-exists replace --keep-newer` needs no publish"
        )
    }
}
