//! Turns the verdicts on the links of a mirror or a stream with sources into findings.

use serde_json::Value;

use super::finding::{Finding, Findings};
use super::options::TriageOptions;
use super::outage::{Basis, Need};
use super::result::Case::{Blocked, Healthy, Repairing, Unknown};
use super::situation::Situation;
use super::stream::Stream;
use crate::copies::{StreamKey, UpstreamName};
use crate::jetstream::reader_of;
use crate::links::{
    Comparison, Fork, Lead, Link, Stall, Verdict, describe_reset, describe_surplus,
    is_set_back_by_server, recreation_warning, restart_source,
};
use lifeboat_archive::internal::model::RetentionPolicy;
use lifeboat_archive::internal::model::config::StreamConfig;
use lifeboat_archive::internal::model::count;
use lifeboat_archive::internal::offline::is_mirror;

/// The verdict on the link of a copy to one upstream.
struct JudgedLink<'a> {
    name: UpstreamName<'a>,
    /// Not set if the upstream is outside of the system.
    upstream: Option<StreamKey>,
    verdict: Verdict,
}

/// Returns an upstream of a stream in an account. The imports are read only for the copies that exist, and the backups of the
/// system have the others.
pub(super) fn resolve_saved(
    situation: &Situation,
    options: &TriageOptions,
    account: &str,
    name: UpstreamName<'_>,
) -> Option<StreamKey> {
    let imports = &situation.observed.imports;
    imports.resolve(account, name).or_else(|| {
        let systems = options.backups.as_ref()?.systems.iter().rev();
        let entries = systems.filter_map(|one| one.record.accounts.get(account));
        let mut imports = entries.flat_map(|one| &one.imports);
        let import = imports.find(|one| name.api == Some(&one.api) && one.stream == name.name)?;
        Some(StreamKey::new(&import.account, name.name))
    })
}

impl<'a> Stream<'a> {
    /// Returns what has to follow the advice to delete this copy.
    fn deletion_warning(self) -> String {
        let retention = |key: &StreamKey| {
            let seen = self.situation.seen(key);
            seen.map_or(RetentionPolicy::Limits, |seen| {
                seen.info.settings().retention()
            })
        };
        let mut upstreams =
            (self.situation.links().upstreams(self.key)).map(|(_, key)| retention(&key));
        let interest = upstreams.find(|policy| *policy == RetentionPolicy::Interest);
        recreation_warning(retention(self.key), interest.unwrap_or_default())
    }

    /// Judges the link with this configuration as it is now.
    fn judge_link(self, config: &'a Value) -> Option<JudgedLink<'a>> {
        let Self { situation, key, .. } = self;
        let name = UpstreamName::of(config)?;
        let upstream = situation.observed.imports.resolve(&key.account, name);

        // Logins add what the surveys do not show.
        let mut link = situation.links().link(key, name);
        if let Some(progress) = situation.progress_of(key, config) {
            link.position = progress.position;
            link.restart = progress.restart(config, situation.links().upstream(key, name));
        }
        if let Some((forked, fork)) = situation.forks.get(key)
            && upstream.as_ref() == Some(forked)
        {
            link.comparison = Comparison::Parted(*fork);
        }

        let verdict = link.judge();
        Some(JudgedLink {
            name,
            upstream,
            verdict,
        })
    }

    /// Describes the worst that is wrong with its links. A missing import explains silence, and both explain a stall.
    pub(super) fn find_broken_link(self) -> Option<String> {
        let configs = self.situation.seen(self.key)?.info.settings().links();
        let links = Vec::from_iter(configs.filter_map(|config| self.judge_link(config)));

        (links.iter().find_map(|link| self.describe_fork(link)))
            .or_else(|| links.iter().find_map(|link| self.describe_lead(link)))
            .or_else(|| self.describe_lacking_import())
            .or_else(|| self.describe_silence())
            .or_else(|| self.describe_waiting_consumer())
            .or_else(|| links.iter().find_map(|link| self.describe_stall(link)))
    }

    /// Returns the upstream of a mirror that is ahead of it, or has other messages at its sequences.
    pub(super) fn parted_upstream(self) -> Option<StreamKey> {
        let config = self.situation.seen(self.key)?.info.settings().mirror()?;
        let link = self.judge_link(config)?;
        let has_parted =
            matches!(link.verdict, Verdict::Parted(_)) || link.verdict.lead().is_some();
        link.upstream.filter(|_| has_parted)
    }

    /// Returns a running mirror of this stream that has messages.
    pub(super) fn find_filled_mirror(self) -> Option<&'a StreamKey> {
        let streams = self.situation.observed.last.streams.iter();
        let mut filled = streams.filter(|(_, seen)| seen.info.state.messages > 0);
        let mirrors_it = |key| self.situation.links().mirrored(key).as_ref() == Some(self.key);
        filled.find(|(key, _)| mirrors_it(key)).map(|(key, _)| key)
    }

