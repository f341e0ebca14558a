//! Finds restored mirrors, and restored streams with sources, that are ahead of their upstream, or of another history than it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{FutureExt as _, StreamExt as _};
use serde_json::{Map, Value};
use tokio::time::{Instant, timeout_at};

use super::backup_span::BackupSpan;
use super::restore_plan::RestorePlan;
use super::search_budget::SearchBudget;
use super::sourcing_consumers::Reader;
use super::stream_backup::StreamBackup;
use super::target_account::TargetAccount;
use super::upstream_history::{
    StayingUpstream, describe_doubt, fit_backups, read_last_copied, with_removed,
};
use crate::backup::error::Result;
use crate::copies::{UpstreamName, recreation_warning, skipped_messages};
use crate::jetstream::{Connection, ConsumerList, StreamInfo};
use lifeboat_archive::model::continuity::{CopyDoubt, Fit, LastCopied};
use lifeboat_archive::model::copy_configs;
use lifeboat_archive::offline::{SourcePositions, is_mirror};

pub(super) const MAX_CONCURRENT: usize = 16;
/// How long the requests of one check may take together. A lost region must not delay a restore for long.
pub(crate) const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// The remedy for a mirror that is ahead. A mirror cannot be moved back.
pub(super) const RECREATE_MIRROR: &str = "delete the mirror and create it again";

/// Returns the remedy for a source that is ahead. Servers keep one position for each filter of a source.
pub(crate) fn restart_source(upstream_last: u64) -> String {
    format!(
        "give that source another filter_subject (or other subject_transforms, if it has those) and opt_start_seq {}; for a queue as upstream, remove the source in one update and add it in the next. If the upstream has got messages since it went back, start at the first of those. Or back up the stream, delete it and create it again",
        upstream_last.saturating_add(1)
    )
}

/// Why a restored copy can skip messages of an upstream.
#[derive(Debug)]
#[non_exhaustive]
pub struct Misfit {
    /// The harm and its remedy.
    pub text: String,
    /// Whether the harm is known. Otherwise nothing rules it out.
    pub is_certain: bool,
}

/// An upstream of a restored stream.
struct Upstream<'a> {
    label: String,
    key: String,
    state: UpstreamState<'a>,
}

/// What is known of an upstream.
pub(crate) enum UpstreamState<'a> {
    /// It will end at this sequence. Its backup is set unless that was taken together with that of the copy.
    Restored(u64, Option<&'a StreamBackup>),
    Staying(Box<StayingUpstream>),
    /// Any replica responds then, and it may be behind.
    Leaderless(Box<StreamInfo>),
    Absent,
    /// The reason.
    Unknown(String),
}

impl<'a> UpstreamState<'a> {
    /// Describes a stream that has the history of its `backup`, and ends at a sequence or at the end of that.
    pub(crate) fn restored(
        (backup, end): (&'a StreamBackup, u64),
        copy: &StreamBackup,
        span: &BackupSpan,
    ) -> Self {
        let other = (!span.has_both([copy, backup])).then_some(backup);
        Self::Restored(end.max(backup.last_sequence()), other)
    }

    /// Describes a stream that exists, and is not restored. `reader` is a login that reaches it.
    pub(crate) fn of(info: StreamInfo, reader: Option<Connection>) -> Self {
        match info.is_from_leader() {
            true => Self::Staying(Box::new(StayingUpstream { info, reader })),
            false => Self::Leaderless(Box::new(info)),
        }
    }
}

impl<'a> Upstream<'a> {
    fn new(name: UpstreamName<'_>, state: UpstreamState<'a>) -> Self {
        Self {
            label: name.label(),
            key: name.header_key(),
            state,
        }
    }

    fn end(&self) -> Option<u64> {
        match &self.state {
            UpstreamState::Restored(end, _) => Some(*end),
            UpstreamState::Staying(one) => Some(one.info.state.last_seq),
            UpstreamState::Leaderless(_) | UpstreamState::Absent | UpstreamState::Unknown(_) => {
                None
            }
        }
    }

