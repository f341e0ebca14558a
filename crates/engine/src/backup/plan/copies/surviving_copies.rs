//! Finds the mirrors, and the streams with sources, that stay on the target and are harmed by the restore of their
//! upstream: they skip new messages if they are ahead, or copy old ones again if they notice the new stream.
//!
//! The number of skipped messages is an upper bound. Mirrors up to 2.12, and sources up to 2.11, can resume earlier
//! when they reconnect.
//!
//! A stream that is created again with several sources needs an `opt_start_seq` for each. Otherwise a source that
//! connects after the stream has removed its first message skips all earlier messages (nats-server issue 8387 is a
//! related case). With two sources and `max_msgs_per_subject: 3`, that happened to 10 to 17 of 30 new streams on each
//! of 2.10.25, 2.12.8, 2.14.6 and 2.15.1, and to none with `opt_start_seq`.

use std::collections::BTreeMap;

use futures_util::StreamExt as _;

use super::surviving_upstreams::MAX_CONCURRENT;
use super::upstream_history::is_copy_of;
use crate::backup::plan::restore_plan::RestorePlan;
use crate::backup::plan::target_account::TargetAccount;
use crate::backup::stream_backup::StreamBackup;
use crate::copies::short_hash;
use crate::links::{
    CHECK_TIMEOUT, Comparison, Copied, Creation, Doubt, Lead, Link, RECREATE_MIRROR, Reader,
    Recollection, Restart, RestoredUpstream, RunningCopy, SearchBudget, Upstream, Verdict,
    recreation_warning, restart_source,
};
use lifeboat_model::internal::continuity::LastCopied;
use lifeboat_model::internal::finding::{Finding, topics};

/// A restored stream and a copy of it that survives.
pub(crate) struct Survivor<'a> {
    pub(crate) target: &'a TargetAccount,
    pub(crate) backup: &'a StreamBackup,
    pub(crate) plan: &'a RestorePlan,
    pub(crate) copy: RunningCopy<'a>,
}

/// What a surviving copy means for the plan of its upstream.
pub(crate) enum Survival {
    Follows(Reader),
    /// The harm with its remedy.
    Harmed(Finding),
}

/// Adds each harmed copy to the plan of its upstream. Returns a note about streams that could not be checked.
pub(crate) async fn check_copies(
    target: &TargetAccount,
    streams: &mut [(&StreamBackup, &mut RestorePlan)],
) -> Option<String> {
    let names = streams.iter().map(|(_, plan)| plan.stream.as_str());
    let restored: BTreeMap<&str, usize> = names.zip(0..).collect();
    let budget = &SearchBudget::new(CHECK_TIMEOUT);

    let mut checks = Vec::new();
    for mut copy in target.local_copies() {
        let index = restored.get(copy.upstream.name);
        if let Some(&index) = index.filter(|_| !restored.contains_key(copy.info.name())) {
            let (backup, plan) = &streams[index];
            let family = plan.newer.family.as_ref();
            if family.is_some_and(|family| family.later_copies.contains(copy.info.name())) {
                continue;
            }
            // The saved consumers name the account as it was called at the backup.
            copy.account = backup.files.origin().account;
            let survivor = Survivor {
                target,
                backup,
                plan,
                copy,
            };
            checks.push(async move { (index, survivor.check(budget).await) });
        }
    }
    let checks = futures_util::stream::iter(checks).buffer_unordered(MAX_CONCURRENT);
    let mut outcomes: Vec<_> = checks.collect().await;
    outcomes.sort_by(|(_, left), (_, right)| left.harm().cmp(&right.harm()));
    for (index, survival) in outcomes {
        streams[index].1.add_survivor(survival);
    }

    let unresponsive = target.streams.unresponsive.iter();
    let unresponsive: Vec<&str> = unresponsive.map(|stream| stream.name.as_str()).collect();
    (!unresponsive.is_empty() && !streams.is_empty()).then(|| {
        format!(
            "these streams do not respond, so it is unknown whether they copy a restored stream and are ahead of it: {}",
            unresponsive.join(", ")
        )
    })
}

