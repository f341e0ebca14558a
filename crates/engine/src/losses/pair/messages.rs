//! Compares the messages of a stream with each of its backups. An earlier backup shows a loss that later ones have saved.

use super::incidents::{RestoreTrace, Standing, judge_incident};
use super::{Comparison, MAX_EARLIER_READS, Pair};
use crate::continuity::{Inquiry, Verdict};
use crate::losses::absence::Absence;
use crate::losses::confirmation::Extent;
use crate::losses::omission::{Omission, Remedy};
use crate::losses::reader::Reader;
use crate::losses::remainder::Remainder;
use crate::losses::running_stream::RunningStream;
use lifeboat_client::internal::StreamInfo;
use lifeboat_model::internal::accident::Damage;
use lifeboat_model::internal::continuity::{
    Deliveries, Doubt, EarlierLimits, Ledger, Parting, Probe, Relation, Sighting, count_new_gaps,
    count_surplus_deliveries, find_other_history, has_expired, is_recreated,
};
use lifeboat_model::internal::count;

/// What the model says about one backup.
struct Outcome<'a> {
    pair: Pair<'a>,
    verdict: Verdict,
    new_gaps: u64,
    is_recreated: bool,
}

impl Outcome<'_> {
    fn has_other_history(&self) -> bool {
        matches!(
            self.verdict.relation,
            Relation::Parted(Parting::Shorter | Parting::OtherMessages)
        )
    }

    fn lost_messages(&self) -> u64 {
        let ledger = &self.verdict.ledger;
        let unread = ledger.unread().map_or(0, |unread| unread.messages);
        (ledger.lost + ledger.count(Doubt::EditOrPurge))
            .max(self.new_gaps)
            .max(unread)
    }

    fn forget_confirmed_loss(&mut self) {
        let mut confirmations = self.pair.content.confirmations.iter();
        if confirmations.any(|confirmation| {
            self.pair.backup.taken_at <= confirmation.until
                && confirmation.remainder.is_none()
                && confirmation.messages >= Some(self.lost_messages())
        }) {
            self.verdict.ledger.lost = 0;
            self.verdict.ledger.undecided.remove(&Doubt::EditOrPurge);
            self.verdict.ledger.deliveries = Deliveries::Unknown;
            self.new_gaps = 0;
        }
    }

    /// Returns what would decide a routine doubt. Nothing is left to decide if the consumers have received every job.
    fn remedy_for(&self, omission: Omission) -> Option<Remedy> {
        let is_delivered = self.verdict.ledger.deliveries == Deliveries::Complete;
        let is_of_jobs = matches!(
            omission,
            Omission::Undecided(Doubt::Jobs | Doubt::NoCommonMessage)
        );
        omission
            .remedy(self.pair.baseline.is_point())
            .filter(|_| !(is_delivered && is_of_jobs))
    }

    /// Says how many messages an unusual doubt concerns, and which backup has them.
    fn describe_stake(&self, omission: Omission) -> Option<String> {
        let Omission::Undecided(doubt) = omission else {
            return None;
        };
        let messages = self.verdict.ledger.count(doubt);
        let backup = self.pair.backup;
        (messages > 0 && !doubt.is_routine()).then(|| {
            let (time, path) = (backup.taken_at_second(), backup.path.display());
            format!("{messages} in its backup of {time} at {path}")
        })
    }

    fn omissions(&self) -> impl Iterator<Item = Omission> {
        let doubts = &self.verdict.ledger.undecided;
        let of_relation = match self.verdict.relation {
            Relation::Unknown(doubt) if doubts.is_empty() => Some(Omission::Undecided(doubt)),
            Relation::Parted(Parting::Recreated) => Some(Omission::RecreatedEarlier),
            Relation::Continues | Relation::Parted(_) | Relation::Unknown(_) => None,
        };
        doubts
            .keys()
            .copied()
            .map(Omission::Undecided)
            .chain(of_relation)
    }
}

