//! Words the verdicts of the model as findings, and says how large and how certain each loss is.

use super::Pair;
use crate::continuity::Verdict;
use crate::losses::absence::{Absence, AbsenceKind};
use crate::losses::confirmation::Extent;
use crate::losses::dismissal::acceptance_of;
use lifeboat_model::internal::accident::{Damage, Figure};
use lifeboat_model::internal::continuity::{
    Certainty, Doubt, Evidence, Ledger, Parting, Relation, Sighting, Unread, is_recreated,
};
use lifeboat_model::internal::{count, count_or_more};

const RECREATED: &str = "it was created again or restored since its backup";

fn figure(ledger: &Ledger, messages: u64, noun: &str) -> String {
    count_or_more(messages, noun, ledger.is_exact(messages))
}

impl Pair<'_> {
    pub(super) fn messages_gone(self, what: &str, extent: Extent) -> Absence {
        Absence {
            extent,
            ..self.absence(AbsenceKind::MessagesGone, what)
        }
    }

    pub(super) fn describe_loss(self, verdict: &Verdict, stream: &Sighting) -> Option<Absence> {
        let absence = self.word_loss(verdict, stream)?;
        let (saved, ledger) = (self.baseline.sighting(), &verdict.ledger);
        let removed = match ledger.lost + ledger.count(Doubt::EditOrPurge) {
            0 => ledger.count(Doubt::ResetConsumer) + ledger.count(Doubt::ReplacedInterest),
            messages => messages,
        };
        let is_parted = matches!(verdict.relation, Relation::Parted(_));
        let (damage, figure) = match ledger.unread() {
            _ if is_parted || (removed == 0 && ledger.count(Doubt::RecreatedQueue) > 0) => {
                (Damage::of_parting(&saved, stream), self.saved_figure())
            }
            Some(unread) if removed == 0 => {
                let consumer = unread.consumer.clone();
                (
                    Damage::Unread { consumer },
                    Figure::AtLeast(unread.messages),
                )
            }
            // The deliveries also account for the jobs that no backup has.
            Some(unread) if stream.rules.is_queue() && unread.messages > removed => (
                Damage::of_removal(&saved, stream, ledger),
                Figure::AtLeast(unread.messages),
            ),
            Some(_) | None => (
                Damage::of_removal(&saved, stream, ledger),
                Figure::new(removed, ledger.is_exact(removed)),
            ),
        };
        Some(self.with_accident(absence, damage, Some(figure)))
    }

    fn word_loss(self, verdict: &Verdict, stream: &Sighting) -> Option<Absence> {
        let removals = self
            .describe_removals(&verdict.ledger)
            .filter(|_| !self.content.allows_deletions);
        let Relation::Parted(parting) = verdict.relation else {
            return removals;
        };
        let counted = removals.clone().filter(|_| {
            matches!(
                verdict.ledger.evidence,
                Evidence::Counts | Evidence::Deliveries
            )
        });
        counted
            .or_else(|| self.describe_parting(parting, stream))
            .or(removals)
    }

    fn describe_parting(self, parting: Parting, stream: &Sighting) -> Option<Absence> {
        let what = match parting {
            Parting::Shorter | Parting::OtherMessages => {
                let what = if self.is_newest() {
                    "the stream has lost its history: it was wiped, created again or restored"
                } else {
                    "before its newest backup, it was rolled back or restored"
                };
                // Even a backup without messages has a last sequence, on which copies and consumers rely.
                let is_most = self.backup.messages > 0 || stream.counts.last_sequence == 0;
                return Some(self.messages_gone(what, Extent::of_messages(is_most)));
            }
            Parting::Returned(messages) => format!(
                "it lacks the last message of its backup, and has {} again that it had removed before, as after a rollback",
                count(messages, "message")
            ),
            Parting::Recreated if !self.is_newest() && !self.precedes_recorded_creation(stream) => {
                return None;
            }
            Parting::Recreated => format!(
                "{RECREATED}, and has none of its messages, which is harmless if you have restored it{}",
                if stream.rules.is_queue() {
                    " and its jobs were done"
                } else {
                    ""
                }
            ),
        };
        let absence = self.messages_gone(&what, Extent::Part);
        Some(if parting == Parting::Recreated {
            absence.doubted()
        } else {
            absence
        })
    }

    /// Whether the stream is still the one whose creation a repository has recorded after this point. Between two directories, a
    /// restore and a day of work look the same.
    fn precedes_recorded_creation(self, stream: &Sighting) -> bool {
        let newest = self.content.baseline.sighting();
        let has_none_of_its_messages = newest
            .marks
            .iter()
            .all(|mark| mark.sequence > self.backup.last_sequence);
        self.baseline.is_point() && has_none_of_its_messages && !is_recreated(&newest, stream)
    }

    fn describe_removals(self, ledger: &Ledger) -> Option<Absence> {
        if ledger.lost == 0 {
            return self.describe_suspicion(ledger);
        }
        let lost = figure(ledger, ledger.lost, "message");
        let is_most = ledger.lost >= self.backup.messages.div_ceil(2);
        let unreplaced = "which no newer one has replaced, as after a rollback or a purge";
        let (what, is_most) = match &ledger.evidence {
            Evidence::Counts | Evidence::Deliveries if self.is_newest() => (
                format!("it has lost {lost} that its limits do not remove"),
                is_most,
            ),
            Evidence::Counts | Evidence::Deliveries => (
                format!("before its newest backup, it lost {lost} that its limits do not remove"),
                is_most,
            ),
            Evidence::Keys { example } if ledger.lost == 1 => {
                (format!("it lacks message {example}, {unreplaced}"), false)
            }
            Evidence::Keys { example } => (
                format!("it lacks {lost}, such as message {example}, {unreplaced}"),
                is_most,
            ),
            Evidence::Copy(copy) => (
                format!("it has lost {lost} that its copy {copy} does not have"),
                false,
            ),
        };
        let extent = Extent::of_messages(is_most);
        Some(if ledger.evidence == Evidence::Deliveries {
            self.gone_unless_reset(&what, extent)
        } else {
            self.messages_gone(&what, extent)
        })
    }

    /// Advises no restore, which would make the workers repeat any finished jobs.
    fn gone_unless_reset(self, loss: &str, extent: Extent) -> Absence {
        let what = format!("{loss}, unless its consumer has finished them and was then reset");
        let detail = format!(
            "{what}; compare the work that was done with its backup of {} at {}, and {}",
            self.backup.taken_at_second(),
            self.backup.path.display(),
            acceptance_of(&self.reader.label(self.name))
        );
        Absence {
            detail,
            may_be_finished: true,
            ..self.messages_gone(&what, extent).doubted()
        }
    }

    /// These doubts are findings, because a deletion, a reset, an edit or a purge has certainly happened.
    fn describe_suspicion(self, ledger: &Ledger) -> Option<Absence> {
        if let jobs @ 1.. = ledger.count(Doubt::ResetConsumer) {
            let loss = format!("it has lost {}", figure(ledger, jobs, "message"));
            return Some(self.gone_unless_reset(&loss, Extent::Part));
        }
        let gone = |what: String| self.messages_gone(&what, Extent::Part);
        let absence = if let messages @ 1.. = ledger.count(Doubt::EditOrPurge) {
            gone(format!(
                "it lacks {} that a purge or an edit of its limits has removed (a repair needs limits that have room for them)",
                figure(ledger, messages, "message")
            ))
        } else if let jobs @ 1.. = ledger.count(Doubt::ReplacedInterest) {
            gone(format!(
                "it has lost {}, unless a consumer that was deleted since has received them",
                figure(ledger, jobs, "message")
            ))
            .doubted()
        } else if let jobs @ 1.. = ledger.count(Doubt::RecreatedQueue)
            && self.is_newest()
        {
            gone(format!(
                "{RECREATED}, and has lost {} that none of its consumers has received",
                figure(ledger, jobs, "message")
            ))
            .doubted()
        } else {
            self.describe_unread(ledger.unread()?)
        };
        Some(absence)
    }

    fn describe_unread(self, unread: &Unread) -> Absence {
        let what = format!(
            "it has dropped {} that its consumer {} has not received",
            count_or_more(unread.messages, "message", false),
            unread.consumer
        );
        match unread.certainty {
            Certainty::Certain => {
                self.messages_gone(&format!("{what}, at a limit or in a purge"), Extent::Part)
            }
            Certainty::UnlessReset | Certainty::Slight => {
                self.gone_unless_reset(&what, Extent::Part)
            }
        }
    }

    pub(super) fn describe_gaps(self, gaps: u64) -> Absence {
        let what = format!(
            "it lacks {} between its first and its last one, which its limits do not remove",
            count_or_more(gaps, "message", false)
        );
        let absence = self.messages_gone(&what, Extent::Part);
        self.with_accident(absence, Damage::MessagesGone, Some(Figure::AtLeast(gaps)))
    }
}