    /// Returns its state, if it exists and is not restored.
    fn info(&self) -> Option<&StreamInfo> {
        match &self.state {
            UpstreamState::Staying(one) => Some(&one.info),
            UpstreamState::Leaderless(info) => Some(info),
            UpstreamState::Restored(..) | UpstreamState::Absent | UpstreamState::Unknown(_) => None,
        }
    }

    /// Says what a copy can skip that has this upstream up to `position`.
    async fn judge(
        &self,
        (backup, plan): (&StreamBackup, &mut RestorePlan),
        (position, copied): (u64, &LastCopied),
        (consumers, budget): (Option<&ConsumerList>, &SearchBudget),
    ) -> Option<Misfit> {
        let label = &self.label;
        let copy = format!("it has copied {label} up to sequence {position}");
        let upstream_retention = self.info().map(|info| info.settings().retention());
        let warning = recreation_warning(
            plan.settings().retention(),
            upstream_retention.unwrap_or_default(),
        );
        let ahead = (self.end()).and_then(|end| Some((end, skipped_messages(position, end)?)));
        let recreate = format!("create this stream again in place of its restore{warning}");
        let unknown = |reason: &str| {
            format!(
                "{copy}, and it is unknown whether that stream was rolled back or created again ({reason}); if so, it keeps other messages in place of those of that stream"
            )
        };
        let unread = |reason: &str| {
            unknown(reason)
                + ". With the logins of both accounts, `lifeboat triage` compares the messages that it has"
        };
        let judged = match (&self.state, ahead) {
            (_, Some((end, harm))) => {
                let remedy = match is_mirror(&plan.config) {
                    true => String::from(RECREATE_MIRROR),
                    false => restart_source(end),
                };
                Ok(format!(
                    "{copy}, but that stream ends at {end}, so {harm}; restore a newer backup of {label}, or {remedy}{warning}"
                ))
            }
            (UpstreamState::Absent, None) => {
                plan.notes.push(format!(
                    "{copy}, but that stream does not exist; restore it before clients create it, or this stream skips as many \
                     of its new messages"
                ));
                return None;
            }
            (UpstreamState::Restored(_, other), None) => {
                let remedy = format!("restore backups of one time, or {recreate}");
                match fit_backups(copied, backup, (*other)?).await {
                    Fit::Continues => return None,
                    Fit::Parted => Ok(format!(
                        "{copy}, but the backup of that stream has other messages there; {remedy}"
                    )),
                    Fit::Unknown(doubt) => {
                        Err(format!("{}; {remedy}", unknown(describe_doubt(doubt))))
                    }
                }
            }
            (UpstreamState::Staying(one), None) => match one.fit(copied, budget).await {
                Fit::Continues => {
                    let reader = Reader::of(plan, backup.files.origin().account, position);
                    Err(one.find_stall(&reader, consumers)?)
                }
                Fit::Parted => Ok(format!(
                    "{copy}, but that stream has other messages there now, which it will not receive; restore {label} too, or {recreate}"
                )),
                Fit::Unknown(doubt @ CopyDoubt::Unrelated) => Err(format!(
                    "{}; restore {label} too, or {recreate}",
                    unknown(describe_doubt(doubt))
                )),
                Fit::Unknown(doubt) => Err(unread(describe_doubt(doubt))),
            },
            (UpstreamState::Leaderless(_), None) => Err(unread("it has no leader")),
            (UpstreamState::Unknown(reason), None) => Err(unread(reason)),
        };
        Some(Misfit {
            is_certain: judged.is_ok(),
            text: judged.unwrap_or_else(|text| text),
        })
    }
}

/// Adds what each stream can skip of its upstreams.
pub(super) async fn check_upstreams(
    target: &TargetAccount,
    streams: &mut [(&StreamBackup, &mut RestorePlan)],
    span: &BackupSpan,
) -> Result<()> {
    let (mut readers, budget) = (Vec::new(), &SearchBudget::new(CHECK_TIMEOUT));
    for (index, upstreams) in find_upstreams(target, streams, span).await {
        let (backup, plan) = &mut streams[index];
        let misfits = compare(backup, plan, &upstreams, budget).await?;
        add_harms(plan, misfits);
        let own = readers_of(plan, backup.files.origin().account);
        let own = own.filter(|(name, _)| name.api.is_none());
        readers.extend(own.map(|(name, reader)| (name.name.to_owned(), reader)));
    }
    let mut plans = BTreeMap::from_iter(
        streams
            .iter_mut()
            .map(|(_, plan)| (plan.stream.clone(), plan)),
    );
    for (upstream, reader) in readers {
        if let Some(plan) = plans.get_mut(&upstream) {
            plan.advance_consumer_of(&reader);
        }
    }
    Ok(())
}

/// Returns the positions of a restored copy in an account, each after the upstream that it fits.
pub(crate) fn readers_of(
    plan: &RestorePlan,
    account: Option<String>,
) -> impl Iterator<Item = (UpstreamName<'_>, Reader)> {
    distinct_upstreams(plan).filter_map(move |name| {
        let position = *plan.positions.get(&name.header_key())?;
        Some((name, Reader::of(plan, account.clone(), position)))
    })
}

/// Like [`check_upstreams`], for the upstreams that only the plan of a system knows.
pub(crate) async fn check_linked_upstreams<'a>(
    (backup, plan): (&StreamBackup, &mut RestorePlan),
    state_of: impl Fn(UpstreamName<'_>) -> Option<UpstreamState<'a>>,
    budget: &SearchBudget,
) -> Result<()> {
    let upstreams = Vec::from_iter(
        distinct_upstreams(plan).filter_map(|name| Some(Upstream::new(name, state_of(name)?))),
    );
    let misfits = compare(backup, plan, &upstreams, budget).await?;
    add_harms(plan, misfits);
    Ok(())
}

/// Compares the backup of a copy, which is restored with `config`, with those of its upstreams. Each of these follows the
/// configuration of its mirror or source.
///
/// # Errors
/// If the backup of the copy can't be read.
pub async fn find_misfits(
    (backup, config): (&StreamBackup, &Map<String, Value>),
    upstreams: &[(&Value, &StreamBackup)],
    span: &BackupSpan,
) -> Result<Vec<Misfit>> {
    let mut plan = RestorePlan::new(backup.stream().to_owned(), config.clone());
    plan.last_sequence = backup.scan.last_sequence;
    let upstreams = Vec::from_iter(distinct_upstreams(&plan).filter_map(|name| {
        let mut all = upstreams.iter();
        let (_, other) = all.find(|(link, _)| UpstreamName::of(link) == Some(name))?;
        let state = UpstreamState::restored((other, 0), backup, span);
        Some(Upstream::new(name, state))
    }));
    let budget = &SearchBudget::new(CHECK_TIMEOUT);
    compare(backup, &mut plan, &upstreams, budget).boxed().await
}

fn add_harms(plan: &mut RestorePlan, misfits: Vec<Misfit>) {
    for misfit in misfits {
        plan.add_harm(Some(misfit.text));
    }
}

/// Several sources can have one upstream.
fn distinct_upstreams(plan: &RestorePlan) -> impl Iterator<Item = UpstreamName<'_>> {
    let mut keys = BTreeSet::new();
    UpstreamName::all_of(&plan.config).filter(move |name| keys.insert(name.header_key()))
}

