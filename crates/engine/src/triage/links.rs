//! Judges whether a mirror or a stream with sources still follows its upstreams.

use serde_json::Value;

use super::finding::{Finding, Findings};
use super::options::TriageOptions;
use super::outage::{Basis, Need};
use super::result::Case::{Blocked, Healthy, Repairing, Unknown};
use super::situation::Situation;
use super::stream::Stream;
use crate::audit::{describe_surplus, is_set_back_by_server};
use crate::backup::{describe_reset, restart_source};
use crate::copies::{
    SourcePosition, StreamKey, UpstreamName, recreation_warning, skipped_messages,
};
use crate::jetstream::reader_of;
use crate::survey::SeenStream;
use lifeboat_archive::model::RetentionPolicy;
use lifeboat_archive::model::config::StreamConfig;
use lifeboat_archive::model::count;
use lifeboat_archive::offline::{is_mirror, short_hash};

/// Returns an upstream of a stream in an account. The imports are read only for the copies that exist, and the backups of the
/// system have the others.
pub(super) fn resolve_saved(
    (situation, options): (&Situation, &TriageOptions),
    account: &str,
    name: UpstreamName<'_>,
) -> Option<StreamKey> {
    situation.imports.resolve(account, name).or_else(|| {
        let systems = options.backups.as_ref()?.systems.iter().rev();
        let entries = systems.filter_map(|one| one.record.accounts.get(account));
        let mut imports = entries.flat_map(|one| &one.imports);
        let import = imports.find(|one| name.api == Some(&one.api) && one.stream == name.name)?;
        Some(StreamKey::new(&import.account, name.name))
    })
}

