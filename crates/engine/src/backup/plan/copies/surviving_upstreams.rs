//! Finds restored mirrors, and restored streams with sources, that are ahead of their upstream, or of another history than it.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{FutureExt as _, StreamExt as _};
use serde_json::{Map, Value};
use tokio::time::{Instant, timeout_at};

use crate::backup::plan::backup_span::BackupSpan;
use crate::backup::plan::restore_plan::{Action, RestorePlan};

use super::upstream_history::{read_last_copied, with_removed};
use super::upstream_state::{SavedCopy, Upstream, UpstreamState};
use crate::backup::error::Result;
use crate::backup::plan::target_account::TargetAccount;
use crate::backup::stream_backup::StreamBackup;
use crate::copies::UpstreamName;
use crate::links::{CHECK_TIMEOUT, Doubt, Reader, SearchBudget, Verdict};
use lifeboat_archive::internal::offline::{SourcePositions, is_mirror};
use lifeboat_model::internal::continuity::LastCopied;
use lifeboat_model::internal::copy_configs;
use lifeboat_model::internal::finding::topics;

pub(super) const MAX_CONCURRENT: usize = 16;

/// Why a restored copy can skip messages of an upstream.
#[derive(Debug)]
pub struct Misfit {
    /// The harm and its remedy.
    pub text: String,
    /// Whether the harm is known. Otherwise nothing rules it out.
    pub is_certain: bool,
    /// Whether the upstream is not restored too.
    has_staying_upstream: bool,
}

/// Adds what each stream can skip of its upstreams.
pub(crate) async fn check_upstreams(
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
        Some((name, plan.reader_at(account.clone(), position)))
    })
}

/// Like [`check_upstreams`], for the upstreams that only the plan of a system knows.
pub(crate) async fn check_linked_upstreams<'a>(
    backup: &StreamBackup,
    plan: &mut RestorePlan,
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
    backup: &StreamBackup,
    config: &Map<String, Value>,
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

/// A missing copy is restored even if it does not fit, because that loses nothing. One with messages may follow an upstream that stays.
fn add_harms(plan: &mut RestorePlan, misfits: Vec<Misfit>) {
    let has_messages = plan
        .existing
        .as_ref()
        .is_some_and(|existing| existing.messages > 0);
    // A copy that gets only its own messages back has had the misfit before.
    let is_intact = plan
        .newer
        .family
        .as_ref()
        .is_some_and(|family| family.is_intact);
    for misfit in misfits {
        if misfit.is_certain
            && !is_intact
            && misfit.has_staying_upstream
            && has_messages
            && plan.action == Action::Replace
        {
            plan.findings.add(topics::UNFITTING_COPY, misfit.text);
        } else {
            plan.add_harm(Some(misfit.text));
        }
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
        plan.guard_live_jobs(upstream);
        plan.guard_silent_upstream(upstream);
        if let Some(info) = upstream.info() {
            plan.guard_waiting_jobs(info, consumers.as_ref());
            plan.guard_taken_jobs(backup, &upstream.key, info, position);
        }
        let family = plan.newer.family.as_ref();
        // The recovery has read an upstream in another account with the login of that.
        let is_unread = upstream.info().is_none();
        let is_realigned = family.is_some_and(|family| {
            family.realigns(&upstream.key)
                || (is_unread && family.fitted_upstreams.contains(&upstream.key))
        });
        if position == 0 || is_realigned || !(is_mirror || kept.contains(&upstream.key)) {
            continue;
        }

        let copy = SavedCopy {
            backup,
            reader: plan.reader_at(backup.files.origin().account, position),
            last: copied,
        };
        let verdict = upstream.judge(&copy, consumers.as_ref(), budget).await;
        if verdict == Verdict::Unknown(Doubt::AbsentUpstream) {
            // The upstream can be restored next.
            plan.findings.add(
                topics::RELATED_STREAM,
                upstream.describe(&verdict, plan, position),
            );
        } else if verdict != Verdict::Follows {
            misfits.push(Misfit {
                text: upstream.describe(&verdict, plan, position),
                is_certain: matches!(verdict, Verdict::Skips(_) | Verdict::Parted(_)),
                has_staying_upstream: matches!(upstream.state, UpstreamState::Staying(_)),
            });
            continue;
        }
        plan.positions.insert(upstream.key.clone(), position);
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