/// Returns the keys of the upstreams whose sources keep their positions. One that is restored with other filters has none.
fn kept_sources(backup: &StreamBackup, plan: &RestorePlan) -> BTreeSet<String> {
    let saved = backup.files.config().into_iter().flat_map(copy_configs);
    let saved = BTreeSet::from_iter(saved.map(SourcePositions::key));
    let kept = copy_configs(&plan.config).filter(|one| saved.contains(&SourcePositions::key(one)));
    (kept.filter_map(UpstreamName::of))
        .map(UpstreamName::header_key)
        .collect()
}

async fn compare(
    backup: &StreamBackup,
    plan: &mut RestorePlan,
    upstreams: &[Upstream<'_>],
    budget: &SearchBudget,
) -> Result<Vec<Misfit>> {
    let (is_mirror, kept) = (is_mirror(&plan.config), kept_sources(backup, plan));
    let is_compared = |one: &Upstream<'_>| {
        matches!(
            one.state,
            UpstreamState::Staying(_) | UpstreamState::Restored(_, Some(_))
        )
    };
    let keys = (upstreams.iter()).map(|one| (!is_mirror).then(|| one.key.clone()));
    let copied = match upstreams.iter().any(|one| !is_mirror || is_compared(one)) {
        true => read_last_copied(backup, keys.collect()).await?,
        false => vec![LastCopied::default(); upstreams.len()],
    };
    let mut misfits = Vec::new();
    for (upstream, copied) in upstreams.iter().zip(copied) {
        plan.upstream_end = upstream.end().filter(|_| is_mirror).unwrap_or(0);
        let copied = with_removed(copied, backup, (!is_mirror).then_some(&upstream.key))?;
        let position = if is_mirror {
            plan.last_sequence
        } else {
            copied.sequence
        };
        let mut consumers = None;
        if let UpstreamState::Staying(one) = &upstream.state {
            consumers = one.list_consumers(budget).await;
        }
        if let Some(info) = upstream.info() {
            plan.guard_waiting_jobs(info, consumers.as_ref());
            plan.guard_taken_jobs(backup, (&upstream.key, info), position);
        }
        if position > 0 && (is_mirror || kept.contains(&upstream.key)) {
            let judged = upstream.judge(
                (backup, plan),
                (position, &copied),
                (consumers.as_ref(), budget),
            );
            let misfit = judged.await;
            if misfit.is_none() {
                plan.positions.insert(upstream.key.clone(), position);
            }
            misfits.extend(misfit);
        }
    }
    Ok(misfits)
}

