//! Selects the messages of the backup that the merged stream gets, and says why it does not get the others.
//!
//! The model answers two questions. What fits, if the messages of the backup have to make room for all live ones? And what would the
//! stream have today, with its saved settings and without the loss? Only a message that fails the first and passes the second is
//! missing.

use std::collections::HashSet;

use crate::backup::undo::content::Content;
use crate::backup::undo::survivors::{Arrivals, Group};
use crate::backup::undo::values::find_fragments;
use lifeboat_archive::internal::{Archive, Expiry, Result};
use lifeboat_model::internal::Sequences;
use lifeboat_model::internal::effects::{Meaning, StreamModel, Unknown};

/// The rules of a stream.
#[derive(Debug, Clone)]
pub(super) struct Rules {
    pub(super) model: StreamModel,
    pub(super) expiry: Expiry,
}

/// The merged stream before any message has left it.
#[derive(Clone, Copy)]
pub(super) struct Draft<'a> {
    pub(super) archive: &'a Archive,
    pub(super) rules: &'a Rules,
    pub(super) saved_rules: &'a Rules,
    /// See [`Arrivals::subjects`].
    pub(super) subjects: Option<&'a HashSet<u64>>,
    /// The messages that have to stay.
    pub(super) live: &'a Sequences,
    /// Those of the backup that should return.
    pub(super) wanted: &'a Sequences,
    /// Live messages that may leave for a later one of their subject.
    pub(super) replaceable: &'a Sequences,
    pub(super) now_ns: i64,
}

#[derive(Debug, Default)]
pub(super) struct Selection {
    /// All messages of the merged stream.
    pub(super) kept: Sequences,
    pub(super) left_out: LeftOut,
}

/// The numbers of the messages of the backup that do not return.
#[derive(Debug, Default, Clone, Copy)]
pub struct LeftOut {
    /// Newer messages would have evicted them from the full stream.
    pub(super) evicted: u64,
    pub expired: u64,
    /// The saved settings would have kept them.
    pub missing: u64,
}

/// Why a merge would take something from the running stream.
#[derive(Debug)]
pub(super) enum Obstacle {
    Unknown(Unknown),
    /// The stream would be full, and reject its publishers.
    NoRoom {
        messages: u64,
        limits: Vec<String>,
    },
    EvictsLive(u64),
    /// A queue has this many messages that no consumer waits for.
    DropsUnclaimed(u64),
    BeforeFirstSequence,
    /// A source of a bucket would go back, although clients have written values of their own.
    CopiesOverOwnValues,
}

/// What one look at each message shows.
#[derive(Default)]
struct Survey {
    unknown: Option<Unknown>,
    expired: Sequences,
    /// With the saved settings.
    expired_before: Sequences,
}

impl Draft<'_> {
    pub(super) fn select(self) -> Result<Result<Selection, Obstacle>> {
        let survey = self.survey()?;
        // Without both kinds, no header can set a live message against a saved one.
        let is_mixed = !self.live.is_empty() && !self.wanted.is_empty();
        if let Some(unknown) = survey.unknown.clone().filter(|_| is_mixed) {
            return Ok(Err(Obstacle::Unknown(unknown)));
        }

        let model = &self.rules.model;
        let unexpired = self.wanted - &survey.expired;
        let arrivals = self.arrivals(vec![&unexpired, self.live]);
        let replaced = arrivals.replaced(&model.evicting())?;
        let live = self.live - (&replaced.displaced & self.replaceable);
        let returning = replaced.remaining(&unexpired) - &replaced.disarmed;
        let fragments = self.find_fragments(&live, &returning)?;
        let returning = returning - &fragments;

        let eviction = arrivals.eviction(model, &(&live | &returning))?;
        let endangered = (&eviction.messages | &replaced.displaced) & &live;
        if !endangered.is_empty() {
            return Ok(Err(Obstacle::EvictsLive(endangered.len())));
        } else if model.rejects_when_full() && !eviction.messages.is_empty() {
            return Ok(Err(Obstacle::NoRoom {
                messages: eviction.messages.len(),
                limits: model.limits_for(eviction.demand),
            }));
        }
        let mut returning = returning - &eviction.messages;
        if !eviction.messages.is_empty() {
            returning -= self.find_fragments(&live, &returning)?;
        }
        let kept = live | &returning;
        if kept.min().is_some_and(|first| first < model.first_sequence) {
            return Ok(Err(Obstacle::BeforeFirstSequence));
        }

        let absent = self.wanted - returning - fragments - &survey.expired_before;
        let missing = self.find_missing(absent)?;
        let left_out = LeftOut {
            evicted: (eviction.messages - &missing).len(),
            expired: (survey.expired - &missing).len(),
            missing: missing.len(),
        };
        Ok(Ok(Selection { kept, left_out }))
    }

    /// Returns what a stream with these rules has after all messages have arrived in their order.
    pub(super) fn survivors(self, rules: &Rules) -> Result<Sequences> {
        let all = self.live | self.wanted;
        self.arrivals(vec![&all]).survivors(&rules.model)
    }

    /// Returns the messages that later ones of their subjects displace, if all arrive in their order.
    pub(super) fn displaced(self) -> Result<Sequences> {
        let all = self.live | self.wanted;
        Ok(self
            .arrivals(vec![&all])
            .replaced(&self.rules.model.evicting())?
            .displaced)
    }

    /// Returns those of the `earlier` messages that the stream removes again. Its consumers need only the `retained` ones.
    pub(super) fn find_outdated(
        self,
        earlier: &Sequences,
        retained: &Sequences,
    ) -> Result<Sequences> {
        if earlier.is_empty() {
            return Ok(Sequences::new());
        }
        let mut remaining = self.survivors(self.rules)? & retained;
        if self.rules.model.meaning == Meaning::Objects {
            remaining -= find_fragments(self.content(&remaining), earlier)?;
        }
        Ok(earlier - remaining)
    }

    /// A job is missing even if the queue would have evicted it, because its consumer could have been faster.
    fn find_missing(self, absent: Sequences) -> Result<Sequences> {
        if absent.is_empty() || self.saved_rules.model.meaning == Meaning::Jobs {
            return Ok(absent);
        }
        Ok(absent & self.survivors(self.saved_rules)?)
    }

    fn survey(self) -> Result<Survey> {
        let mut survey = Survey::default();
        self.content(&(self.live | self.wanted))
            .for_each(|message| {
                if survey.unknown.is_none() && !message.headers.is_empty() {
                    survey.unknown = message.envelope().check().err();
                }
                if self.rules.expiry.is_expired(message, self.now_ns) {
                    survey.expired.insert(message.sequence);
                }
                if self.saved_rules.expiry.is_expired(message, self.now_ns) {
                    survey.expired_before.insert(message.sequence);
                }
            })?;
        survey.expired &= self.wanted;
        Ok(survey)
    }

    fn find_fragments(self, live: &Sequences, returning: &Sequences) -> Result<Sequences> {
        if self.rules.model.meaning != Meaning::Objects {
            return Ok(Sequences::new());
        }
        find_fragments(self.content(&(live | returning)), returning)
    }

    fn arrivals<'a>(&'a self, groups: Vec<&'a Sequences>) -> Arrivals<'a> {
        let groups = groups.into_iter().map(|messages| Group {
            content: self.content(messages),
            offset: 0,
        });
        Arrivals {
            groups: groups.collect(),
            subjects: self.subjects,
        }
    }

    fn content<'a>(&'a self, messages: &'a Sequences) -> Content<'a> {
        Content {
            archive: self.archive,
            messages,
        }
    }
}
