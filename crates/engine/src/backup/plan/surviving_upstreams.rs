//! Finds restored mirrors, and restored streams with sources, that are ahead of their upstream, or of another history than it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::StreamExt as _;
use tokio::time::{Instant, timeout_at};

use super::restore_plan::RestorePlan;
use super::search_budget::SearchBudget;
use super::stream_backup::StreamBackup;
use super::target_account::TargetAccount;
use super::upstream_history::{LastCopied, StayingUpstream};
use crate::backup::error::Result;
use crate::copies::{UpstreamName, recreation_warning, skipped_messages};
use crate::jetstream::{Connection, StreamInfo};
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
        "give that source another filter_subject (or other subject_transforms, if it has those) and opt_start_seq {}, or back up the stream, delete it and create it again",
        upstream_last.saturating_add(1)
    )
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
    Absent,
    /// The reason.
    Unknown(String),
}

impl UpstreamState<'_> {
    /// Describes a stream that exists, and is not restored. `reader` is a login that reaches it.
    pub(crate) fn of(info: StreamInfo, reader: Option<Connection>) -> Self {
        match info.is_from_leader() {
            true => Self::Staying(Box::new(StayingUpstream { info, reader })),
            // Any replica responds then, and it may be behind.
            false => Self::Unknown(String::from("it has no leader")),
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
            UpstreamState::Absent | UpstreamState::Unknown(_) => None,
        }
    }

    /// Adds what a copy can skip that has this upstream up to `position`.
    async fn judge(
        &self,
        plan: &mut RestorePlan,
        (position, copied): (u64, &LastCopied),
        budget: &SearchBudget,
    ) {
        let label = &self.label;
        let copy = format!("it has copied {label} up to sequence {position}");
        let warning = recreation_warning(plan.text("retention"));
        let ahead = (self.end()).and_then(|end| Some((end, skipped_messages(position, end)?)));
        let fits = match (&self.state, ahead) {
            (_, Some((end, harm))) => {
                let remedy = match is_mirror(&plan.config) {
                    true => String::from(RECREATE_MIRROR),
                    false => restart_source(end),
                };
                return plan.add_harm(Some(format!(
                    "{copy}, but that stream ends at {end}, so {harm}; restore a newer backup of {label}, or {remedy}{warning}"
                )));
            }
            (UpstreamState::Absent, None) => {
                return plan.notes.push(format!(
                    "{copy}, but that stream does not exist; restore it before clients create it, or this stream skips as many \
                     of its new messages"
                ));
            }
            (UpstreamState::Restored(_, None), None) => Ok(true),
            (UpstreamState::Restored(_, Some(backup)), None) => {
                let differs = copied.compare_with(backup).await == Some(false);
                return plan.add_harm(differs.then(|| format!(
                    "{copy}, but the backup of that stream has other messages there; restore backups of one time, or \
                     create this stream again in place of its restore{warning}"
                )));
            }
            (UpstreamState::Staying(one), None) => one.has_history(copied, budget).await,
            (UpstreamState::Unknown(reason), None) => Err(reason.as_str()),
        };
        plan.add_harm(match fits {
            Ok(true) => None,
            Ok(false) => Some(format!(
                "{copy}, but that stream has other messages there now, which it will not receive; restore {label} too, or \
                 create this stream again in place of its restore{warning}"
            )),
            Err(reason) => Some(format!(
                "{copy}, and it is unknown whether that stream was rolled back or created again since ({reason}); if so, it \
                 skips new messages. With the logins of both accounts, `lifeboat triage` compares the messages that it has"
            )),
        });
    }
}

/// Adds what each stream can skip of its upstreams. Returns the last sequence of the upstream of each mirror.
pub(super) async fn check_upstreams(
    target: &TargetAccount,
    streams: &mut [(&StreamBackup, &mut RestorePlan)],
    is_one_backup: bool,
) -> Result<BTreeMap<String, u64>> {
    let (mut ends, budget) = (BTreeMap::new(), &SearchBudget::new(CHECK_TIMEOUT));
    for (index, upstreams) in find_upstreams(target, streams, is_one_backup).await {
        let (backup, plan) = &mut streams[index];
        let end = upstreams.first().filter(|_| is_mirror(&plan.config));
        ends.extend((end.and_then(Upstream::end)).map(|end| (plan.stream.clone(), end)));
        compare(backup, plan, &upstreams, budget).await?;
    }
    Ok(ends)
}