/// Returns the upstreams, by the index of their copy.
async fn find_upstreams<'a>(
    target: &TargetAccount,
    streams: &[(&'a StreamBackup, &mut RestorePlan)],
    span: &BackupSpan,
) -> BTreeMap<usize, Vec<Upstream<'a>>> {
    let restored =
        (streams.iter()).map(|(backup, plan)| (&*plan.stream, (*backup, plan.last_sequence)));
    let restored = BTreeMap::from_iter(restored);
    let deadline = Instant::now() + CHECK_TIMEOUT;
    let mut requests = Vec::new();
    for (index, (backup, plan)) in streams.iter().enumerate() {
        for name in distinct_upstreams(plan) {
            let saved = restored.get(name.name).filter(|_| name.api.is_none());
            let saved = saved.map(|other| UpstreamState::restored(*other, backup, span));
            if name.exporter(&target.connection).is_none() {
                requests.push(async move { (index, request(target, name, saved, deadline).await) });
            }
        }
    }
    let mut responses = futures_util::stream::iter(requests).buffered(MAX_CONCURRENT);
    let mut upstreams = BTreeMap::<usize, Vec<_>>::new();
    while let Some((index, upstream)) = responses.next().await {
        upstreams.entry(index).or_default().push(upstream);
    }
    upstreams
}

/// An upstream that is restored too needs no request.
async fn request<'a>(
    target: &TargetAccount,
    name: UpstreamName<'_>,
    restored: Option<UpstreamState<'a>>,
    deadline: Instant,
) -> Upstream<'a> {
    if let Some(state) = restored {
        return Upstream::new(name, state);
    }
    let reader = name.through(&target.connection);
    let state = match timeout_at(deadline, reader.stream_info(name.name)).await {
        Ok(Ok(info)) => UpstreamState::of(info, Some(reader)),
        Ok(Err(error)) if error.is_stream_not_found() => UpstreamState::Absent,
        Ok(Err(error)) => UpstreamState::Unknown(error.to_string()),
        Err(_) => UpstreamState::Unknown(String::from("no response in time")),
    };
    Upstream::new(name, state)
}
