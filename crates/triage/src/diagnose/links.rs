//! Turns the verdicts on the links of a mirror or a stream with sources into diagnoses.

use serde_json::Value;

use super::stream::Stream;
use crate::diagnosis::Diagnosis;
use crate::options::TriageOptions;
use crate::result::Case::Unknown;
use crate::situation::Situation;
use lifeboat_client::internal::reader_of;
use lifeboat_engine::internal::copies::{StreamKey, UpstreamName};
use lifeboat_engine::internal::links::{
    Comparison, Position, Stall, Verdict, describe_reset, describe_surplus, is_set_back_by_server,
    recreation_warning, restart_source,
};
use lifeboat_model::internal::{RetentionPolicy, count};

/// Why a stream whose replicas agree is not known to be healthy, with its description.
pub(super) enum Oddity {
    /// A copy does not hear from its upstream. A restart can explain that.
    Silence(String),
    Other(String),
}

/// The verdict on the link of a copy to one upstream.
struct JudgedLink<'a> {
    name: UpstreamName<'a>,
    /// Not set if the upstream is outside of the system.
    upstream: Option<StreamKey>,
    verdict: Verdict,
}

/// Returns an upstream of a stream in an account. The imports are read only for the copies that exist, and the backups of the
/// system have the others.
pub(crate) fn resolve_saved(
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

        let mut link = situation.links().link(key, name);
        // Servers answer a survey at different moments, so a mirror is ahead only if it was so before its upstream was read.
        if situation.links().mirrored(key).is_some() {
            let earlier = situation.seen_first(key);
            link.position = earlier.map_or(Position::Unknown, |seen| {
                Position::At(seen.info.state.reached_sequence())
            });
        }
        // Logins add what the surveys do not show.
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
    pub(super) fn find_broken_link(self) -> Option<Oddity> {
        let configs = self.situation.seen(self.key)?.info.settings().links();
        let links = Vec::from_iter(configs.filter_map(|config| self.judge_link(config)));

        (links.iter().find_map(|link| self.describe_fork(link)))
            .or_else(|| links.iter().find_map(|link| self.describe_lead(link)))
            .or_else(|| self.describe_lacking_import())
            .map(Oddity::Other)
            .or_else(|| self.describe_silence().map(Oddity::Silence))
            .or_else(|| self.describe_waiting_consumer().map(Oddity::Other))
            .or_else(|| {
                links
                    .iter()
                    .find_map(|link| self.describe_stall(link))
                    .map(Oddity::Other)
            })
    }

    /// Returns the upstream of a mirror that is ahead of it, or has other messages at its sequences.
    pub(crate) fn parted_upstream(self) -> Option<StreamKey> {
        let config = self.situation.seen(self.key)?.info.settings().mirror()?;
        let link = self.judge_link(config)?;
        let has_parted =
            matches!(link.verdict, Verdict::Parted(_)) || link.verdict.lead().is_some();
        link.upstream.filter(|_| has_parted)
    }

    /// Returns a running mirror of this stream that has messages.
    pub(crate) fn find_filled_mirror(self) -> Option<&'a StreamKey> {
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

    fn describe_lead(self, link: &JudgedLink<'_>) -> Option<String> {
        let Self { situation, key, .. } = self;
        let (lead, upstream) = link.verdict.lead().zip(link.upstream.as_ref())?;
        let (copy, label) = (situation.seen(key)?, situation.label(upstream));
        let is_mirror = copy.info.mirror.is_some();

        let kind = if is_mirror { "upstream" } else { "source" };
        let state = format!("it is ahead of its {kind} {label}");
        if situation.has_certain_loss(upstream) {
            return Some(format!(
                "{state}, which has lost messages; keep it, because it can have their only copy"
            ));
        }
        // A reader moves a mirror ahead again after it was set back, but its snapshot stays damaged.
        let remedy = if !is_mirror {
            format!("{}{}", self.advice_to_wait(), restart_source(lead.end))
        } else if is_set_back_by_server(&situation.observed.last, copy) {
            String::from("keep a copy of its disk, delete it, and restore or create it again")
        } else {
            String::from(
                "it has the only copy of the later ones: back it up, delete it, and create it again",
            )
        };
        Some(format!(
            "{state}, so {}; {remedy}{}",
            lead.describe(),
            self.deletion_warning()
        ))
    }

    fn describe_lacking_import(self) -> Option<String> {
        let observed = &self.situation.observed;
        let lack = observed.imports.find_lacking(&observed.last, self.key)?;
        Some(format!("it {lack}"))
    }

    fn describe_silence(self) -> Option<String> {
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
    pub(super) fn judge_surplus(self) -> Option<Diagnosis> {
        let Self { situation, key, .. } = self;
        let surplus = (situation.surpluses.get(key)).filter(|_| !self.is_dismissed())?;
        let detail = format!(
            "{}, or pass --accept{}",
            describe_surplus(*surplus),
            self.deletion_warning()
        );
        Some(self.acceptable(Diagnosis::new(Unknown, detail), None))
    }
}