/// Like [`check_upstreams`], for the upstreams that only the plan of a system knows.
pub(crate) async fn check_linked_upstreams(
    (backup, plan): (&StreamBackup, &mut RestorePlan),
    state_of: impl Fn(UpstreamName<'_>) -> Option<UpstreamState<'static>>,
    budget: &SearchBudget,
) -> Result<()> {
    let upstreams = Vec::from_iter(
        distinct_upstreams(plan).filter_map(|name| Some(Upstream::new(name, state_of(name)?))),
    );
    compare(backup, plan, &upstreams, budget).await
}

/// Several sources can have one upstream.
fn distinct_upstreams(plan: &RestorePlan) -> impl Iterator<Item = UpstreamName<'_>> {
    let mut keys = BTreeSet::new();
    UpstreamName::all_of(&plan.config).filter(move |name| keys.insert(name.header_key()))
}

/// A source that is restored with other filters has no position.
fn keeps_source(backup: &StreamBackup, plan: &RestorePlan, key: &str) -> bool {
    let saved = backup.files.config().into_iter().flat_map(copy_configs);
    let saved = BTreeSet::from_iter(saved.map(SourcePositions::key));
    copy_configs(&plan.config).any(|one| {
        UpstreamName::of(one).is_some_and(|name| name.header_key() == key)
            && saved.contains(&SourcePositions::key(one))
    })
}

async fn compare(
    backup: &StreamBackup,
    plan: &mut RestorePlan,
    upstreams: &[Upstream<'_>],
    budget: &SearchBudget,
) -> Result<()> {
    let is_mirror = is_mirror(&plan.config);
    let is_compared = |one: &Upstream<'_>| {
        matches!(
            one.state,
            UpstreamState::Staying(_) | UpstreamState::Restored(_, Some(_))
        )
    };
    let keys = (upstreams.iter()).map(|one| (!is_mirror).then(|| one.key.clone()));
    let copied = match upstreams.iter().any(|one| !is_mirror || is_compared(one)) {
        true => LastCopied::read(backup, keys.collect()).await?,
        false => vec![LastCopied::default(); upstreams.len()],
    };
    for (upstream, copied) in upstreams.iter().zip(copied) {
        let copied = copied.with_removed(backup, (!is_mirror).then_some(&upstream.key))?;
        let position = if is_mirror {
            plan.last_sequence
        } else {
            copied.sequence
        };
        if position > 0 && (is_mirror || keeps_source(backup, plan, &upstream.key)) {
            upstream.judge(plan, (position, &copied), budget).await;
        }
    }
    Ok(())
}

/// Returns the upstreams, by the index of their copy.
async fn find_upstreams<'a>(
    target: &TargetAccount,
    streams: &[(&'a StreamBackup, &mut RestorePlan)],
    is_one_backup: bool,
) -> BTreeMap<usize, Vec<Upstream<'a>>> {
    let restored = BTreeMap::from_iter(streams.iter().map(|(backup, plan)| {
        let end = plan.last_sequence.max(backup.last_sequence());
        (&*plan.stream, (end, (!is_one_backup).then_some(*backup)))
    }));
    let deadline = Instant::now() + CHECK_TIMEOUT;
    let mut requests = Vec::new();
    for (index, (_, plan)) in streams.iter().enumerate() {
        for name in distinct_upstreams(plan) {
            let saved = restored
                .get(name.name)
                .filter(|_| name.api.is_none())
                .copied();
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
    restored: Option<(u64, Option<&'a StreamBackup>)>,
    deadline: Instant,
) -> Upstream<'a> {
    if let Some((end, backup)) = restored {
        return Upstream::new(name, UpstreamState::Restored(end, backup));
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