impl<'a> Pair<'a> {
    pub(super) async fn compare_messages(
        self,
        stream: RunningStream<'_>,
        info: &'a StreamInfo,
        result: &mut Comparison,
    ) {
        let mut inquiry = self.reader.inquire(stream, info);
        let mut outcomes = self.ask_about_each_backup(&mut inquiry).await;
        let stable_count = self.count_stable_loss(&outcomes, &inquiry.stream);
        outcomes.iter_mut().for_each(Outcome::forget_confirmed_loss);
        let newest = &outcomes[0];
        if newest.verdict.shares_message {
            result.omissions.remove(&Omission::UnknownAccount);
        }
        let failures = inquiry.failures.iter();
        result
            .omissions
            .extend(failures.map(|(probe, unread)| Omission::of_failure(*probe, *unread)));
        result.is_void = newest.has_other_history() && !stream.contradicts(self.backup);
        result.absences.extend(self.find_orphan(&inquiry.stream));
        result
            .absences
            .extend(newest.pair.describe_loss(&newest.verdict, &inquiry.stream));
        if result.absences.is_empty() {
            result.absences.extend(
                find_earlier_loss(&outcomes[1..], &inquiry.stream)
                    .or_else(|| self.find_gaps(&outcomes, &inquiry.stream)),
            );
        }
        for absence in &mut result.absences {
            absence.messages = stable_count;
            absence.remainder = self.find_remainder(&outcomes, &inquiry.stream);
        }
        if result.absences.is_empty()
            && !self.content.recorded_losses.is_empty()
            && !self.content.allows_deletions
            && !self.leaves_gaps_to_login()
        {
            let trace = if info.settings().is_queue() && !self.reader.dates_restores(info, &inquiry)
            {
                RestoreTrace::OnlyDeliveries(count_surplus_deliveries(
                    &self.sighting(),
                    &inquiry.stream,
                ))
            } else {
                RestoreTrace::None
            };
            add_recorded_loss(&outcomes, trace, result);
        }
        if result.absences.is_empty() {
            let omissions = outcomes.iter().enumerate().flat_map(|(age, outcome)| {
                let is_reported = move |omission: &Omission| {
                    age <= MAX_EARLIER_READS || *omission == Omission::UNCOMPARED_KEYS
                };
                let reported = outcome.omissions().filter(is_reported);
                reported.map(move |omission| (omission, outcome))
            });
            if let Some((omission, outcome)) = omissions.min_by_key(|(omission, _)| *omission) {
                result.omissions.insert(omission);
                result.remedy = outcome.remedy_for(omission);
                result.stake = outcome
                    .describe_stake(omission)
                    .map(|stake| (omission, stake));
            }
        }
        if self.content.allows_deletions {
            result
                .omissions
                .extend((newest.lost_messages() > 0).then_some(Omission::AllowedDeletions));
        } else {
            let pairs: Vec<_> = outcomes.iter().map(|outcome| outcome.pair).collect();
            let continued = (!newest.has_other_history()).then_some(info);
            let absences = self.compare_consumers(&pairs, stream, &inquiry.stream, continued);
            result.absences.extend(absences.await);
        }
    }