/// Describes the harm to sources in other domains, which no request of this restore can find.
pub(crate) fn describe_other_domains<'a>(
    target: &TargetAccount,
    mut plans: impl Iterator<Item = &'a RestorePlan>,
) -> Option<String> {
    let domain = target.origin.domain.as_deref();
    let domain = domain.filter(|domain| !domain.is_empty())?;
    let can_repeat =
        target.restarts_sources() && plans.any(|plan| plan.sends_messages() && plan.messages > 0);
    can_repeat.then(|| {
        format!(
            "streams outside of domain {domain} are not checked: one that sources a restored stream copies its messages a \
             second time. Before the restore, set opt_start_seq of that source to the first sequence that it lacks, \
             but at most one after the last sequence of the backup. If it is too late for that, back up that stream, delete it and create it again"
        )
    })
}

impl Survival {
    fn harm(&self) -> Option<&str> {
        match self {
            Self::Follows(_) => None,
            Self::Harmed(harm) => Some(&harm.text),
        }
    }
}

impl RestorePlan {
    pub(crate) fn add_survivor(&mut self, survival: Survival) {
        match survival {
            Survival::Follows(reader) => self.advance_consumer_of(&reader),
            // Several sources of one stream can have the same harm.
            Survival::Harmed(harm) if self.findings.contains(&harm) => {}
            Survival::Harmed(harm) => {
                self.has_harm = true;
                self.findings.push(harm);
            }
        }
    }
}