    /// Returns the words before a remedy that a restart of a source can make unnecessary.
    fn advice_to_wait(self) -> &'static str {
        match self.situation.observed.last.can_restart_sources(self.key) {
            true => {
                "a source can still start anew when it connects again, so wait two minutes; if it lasts, "
            }
            false => "",
        }
    }

    fn describe_fork(self, link: &JudgedLink<'_>) -> Option<String> {
        let Verdict::Parted(fork) = link.verdict else {
            return None;
        };
        Some(format!(
            "{}; {}back it up, delete it, and create it again, or pass --accept{}",
            fork.describe(&self.situation.label(link.upstream.as_ref()?)),
            self.advice_to_wait(),
            self.deletion_warning()
        ))
    }

    /// Describes a source that is ahead. [`Self::judge_mirror`] finds a mirror, because that can be restored.
    fn describe_lead(self, link: &JudgedLink<'_>) -> Option<String> {
        let situation = self.situation;
        let is_source = situation.links().mirrored(self.key).is_none();
        let (lead, upstream) = link
            .verdict
            .lead()
            .zip(link.upstream.as_ref())
            .filter(|_| is_source)?;

        let label = situation.label(upstream);
        let harm = match situation.has_certain_loss(upstream) {
            true => format!(
                "it is ahead of its source {label}, which has lost messages; the --dry-run of its restore says where the source has to resume"
            ),
            false => format!(
                "it is ahead of its source {label}, so {}; {}{}",
                lead.describe(),
                self.advice_to_wait(),
                restart_source(lead.end)
            ),
        };
        Some(harm + &self.deletion_warning())
    }

    fn describe_lacking_import(self) -> Option<String> {
        let observed = &self.situation.observed;
        let lack = observed.imports.find_lacking(&observed.last, self.key)?;
        Some(format!("it {lack}"))
    }

    pub(super) fn describe_silence(self) -> Option<String> {
        let upstream = self.situation.links().find_silent(self.key)?;
        Some(format!(
            "it does not hear from its upstream {upstream}; if that lasts two minutes, check the imports of its account"
        ))
    }

    /// Describes a queue whose jobs do not reach a copy.
    fn describe_waiting_consumer(self) -> Option<String> {
        let consumer = self.situation.links().waiting_consumer(self.key)?;
        let copy = reader_of(&consumer.config).map_or("its copy", |(stream, _)| stream);
        Some(format!(
            "{} wait for {copy}, which takes none; if that lasts, and {copy} is not full and has copied this stream beyond sequence {}, {}, with N as the first sequence that it lacks",
            count(consumer.num_pending, "message"),
            consumer.delivered.stream,
            describe_reset(&self.key.name, &consumer.name, "N")
        ))
    }

    fn describe_stall(self, link: &JudgedLink<'_>) -> Option<String> {
        let Self { situation, key, .. } = self;
        let Verdict::Stalled(stall) = &link.verdict else {
            return None;
        };
        if let Stall::Source { lag } = stall {
            return Some(format!(
                "it takes no messages, although its source {} has {lag} more; if that lasts, it is full or rejects the next one, which the log of its leader shows",
                link.name.name
            ));
        }

        let remedy = match situation.observed.is_lasting {
            true => format!(
                "if that lasts two minutes and it is not full, back it up, delete it, and create it again{}",
                self.deletion_warning()
            ),
            false => String::from("raise --time-limit to see whether that lasts"),
        };
        Some(format!(
            "it stays at sequence {} of {} of {}; {remedy}",
            situation.seen(key)?.info.state.last_seq,
            situation.links().upstream(key, link.name)?.state.last_seq,
            situation.label(link.upstream.as_ref()?)
        ))
    }

    /// Finds a mirror that was set back. A restore can't replace it, because its snapshot is damaged.
    pub(super) fn judge_surplus(self) -> Option<Finding> {
        let Self { situation, key, .. } = self;
        let surplus = (situation.surpluses.get(key)).filter(|_| !self.is_dismissed())?;
        let detail = format!(
            "{}, or pass --accept{}",
            describe_surplus(*surplus),
            self.deletion_warning()
        );
        Some(self.acceptable(Finding::new(Unknown, detail), None))
    }

    /// Returns the basis of a copy's restore if its upstreams decide it. No copy is restored before an upstream, and a mirror
    /// has to be restored together with its upstream.
    pub(super) fn inherited_basis(self, findings: &Findings) -> Option<Basis> {
        let own = findings.get(self.key).filter(|own| own.backup.is_some())?;
        let config = own.config(self.situation, self.key)?;
        let bases = UpstreamName::all_of(config).filter_map(|name| {
            let upstream = resolve_saved(self.situation, self.options, &self.key.account, name)?;
            if let Need::Restore(basis) | Need::Salvage(basis) = findings.get(&upstream)?.need {
                return Some(basis);
            }
            None
        });
        bases
            .max()
            .filter(|basis| *basis == Basis::Suspicion || is_mirror(config))
    }

    /// Finds a copy whose backup does not fit its upstream, so that it would skip messages after its restore.
    pub(super) fn judge_restored_copy(self, findings: &Findings) -> Option<Finding> {
        let (situation, own) = (self.situation, &findings[self.key]);
        let (backup, config) = own.backup.as_ref().zip(own.config(situation, self.key))?;
        let mut changed = UpstreamName::all_of(config).find_map(|name| {
            let key = resolve_saved(situation, self.options, &self.key.account, name)?;
            let (upstream, label) = (findings.get(&key)?, situation.label(&key));
            let end = upstream.end(situation, &key);
            let lead = end.and_then(|end| Link::between(backup.last_sequence, end).judge().lead());
            let reason = match lead.filter(|_| is_mirror(config)) {
                None if end.is_none() && upstream.has_open_loss(situation, &key) => return Some(Finding::new(Unknown, format!(
                    "it has lost messages that {} has, but would skip those of its upstream {label} after a restore; restore that stream first, or keep it and create this one again",
                    self.place(backup)
                ))),
                Some(Lead { end, .. }) => {
                    format!("its newest backup is ahead of sequence {end} of {label}, at which that ends")
                }
                None if self.can_fit(backup, (&key, upstream)) => return None,
                None => format!("its newest backup has other messages than {label}, which was restored or created again"),
            };
            let (loss, place) = (format!("it has lost messages, and {reason}"), self.place(backup));
            // An earlier backup of a stream with sources lacks the messages of its other ones too.
            if !is_mirror(config) {
                return Some(Finding::new(Unknown, format!(
                    "{loss}; to keep the messages of {place}, restore it with --set sources=JSON, in which that source has another filter_subject, and the first sequence that it lacks as opt_start_seq; or create the stream again{}",
                    recreation_warning(StreamConfig::of(config).retention(), RetentionPolicy::Limits)
                )));
            }
            Some(match end.and_then(|end| self.backup_up_to(end, (&key, upstream))) {
                Some(earlier) => self.restore(earlier, &loss),
                None => Finding::new(Unknown, format!(
                    "{loss}; read {place} with `lifeboat cat`, and create the mirror again"
                )),
            })
        })?;
        changed.keep_lost_quorum(own);
        changed.dismissals.clone_from(&own.dismissals);
        changed.acceptances.clone_from(&own.acceptances);
        Some(changed)
    }

    /// Returns the last sequence that a stream reaches without new messages. A restored mirror gets the rest from its upstream.
    fn end_after_catching_up(self, key: &StreamKey, findings: &Findings) -> Option<u64> {
        let situation = self.situation;
        let upstream_of = |key: &StreamKey| {
            let restored = findings.get(key).filter(|one| one.backup.is_some())?;
            let name =
                UpstreamName::of(StreamConfig::of(restored.config(situation, key)?).mirror()?)?;
            resolve_saved(situation, self.options, &key.account, name)
        };
        let chain = std::iter::successors(Some(key.clone()), upstream_of).take(findings.len());
        let ends = chain.map_while(|one| findings.get(&one)?.end(situation, &one));
        ends.max()
    }

    /// Offers a restore to a mirror that has other messages than its upstream, if a backup from before their difference fits.
    pub(super) fn judge_forked_mirror(self, findings: &Findings) -> Option<Finding> {
        let (situation, own) = (self.situation, &findings[self.key]);
        let (key, fork) = situation.forks.get(self.key)?;
        let upstream = findings
            .get(key)
            .filter(|finding| finding.case == Healthy)?;
        // A restore first saves the mirror, which fails once its server has set it back.
        let may_be_damaged =
            is_set_back_by_server(&situation.observed.last, situation.seen(self.key)?);
        if own.need != Need::Attention || may_be_damaged || self.parted_upstream().is_none() {
            return None;
        }
        let mut end = upstream.end(situation, key)?;
        if let Fork::Differs(sequence) = fork {
            end = end.min(sequence.saturating_sub(1));
        }
        let restore = self.restore(self.backup_up_to(end, (key, upstream))?, "");
        (restore.need == Need::Restore(Basis::Suspicion)).then(|| Finding {
            case: Unknown,
            detail: own.detail.clone(),
            dismissals: own.dismissals.clone(),
            acceptances: own.acceptances.clone(),
            ..restore
        })
    }

    /// Finds a mirror that is ahead of its upstream, or will be after the restore of that.
    pub(super) fn judge_mirror(self, findings: &Findings) -> Option<Finding> {
        let Self { situation, key, .. } = self;
        let mirror = (situation.seen_first(key))
            .filter(|_| matches!(findings[key].case, Healthy | Repairing | Blocked))?;
        let upstream = self.situation.links().mirrored(self.key)?;
        let end = self.end_after_catching_up(&upstream, findings)?;
        let link = Link::between(mirror.info.state.reached_sequence(), end);
        let harm = link.judge().lead()?.describe();
        let reason = format!(
            "it is ahead of sequence {end} of {}, so {harm}, and it has the only copy of the later ones",
            situation.label(&upstream)
        );
        // A reader moves it ahead again after it was set back, but its snapshot stays damaged.
        let may_be_damaged = findings[&upstream].backup.is_none()
            && is_set_back_by_server(&situation.observed.last, mirror);
        let mut finding = match self.backup_up_to(end, (&upstream, &findings[&upstream])) {
            _ if may_be_damaged => Finding::new(
                Unknown,
                format!(
                    "{reason}; keep a copy of its disk, delete it, and restore or create it again{}",
                    self.deletion_warning()
                ),
            ),
            Some(backup) => self.restore(backup, &reason),
            None => Finding::new(
                Unknown,
                format!(
                    "{reason}; back it up, delete it, and create it again{}",
                    self.deletion_warning()
                ),
            ),
        };
        finding.keep_lost_quorum(&findings[key]);
        Some(finding)
    }
}