    /// Counts the lost messages, if only a further loss can raise that number. The work of a queue can raise it, and so can a
    /// login for a bucket.
    fn count_stable_loss(self, outcomes: &[Outcome<'_>], stream: &Sighting) -> Option<u64> {
        let lacks_keys = stream.rules.replaces_values() && matches!(self.reader, Reader::System(_));
        let most = outcomes.iter().map(Outcome::lost_messages).max();
        most.filter(|_| {
            !stream.rules.is_queue() && !lacks_keys && !self.has_parted(outcomes, stream)
        })
    }

    fn has_parted(self, outcomes: &[Outcome<'_>], stream: &Sighting) -> bool {
        let is_parted =
            |outcome: &Outcome<'_>| matches!(outcome.verdict.relation, Relation::Parted(_));
        self.find_orphan(stream).is_some() || outcomes.iter().any(is_parted)
    }

    /// Returns what the acceptance of a loss has to record of a queue or a bucket.
    fn find_remainder(self, outcomes: &[Outcome<'_>], stream: &Sighting) -> Option<Remainder> {
        let removes_messages = stream.rules.is_queue() || stream.rules.replaces_values();
        if !removes_messages || self.has_parted(outcomes, stream) {
            return None;
        }
        let backups: Vec<_> = outcomes
            .iter()
            .map(|outcome| outcome.pair.sighting())
            .collect();
        Remainder::of(stream, &backups)
    }

    /// Accounts only for the messages of the backup that the stream had at the last acceptance of a loss.
    async fn explain_remainder(
        self,
        inquiry: &mut Inquiry<'_>,
        saved: &Sighting,
        skipped: &[Probe],
    ) -> Option<Ledger> {
        let confirmations = self.content.confirmations.iter();
        let remainders = confirmations
            .filter(|confirmation| self.backup.taken_at <= confirmation.until)
            .filter_map(|confirmation| confirmation.remainder.as_ref());
        let remainder = remainders.min_by_key(|remainder| remainder.sequences().len())?;
        let values = self.baseline.last_values();
        let values = values.map(|values| values.limited_to(remainder.sequences()));
        let reduced = remainder.reduce(saved);
        Some(
            inquiry
                .compare(&reduced, values.as_ref(), skipped)
                .await
                .ledger,
        )
    }

    /// Goes back from the newest backup, until the stream has another history. It skips the backups of an outage, of which the
    /// oldest backup is never one.
    async fn ask_about_each_backup(self, inquiry: &mut Inquiry<'_>) -> Vec<Outcome<'a>> {
        let earlier = self.content.earlier.iter();
        let earlier: Vec<_> = earlier
            .map(|(backup, baseline)| Self {
                backup,
                baseline,
                ..self
            })
            .collect();
        let mut outcomes = Vec::<Outcome<'_>>::new();
        let (mut edited_limits, mut is_edited_again) = (None, false);
        for pair in [self].into_iter().chain(earlier) {
            let mut saved = pair.sighting();
            if outcomes.last().is_some_and(Outcome::has_other_history) {
                break;
            }
            if !outcomes.is_empty() && find_other_history(&saved, &inquiry.stream).is_some() {
                match self.is_of_outage(pair.backup, &saved, &inquiry.stream) {
                    true => continue,
                    false => break,
                }
            }
            // Other limits at a later backup can have removed the messages of this one too.
            is_edited_again |= edited_limits.is_some() && edited_limits != saved.limits_digest;
            if is_edited_again {
                saved.limits = EarlierLimits::EditedAgain;
            }
            if saved.has_other_limits_than(&inquiry.stream) {
                edited_limits.clone_from(&saved.limits_digest);
            }
            saved.limits_digest = edited_limits.clone().or(saved.limits_digest);
            inquiry.stream.has_had_markers |= saved.has_had_markers;
            let skipped: &[_] = if outcomes.len() > MAX_EARLIER_READS {
                &[Probe::Keys, Probe::Copies]
            } else {
                &[]
            };
            let mut verdict = inquiry
                .compare(&saved, pair.baseline.last_values(), skipped)
                .await;
            if verdict.relation == Relation::Parted(Parting::Recreated)
                && pair.was_restored_as(&inquiry.stream)
            {
                verdict.relation = Relation::Continues;
            }
            if matches!(verdict.relation, Relation::Parted(_))
                && self.is_of_outage(pair.backup, &saved, &inquiry.stream)
            {
                continue;
            }
            if !matches!(verdict.relation, Relation::Parted(_))
                && let Some(ledger) = pair.explain_remainder(inquiry, &saved, skipped).await
            {
                verdict.ledger = ledger;
            }
            // Without the recount, the work of the last moments can look like a loss.
            if inquiry.failures.contains_key(&Probe::Recount) || !pair.owes_messages() {
                verdict.ledger = Ledger::default();
            }
            outcomes.push(Outcome {
                pair,
                verdict,
                new_gaps: if pair.owes_messages() {
                    count_new_gaps(&saved, &inquiry.stream)
                } else {
                    0
                },
                is_recreated: is_recreated(&saved, &inquiry.stream),
            });
        }
        outcomes
    }

    fn sighting(self) -> Sighting {
        let mut sighting = self.baseline.sighting();
        // An incomplete backup lacks messages that were never removed.
        if !self.backup.missing.is_empty() {
            sighting.settled_sequence = 0;
        }
        sighting
    }

    /// Reports a backup whose history had ended before the newest backup, unless the stream was restored from it since.
    fn find_orphan(self, stream: &Sighting) -> Option<Absence> {
        let (backup, saved) = self.content.orphan.as_ref()?;
        if self.is_of_outage(backup, saved, stream) {
            return None;
        }
        let what = format!(
            "the stream lost {} before its newest backup: it was wiped, created again or restored",
            count(backup.messages, "message")
        );
        let is_certain = find_other_history(saved, stream).is_some();
        let is_possible = self.backup.last_sequence > 0
            && stream.counts.first_sequence > backup.last_sequence
            && !has_expired(saved, stream);
        (is_certain || is_possible).then(|| {
            let pair = Self { backup, ..self };
            let absence = pair
                .messages_gone(&what, Extent::of_messages(is_certain))
                .doubted();
            pair.with_accident(
                absence,
                Damage::of_parting(saved, stream),
                Some(pair.saved_figure()),
            )
        })
    }

    fn find_gaps(self, outcomes: &[Outcome<'a>], stream: &Sighting) -> Option<Absence> {
        let has_gaps = outcomes.iter().any(|outcome| outcome.new_gaps > 0);
        if !has_gaps || self.content.allows_deletions || self.leaves_gaps_to_login() {
            return None;
        }
        let compared = Vec::from_iter(outcomes.iter().map(|outcome| outcome.pair));
        let left_out = self.count_gaps_of_restores(&compared, stream);
        let outcome = outcomes
            .iter()
            .find(|outcome| outcome.new_gaps > left_out)?;
        Some(outcome.pair.describe_gaps(outcome.new_gaps - left_out))
    }
}

/// `trace` applies unless the stream has a new creation time.
fn add_recorded_loss(outcomes: &[Outcome<'_>], trace: RestoreTrace, result: &mut Comparison) {
    for outcome in outcomes {
        let Some(recorded) = outcome.pair.recorded_loss() else {
            continue;
        };
        let Some(messages) = recorded.messages else {
            continue;
        };
        let trace = if outcome.is_recreated {
            RestoreTrace::NewCreationTime
        } else {
            trace
        };
        match judge_incident(messages, &outcome.verdict, trace) {
            Standing::Restored => {}
            Standing::Unknown => _ = result.omissions.insert(Omission::OpenIncident),
            Standing::Open => {
                return result
                    .absences
                    .push(outcome.pair.describe_incident(recorded, messages));
            }
        }
    }
}

/// Returns the newest of the most severe losses.
fn find_earlier_loss(outcomes: &[Outcome<'_>], stream: &Sighting) -> Option<Absence> {
    let losses = outcomes
        .iter()
        .filter_map(|outcome| outcome.pair.describe_loss(&outcome.verdict, stream));
    losses.reduce(|newer, older| {
        if (older.extent, older.severity) > (newer.extent, newer.severity) {
            Absence {
                shown_until: newer.shown_until,
                ..older
            }
        } else {
            newer
        }
    })
}