impl Stream<'_> {
    /// Returns what has to follow the advice to delete this copy.
    fn deletion_warning(self) -> String {
        let retention = |key: &StreamKey| {
            let seen = self.situation.last.streams.get(key);
            seen.map_or(RetentionPolicy::Limits, |seen| {
                seen.info.settings().retention()
            })
        };
        let mut upstreams = (self.situation.upstreams(self.key)).map(|(_, key)| retention(&key));
        let interest = upstreams.find(|policy| *policy == RetentionPolicy::Interest);
        recreation_warning(retention(self.key), interest.unwrap_or_default())
    }

    pub(super) fn find_broken_link(self) -> Option<String> {
        let Self { situation, key, .. } = self;
        let wait = match situation.last.can_restart_sources(key) {
            true => {
                "a source can still start anew when it connects again, so wait two minutes; if it lasts, "
            }
            false => "",
        };
        if let Some((upstream, fork)) = situation.forks.get(key) {
            let sign = fork.describe(&situation.label(upstream));
            return Some(format!(
                "{sign}; {wait}back it up, delete it, and create it again, or pass --dismiss{}",
                self.deletion_warning()
            ));
        }
        let mut positions = situation.positions.get(key).into_iter().flatten();
        if let Some(harm) = positions.find_map(|(source, own)| self.find_lead(source, own, wait)) {
            return Some(harm + &self.deletion_warning());
        } else if let Some(lack) = situation.imports.find_lacking(&situation.last, key) {
            return Some(format!("it {lack}"));
        }
        if let Some(upstream) = situation.imports.find_silent(&situation.last, key) {
            return Some(format!(
                "it does not hear from its upstream {upstream}; if that lasts two minutes, check the imports of its account"
            ));
        }
        None
    }

    /// Finds a source that is ahead of its upstream.
    fn find_lead(self, source: &Value, position: &SourcePosition, wait: &str) -> Option<String> {
        let Self { situation, key, .. } = self;
        let upstream = (situation.imports).resolve(&key.account, UpstreamName::of(source)?)?;
        let info = Some(&situation.last.streams.get(&upstream)?.info);
        let info = info.filter(|info| info.is_from_leader())?;
        // From 2.15 on, it begins at its start again when its upstream was created again.
        let identities = (position.identity.as_ref()).zip(info.created.as_deref().map(short_hash));
        let start = (source["opt_start_seq"].as_u64())
            .filter(|_| identities.is_some_and(|(own, now)| *own != now));
        let position = start.map_or(position.sequence, |start| start.saturating_sub(1));
        let (label, end) = (situation.label(&upstream), info.state.last_seq);
        let harm = skipped_messages(position, end)?;
        Some(match situation.has_certain_loss(&upstream) {
            true => format!(
                "it is ahead of its source {label}, which has lost messages; the --dry-run of its restore says where the source has to resume"
            ),
            false => format!(
                "it is ahead of its source {label}, so {harm}; {wait}{}",
                restart_source(end)
            ),
        })
    }

    /// Servers up to 2.12 leave a mirror stuck for good, after it was ahead of its upstream. Any copy stops at a message that it
    /// rejects.
    pub(super) fn find_stall(self, seen: &SeenStream) -> Option<String> {
        let Self { situation, key, .. } = self;
        if let Some(consumer) = situation.waiting_consumer(key, seen) {
            let copy = reader_of(&consumer.config).map_or("its copy", |(stream, _)| stream);
            return Some(format!(
                "{} wait for {copy}, which takes none; if that lasts, and {copy} is not full and has copied this stream beyond sequence {}, {}, with N as the first sequence that it lacks",
                count(consumer.num_pending, "message"),
                consumer.delivered.stream,
                describe_reset((&key.name, &consumer.name), "N")
            ));
        } else if !situation.is_stalled(key, seen) {
            return None;
        } else if let Some(source) = situation.lagging_source(key, seen) {
            return Some(format!(
                "it takes no messages, although its source {} has {} more; if that lasts, it is full or rejects the next one, which the log of its leader shows",
                source.name, source.lag
            ));
        }
        let upstream = situation.mirrored(key)?;
        let (own, end) = (
            seen.info.state,
            situation.last.streams.get(&upstream)?.info.state.last_seq,
        );
        let remedy = match situation.is_lasting {
            true => format!(
                "if that lasts two minutes and it is not full, back it up, delete it, and create it again{}",
                self.deletion_warning()
            ),
            false => String::from("raise --time-limit to see whether that lasts"),
        };
        (own.last_seq < end).then(|| {
            format!(
                "it stays at sequence {} of {end} of {}; {remedy}",
                own.last_seq,
                situation.label(&upstream)
            )
        })
    }

    /// Finds a mirror that was set back. A restore can't replace it, because its snapshot is damaged.
    pub(super) fn judge_surplus(self) -> Option<Finding> {
        let Self { situation, key, .. } = self;
        let surplus = (situation.surpluses.get(key)).filter(|_| !self.is_dismissed())?;
        let detail = format!(
            "{}, or pass --dismiss{}",
            describe_surplus(*surplus),
            self.deletion_warning()
        );
        Some(Finding::new(Unknown, detail).dismissed_by(self.pattern_for(None)))
    }

    /// Returns the basis of a copy's restore if its upstreams decide it. No copy is restored before an upstream, and a mirror
    /// has to be restored together with its upstream.
    pub(super) fn inherited_basis(self, findings: &Findings) -> Option<Basis> {
        let own = findings.get(self.key).filter(|own| own.backup.is_some())?;
        let config = own.config(self.situation, self.key)?;
        let bases = UpstreamName::all_of(config).filter_map(|name| {
            let upstream = resolve_saved((self.situation, self.options), &self.key.account, name)?;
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
            let key = resolve_saved((situation, self.options), &self.key.account, name)?;
            let (upstream, label) = (findings.get(&key)?, situation.label(&key));
            let end = upstream.end(situation, &key);
            let reason = match end {
                None if upstream.has_open_loss(situation, &key) => return Some(Finding::new(Unknown, format!(
                    "it has lost messages that {} has, but would skip those of its upstream {label} after a restore; restore that stream first, or keep it and create this one again",
                    self.place(backup)
                ))),
                Some(end) if is_mirror(config) && end < backup.last_sequence => {
                    format!("its newest backup is ahead of sequence {end} of {label}, at which that ends")
                }
                None | Some(_) if self.can_fit(backup, (&key, upstream)) => return None,
                None | Some(_) => format!("its newest backup has other messages than {label}, which was restored or created again"),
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
        Some(changed)
    }

    /// Returns the last sequence that a stream reaches without new messages. A restored mirror gets the rest from its upstream.
    fn end_after_catching_up(self, key: &StreamKey, findings: &Findings) -> Option<u64> {
        let situation = self.situation;
        let upstream_of = |key: &StreamKey| {
            let restored = findings.get(key).filter(|one| one.backup.is_some())?;
            let name =
                UpstreamName::of(StreamConfig::of(restored.config(situation, key)?).mirror()?)?;
            resolve_saved((situation, self.options), &key.account, name)
        };
        let chain = std::iter::successors(Some(key.clone()), upstream_of).take(findings.len());
        let ends = chain.map_while(|one| findings.get(&one)?.end(situation, &one));
        ends.max()
    }

    /// Finds a mirror that is ahead of its upstream, or will be after the restore of that.
    pub(super) fn judge_mirror(self, findings: &Findings) -> Option<Finding> {
        let Self { situation, key, .. } = self;
        let mirror = (situation.first.streams.get(key))
            .filter(|_| matches!(findings[key].case, Healthy | Repairing | Blocked))?;
        let upstream = self.situation.mirrored(self.key)?;
        let end = self.end_after_catching_up(&upstream, findings)?;
        let harm = skipped_messages(mirror.info.state.reached_sequence(), end)?;
        let reason = format!(
            "it is ahead of sequence {end} of {}, so {harm}, and it has the only copy of the later ones",
            situation.label(&upstream)
        );
        // A reader moves it ahead again after it was set back, but its snapshot stays damaged.
        let may_be_damaged =
            findings[&upstream].backup.is_none() && is_set_back_by_server(&situation.last, mirror);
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
