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
use serde_json::Value;

use super::restore_plan::RestorePlan;
use super::search_budget::SearchBudget;
use super::source_position::{Copied, find_position_within};
use super::sourcing_consumers::Reader;
use super::stream_backup::StreamBackup;
use super::surviving_upstreams::{CHECK_TIMEOUT, MAX_CONCURRENT, RECREATE_MIRROR, restart_source};
use super::target_account::TargetAccount;
use super::upstream_history::is_copy_of;
use crate::copies::{recreation_warning, short_hash, skipped_messages};
use crate::jetstream::{Connection, StreamInfo};
use lifeboat_archive::model::continuity::LastCopied;
use lifeboat_archive::model::{count, upstream_configs};
use lifeboat_archive::offline::is_mirror;

/// The API level of 2.15, from which on a stream with sources notices that an upstream was created again.
const IDENTITIES_SINCE_LEVEL: u64 = 5;

/// The name and the position of a copy, or its harm with the remedy.
type Outcome = Result<(String, u64), String>;

/// A restored stream and a copy of it that survives.
struct Survivor<'a> {
    target: &'a TargetAccount,
    backup: &'a StreamBackup,
    plan: &'a RestorePlan,
    /// The last sequence that the restored stream reaches without new messages.
    end: u64,
    copy: &'a StreamInfo,
    /// The time of its last message, if a survey has reported it.
    last_time_ns: Option<i64>,
    label: &'a str,
    /// A connection to the account of the copy.
    reader: Option<&'a Connection>,
    /// The configuration of the mirror or the source.
    config: &'a Value,
}