impl Survivor<'_> {
    pub(crate) async fn check(&self, budget: &SearchBudget) -> Survival {
        let mut link = match self.copy.is_mirror() {
            true => self.read_mirror(budget).await,
            false => self.read_source(budget).await,
        };
        let reader = self.copy.reader_at(link.known_position().unwrap_or(0));
        if self.plan.sends_messages() {
            let upstream = RestoredUpstream {
                is_interest: self.plan.settings().is_interest(),
                consumers: &self.plan.consumers,
            };
            link.flow = upstream.flow_to(&reader, self.copy.config, self.copy.is_mirror());
        }

        let verdict = link.judge();
        // A doubt predicts no harm, and a copy that drops messages is repaired after the restore.
        let is_predicted = matches!(verdict, Verdict::Skips(_) | Verdict::Repeats(_));
        let topic = if is_predicted && self.plan.sends_messages() {
            topics::HARMED_COPIES
        } else {
            topics::BROKEN_COPY
        };
        match self.describe(&verdict) {
            None => Survival::Follows(reader),
            // Its remedy creates no stream again.
            Some(harm) if matches!(verdict, Verdict::Drops(_)) => {
                Survival::Harmed(Finding::new(topic, harm))
            }
            Some(harm) => {
                let retention = self.copy.info.settings().retention();
                let warning = recreation_warning(retention, self.plan.settings().retention());
                Survival::Harmed(Finding::new(topic, harm + &warning))
            }
        }
    }

    /// Returns the last sequence that the restored stream reaches without new messages. A mirror catches up with its upstream.
    fn end(&self) -> u64 {
        match self.plan.settings().is_mirror() {
            true => self.plan.last_sequence.max(self.plan.upstream_end),
            false => self.backup.last_sequence().max(self.plan.newer.kept_end),
        }
    }

    async fn read_mirror(&self, budget: &SearchBudget) -> Link<'_> {
        let state = self.copy.info.state;
        let position = state.reached_sequence();
        let mut link = Link::between(position, self.end());

        if link.needs_comparison() {
            let time_ns = self.copy.read_last_time_ns(budget).await;
            let last = LastCopied::of_mirror(position, time_ns, state.messages > 0);
            link.comparison = self.compare(&last).await;
        }
        link
    }

    async fn read_source(&self, budget: &SearchBudget) -> Link<'_> {
        // A stream with sources also has their subjects.
        let subjects = match self.plan.settings().has_sources() {
            true => Vec::new(),
            false => self.plan.subjects(),
        };
        let copied = self.copy.read_position(&subjects, budget).await;

        // Only a stream that loses no sequence is known to have all that its copies have.
        let (end, existing) = (self.end(), self.plan.existing.as_ref());
        let mut link = Link {
            is_within_upstream: existing.is_some_and(|existing| existing.last_sequence == end),
            restored: Some(&self.backup.scan.live),
            restart: self.restart(&copied),
            ..Link::new(copied.position(), Upstream::EndsAt(end))
        };
        if let Some(last) = copied.last_message() {
            link.comparison = self.compare(last).await;
        }
        link
    }

    /// Compares the last copied message with the backup.
    async fn compare(&self, last: &LastCopied) -> Comparison {
        // A restored mirror gets the later messages from its own upstream, and another stream keeps their sequences.
        let is_later = Lead::of(last.sequence, self.backup.last_sequence()).is_some();
        match is_later || is_copy_of(last, self.backup).await {
            true => Comparison::NoDifference,
            false => Comparison::Undecided(Doubt::Origin {
                sequence: last.sequence,
            }),
        }
    }

    fn restart(&self, copied: &Copied) -> Restart {
        if !self.copy.can_restart {
            return Restart::No;
        }
        let existing = self.target.stream(&self.plan.stream);
        let current = existing.and_then(|info| info.created.as_deref());
        let recollection = Recollection {
            identity: current.map(short_hash).or(copied.identity()),
            silence: self.copy.silence(&self.copy.info.sources),
        };

        // Only a standalone server takes the creation time from the archive.
        let saved = self
            .backup
            .scan
            .meta
            .as_ref()
            .and_then(|meta| meta.created.as_deref());
        let creation = match saved.filter(|_| self.target.connection.is_standalone()) {
            Some(created) => Creation::Past {
                identity: short_hash(created),
                age: None,
            },
            None => Creation::Planned,
        };
        recollection.restart(&creation, self.copy.start())
    }

    fn describe(&self, verdict: &Verdict) -> Option<String> {
        let (copy, newer) = (&self.copy.label, &self.plan.newer);
        Some(match verdict {
            Verdict::Follows => return None,
            Verdict::Skips(lead @ Lead { position, end })
                if newer.keeps_stream && newer.family.is_none() =>
            {
                format!(
                    "stream {copy} has copied it up to sequence {position}, but other messages take the sequences after {end}, so {}; \
                     `lifeboat triage --apply` repairs a stream together with its copies",
                    lead.describe()
                )
            }
            Verdict::Skips(lead @ Lead { position, end }) if self.copy.is_mirror() => format!(
                "its mirror {copy} is at sequence {position}, but the restored stream ends at {end}, so {}; before \
                 the restore, back up the mirror, which may have the only copy of the later messages, and afterwards {RECREATE_MIRROR}",
                lead.describe()
            ),
            Verdict::Skips(lead @ Lead { position, end }) => format!(
                "stream {copy} has sourced it up to sequence {position}, but the restored stream ends at {end}, so {}; {}",
                lead.describe(),
                restart_source(*end)
            ),
            Verdict::Repeats(repeats) => repeats.describe(copy),
            Verdict::Drops(gap) => gap.describe(copy),
            Verdict::Unknown(Doubt::Origin { sequence }) => format!(
                "stream {copy} has copied it up to sequence {sequence}, and nothing shows that these are the messages of the backup; if \
                 this stream was rolled back or created again since, the copy keeps the others in their place. Back up the \
                 copy, delete it and create it again"
            ),
            Verdict::Unknown(Doubt::Position { end }) => format!(
                "stream {copy} sources it, and its position is unknown: if it has copied sequences after {end}, it \
                 will skip as many new messages; in that case, {}",
                restart_source(*end)
            ),
            Verdict::Parted(_)
            | Verdict::SetBack(_)
            | Verdict::Stalled(_)
            | Verdict::Unknown(_) => {
                format!("it is unknown whether stream {copy} follows it; run `lifeboat triage`")
            }
        })
    }
}