/// Adds each harmed copy to the plan of its upstream. Returns a note about streams that could not be checked.
pub(super) async fn check_copies(
    target: &TargetAccount,
    streams: &mut [(&StreamBackup, &mut RestorePlan)],
) -> Option<String> {
    let names = streams.iter().map(|(_, plan)| plan.stream.as_str());
    let restored: BTreeMap<&str, usize> = names.zip(0..).collect();
    let budget = &SearchBudget::new(CHECK_TIMEOUT);
    let mut checks = Vec::new();
    for copy in &target.streams.infos {
        let config = copy.config.as_object();
        let config = config.filter(|_| !restored.contains_key(copy.name()));
        for (upstream, config) in config.into_iter().flat_map(upstream_configs) {
            let Some(&index) = restored.get(upstream) else {
                continue;
            };
            let (backup, plan) = &streams[index];
            let survivor = Survivor {
                target,
                backup,
                plan,
                end: end_of(backup, plan),
                copy,
                last_time_ns: None,
                label: copy.name(),
                reader: Some(&target.connection),
                config,
            };
            checks.push(async move { (index, survivor.judge(budget).await) });
        }
    }
    let checks = futures_util::stream::iter(checks).buffer_unordered(MAX_CONCURRENT);
    let mut outcomes: Vec<_> = checks.collect().await;
    outcomes.sort_by(|(_, one), (_, other)| one.as_ref().err().cmp(&other.as_ref().err()));
    for (index, outcome) in outcomes {
        let (backup, plan) = &mut streams[index];
        add_outcome(plan, outcome, backup.files.origin().account);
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
pub(super) fn describe_other_domains<'a>(
    target: &TargetAccount,
    mut plans: impl Iterator<Item = &'a RestorePlan>,
) -> Option<String> {
    let domain = target.origin.domain.as_deref();
    let domain = domain.filter(|domain| !domain.is_empty())?;
    let can_repeat = target.totals.api.level >= IDENTITIES_SINCE_LEVEL
        && plans.any(|plan| plan.sends_messages() && plan.messages > 0);
    can_repeat.then(|| {
        format!(
            "streams outside of domain {domain} are not checked: one that sources a restored stream copies its messages a \
             second time. Before the restore, set opt_start_seq of that source to the first sequence that it lacks, \
             but at most one after the last sequence of the backup. If it is too late for that, back up that stream, delete it and create it again"
        )
    })
}

/// Like [`check_copies`], for one copy in another account.
pub(crate) async fn check_foreign_copy(
    target: &TargetAccount,
    (backup, plan): (&StreamBackup, &mut RestorePlan),
    (label, copy, config): (&str, &StreamInfo, &Value),
    (account, last_time_ns): (&str, Option<i64>),
    reader: Option<&Connection>,
    budget: &SearchBudget,
) {
    let survivor = Survivor {
        target,
        backup,
        plan,
        end: end_of(backup, plan),
        copy,
        last_time_ns,
        label,
        reader,
        config,
    };
    let outcome = survivor.judge(budget).await;
    add_outcome(plan, outcome, Some(account.to_owned()));
}

/// A restored mirror catches up with its upstream.
fn end_of(backup: &StreamBackup, plan: &RestorePlan) -> u64 {
    match is_mirror(&plan.config) {
        true => plan.last_sequence.max(plan.upstream_end),
        false => backup.last_sequence(),
    }
}

fn add_outcome(plan: &mut RestorePlan, outcome: Outcome, account: Option<String>) {
    match outcome {
        Ok((stream, position)) => plan.advance_consumer_of(&Reader {
            account,
            stream,
            position,
        }),
        Err(harm) if plan.missing.contains(&harm) => {}
        Err(harm) => plan.add_harm(Some(harm)),
    }
}

impl Survivor<'_> {
    async fn judge(&self, budget: &SearchBudget) -> Outcome {
        let (position, harm) = match self.copy.settings().is_mirror() {
            true => self.judge_mirror(budget).await,
            false => self.judge_source(budget).await,
        };
        match harm {
            Some(harm) => {
                let own = self.copy.settings().retention();
                Err(harm + &recreation_warning(own, self.plan.settings().retention()))
            }
            None => Ok((self.copy.name().to_owned(), position)),
        }
    }

    /// Returns its position, and its harm.
    async fn judge_mirror(&self, budget: &SearchBudget) -> (u64, Option<String>) {
        let (copy, last, end) = (self.label, self.copy.state.reached_sequence(), self.end);
        let Some(harm) = skipped_messages(last, end) else {
            let time_ns = self.fetch_last_time(budget).await;
            let copied = LastCopied::of_mirror(last, time_ns, self.copy.state.messages > 0);
            return (last, self.fork(&copied).await);
        };
        let harm = format!(
            "its mirror {copy} is at sequence {last}, but the restored stream ends at {end}, so {harm}; before \
             the restore, back up the mirror, which may have the only copy of the later messages, and afterwards {RECREATE_MIRROR}"
        );
        (last, Some(harm))
    }

    /// Returns its position, or 0 if that is unknown, and its harm.
    async fn judge_source(&self, budget: &SearchBudget) -> (u64, Option<String>) {
        // A stream with sources also has their subjects.
        let mut subjects = self.plan.subjects();
        if self.plan.settings().has_sources() {
            subjects.clear();
        }
        let copy = (self.copy, self.config);
        let copied = find_position_within(self.reader, copy, &subjects, budget).await;
        let position = copied.decisive_position(self.end);
        (
            position.unwrap_or(0),
            self.find_harm(copied, position).await,
        )
    }

    async fn find_harm(&self, copied: Copied, position: Option<u64>) -> Option<String> {
        let (identity, last) = match copied {
            Copied::Nothing => return None,
            Copied::UpTo(found, last) => {
                // A source that has got other filters has begun again.
                let is_kept = found.sequence == last.sequence;
                (found.identity, is_kept.then_some(last))
            }
            Copied::AtLeast(found) => (found.identity, None),
            Copied::Unknown => (None, None),
        };
        if let Some(last) = &last
            && let Some(fork) = self.fork(last).await
        {
            return Some(fork);
        } else if !self.notices_new_stream(identity) {
            return self.gap(position);
        }
        // It begins at its start again, which can be beyond the end.
        let start = self.config["opt_start_seq"].as_u64().unwrap_or(0);
        describe_repeats((self.label, self.config), position, (self.backup, self.end))
            .or_else(|| self.gap(Some(start.saturating_sub(1))))
    }

    async fn fetch_last_time(&self, budget: &SearchBudget) -> Option<i64> {
        if self.last_time_ns.is_some() {
            return self.last_time_ns;
        }
        let request = self.reader?.last_time_ns(self.copy.name());
        budget.run(Box::pin(request)).await?
    }

    /// Describes a copy that is not ahead, but has followed its upstream into another history.
    async fn fork(&self, last: &LastCopied) -> Option<String> {
        // A restored mirror gets the later messages from its own upstream.
        let is_covered = last.sequence <= self.backup.last_sequence();
        (is_covered && !is_copy_of(last, self.backup).await).then(|| {
            format!(
                "stream {} has copied it up to sequence {}, and nothing shows that these are the messages of the backup; if \
                 this stream was rolled back or created again since, the copy keeps the others in their place. Back up the \
                 copy, delete it and create it again",
                self.label, last.sequence
            )
        })
    }

    /// Whether the source will start again, because the restored stream has another creation time than the one that it
    /// remembers from a header or from its last contact.
    fn notices_new_stream(&self, recorded: Option<String>) -> bool {
        if self.target.totals.api.level < IDENTITIES_SINCE_LEVEL {
            return false;
        }
        let existing = self.target.stream(&self.plan.stream);
        let current = existing.and_then(|info| info.created.as_deref());
        let mut sources = self.copy.sources.iter();
        let had_contact =
            sources.any(|source| source.name == self.plan.stream && source.last_seen().is_some());
        // Only a standalone server takes the creation time from the archive.
        let meta = self.backup.scan.meta.as_ref();
        let kept = meta.and_then(|meta| meta.created.as_deref());
        let kept = kept.filter(|_| self.target.connection.is_standalone());
        match current.map(short_hash).or(recorded) {
            Some(remembered) => kept.map(short_hash) != Some(remembered),
            None => had_contact && kept.is_none(),
        }
    }

    /// Describes the messages that a source skips.
    fn gap(&self, position: Option<u64>) -> Option<String> {
        let (copy, end) = (self.label, self.end);
        let remedy = restart_source(end);
        if let Some(position) = position {
            let harm = skipped_messages(position, end)?;
            return Some(format!(
                "stream {copy} has sourced it up to sequence {position}, but the restored stream ends at {end}, so \
                 {harm}; {remedy}"
            ));
        }
        let existing = self.plan.existing.as_ref();
        // A stream that ends earlier has lost what its copies have.
        let may_be_ahead = existing.is_none_or(|existing| existing.last_sequence != end);
        may_be_ahead.then(|| {
            format!(
                "stream {copy} sources it, and its position is unknown: if it has copied sequences after {end}, it \
                 will skip as many new messages; in that case, {remedy}"
            )
        })
    }
}

/// Describes the messages of a backup that a source at this position copies again.
pub(crate) fn describe_repeats(
    (label, source): (&str, &Value),
    position: Option<u64>,
    (backup, end): (&StreamBackup, u64),
) -> Option<String> {
    let copied = position.unwrap_or(u64::MAX).min(end);
    let start = source["opt_start_seq"].as_u64().unwrap_or(0);
    let live = &backup.scan.live;
    let again = (live.rank(copied)).saturating_sub(live.rank(start.saturating_sub(1)));
    let start = match position {
        Some(_) => copied.saturating_add(1).to_string(),
        None => format!(
            "the first sequence that it lacks, at most {},",
            copied.saturating_add(1)
        ),
    };
    (again > 0).then(|| {
        format!(
            "stream {label} sources it, and will copy up to {} a second time, because servers from 2.15 on treat a \
             restored stream as a new one; set opt_start_seq of that source to {start} before the restore. \
             If it is too late for that, back up that stream, delete it and create it again",
            count(again, "message")
        )
    })
}
