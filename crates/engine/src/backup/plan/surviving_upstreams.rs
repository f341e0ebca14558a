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
use crate::copies::{StreamKey, UpstreamName, skipped_messages};
use crate::jetstream::Connection;
use lifeboat_archive::offline::is_mirror;

pub(super) const MAX_CONCURRENT: usize = 16;
/// How long the requests of one check may take together. A lost region must not delay a restore for long.
pub(crate) const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// The remedy for a mirror that is ahead. A mirror cannot be moved back.
pub(super) const RECREATE_MIRROR: &str = "delete the mirror and create it again";

const RECREATE_COPY: &str = "create this stream again in place of its restore";

/// Returns the remedy for a source that is ahead. Servers keep one position for each filter of a source.
pub(crate) fn restart_source(upstream_last: u64) -> String {
    format!(
        "give that source another filter_subject (or other subject_transforms, if it has those) and opt_start_seq {}, or back up the stream, delete it and create it again",
        upstream_last.saturating_add(1)
    )
}

/// An upstream of a restored stream, with its last sequence or the reason why that is unknown.
struct Upstream {
    label: String,
    key: String,
    last: Result<u64, String>,
    staying: Option<StayingUpstream>,
}

/// Adds a note for each upstream that a stream is ahead of. Returns the last sequence of the upstream of each mirror.
pub(super) async fn check_upstreams(
    target: &TargetAccount,
    streams: &mut [(&StreamBackup, &mut RestorePlan)],
) -> Result<BTreeMap<String, u64>> {
    let (mut ends, budget) = (BTreeMap::new(), &SearchBudget::new(CHECK_TIMEOUT));
    for (index, upstreams) in find_upstreams(target, streams).await {
        let (backup, plan) = &mut streams[index];
        let end = compare(backup, plan, upstreams, budget).await?;
        ends.extend(end.map(|end| (plan.stream.clone(), end)));
    }
    Ok(ends)
}

/// Like [`check_upstreams`], for the upstreams in other accounts of a system. They will have these last sequences.
pub(crate) async fn check_linked_upstreams(
    connection: &Connection,
    backup: &StreamBackup,
    plan: &mut RestorePlan,
    (ends, staying): (
        &BTreeMap<StreamKey, u64>,
        &BTreeMap<StreamKey, StayingUpstream>,
    ),
    budget: &SearchBudget,
) -> Result<()> {
    let upstreams = Vec::from_iter(UpstreamName::all_of(&plan.config).filter_map(|name| {
        let key = name.api.and(name.key(connection))?;
        let last = ends.get(&key).copied();
        let last = last.ok_or_else(|| String::from("it is not restored, and no server has it"));
        Some(Upstream {
            label: name.label(),
            key: name.header_key(),
            last,
            staying: staying.get(&key).cloned(),
        })
    }));
    compare(backup, plan, upstreams, budget).await.map(drop)
}

/// Returns the last sequence of the upstream if the stream is a mirror.
async fn compare(
    backup: &StreamBackup,
    plan: &mut RestorePlan,
    upstreams: Vec<Upstream>,
    budget: &SearchBudget,
) -> Result<Option<u64>> {
    let mut end = None;
    let is_mirror = is_mirror(&plan.config);
    let keys = (upstreams.iter()).map(|one| (!is_mirror).then(|| one.key.clone()));
    let copied = match upstreams
        .iter()
        .any(|one| !is_mirror || one.staying.is_some())
    {
        true => LastCopied::read(backup, keys.collect()).await?,
        false => vec![LastCopied::default(); upstreams.len()],
    };
    for (upstream, mut copied) in upstreams.into_iter().zip(copied) {
        let Upstream {
            label,
            key,
            last,
            staying,
        } = upstream;
        if staying.is_some() {
            copied = copied.with_removed(backup, &key)?;
        }
        let position = if is_mirror {
            plan.last_sequence
        } else {
            copied.sequence
        };
        let last = match last {
            Ok(last) => last,
            Err(_) if position == 0 => continue,
            Err(reason) => {
                plan.notes.push(format!(
                    "it is unknown whether it is ahead of its upstream {label} ({reason}); it skips messages if \
                     that stream ends before sequence {position}"
                ));
                continue;
            }
        };
        let remedy = if is_mirror {
            end = Some(last);
            String::from(RECREATE_MIRROR)
        } else {
            restart_source(last)
        };
        plan.add_harm(skipped_messages(position, last).map(|harm| {
            format!(
                "it has copied {label} up to sequence {position}, but that stream ends at {last}, so {harm}; \
                 restore a newer backup of {label}, or {remedy}"
            )
        }));
        if let Some(staying) = staying.filter(|_| position <= last) {
            let outcome = staying.has_begun_again(&copied, budget).await;
            note_history(plan, (&label, position), outcome);
        }
    }
    Ok(end)
}

fn note_history(
    plan: &mut RestorePlan,
    (label, position): (&str, u64),
    has_begun_again: Result<bool, &str>,
) {
    match has_begun_again {
            Ok(has_begun_again) => plan.add_harm(has_begun_again.then(|| {
                format!(
                    "it has copied {label} up to sequence {position}, but that stream has other messages there now, which \
                     it will not receive; restore {label} too, or {RECREATE_COPY}"
                )
            })),
            Err(reason) => plan.notes.push(format!(
                "it is unknown whether its upstream {label} was rolled back or created again ({reason}); if so, it skips \
                 the new messages up to sequence {position}"
            )),
        }
}

/// Returns the upstreams that are restored or may exist, by the index of their copy.
async fn find_upstreams(
    target: &TargetAccount,
    streams: &[(&StreamBackup, &mut RestorePlan)],
) -> BTreeMap<usize, Vec<Upstream>> {
    let restored = streams.iter().map(|(backup, plan)| {
        (
            plan.stream.as_str(),
            plan.last_sequence.max(backup.last_sequence()),
        )
    });
    let restored: BTreeMap<&str, u64> = restored.collect();
    let deadline = Instant::now() + CHECK_TIMEOUT;
    let mut requests = Vec::new();
    for (index, (_, plan)) in streams.iter().enumerate() {
        let mut keys = BTreeSet::new();
        for name in UpstreamName::all_of(&plan.config) {
            let end = restored
                .get(name.name)
                .filter(|_| name.api.is_none())
                .copied();
            if name.exporter(&target.connection).is_none() && keys.insert(name.header_key()) {
                requests.push(async move { (index, request(target, name, end, deadline).await) });
            }
        }
    }
    let mut responses = futures_util::stream::iter(requests).buffered(MAX_CONCURRENT);
    let mut upstreams = BTreeMap::<usize, Vec<Upstream>>::new();
    while let Some((index, upstream)) = responses.next().await {
        upstreams.entry(index).or_default().extend(upstream);
    }
    upstreams
}

/// An upstream that is restored too needs no request: it ends at `restored_end`.
async fn request(
    target: &TargetAccount,
    name: UpstreamName<'_>,
    restored_end: Option<u64>,
    deadline: Instant,
) -> Option<Upstream> {
    let (reader, mut staying) = (name.through(&target.connection), None);
    let last = match restored_end {
        Some(end) => Ok(end),
        None => match timeout_at(deadline, reader.stream_info(name.name)).await {
            // Without a leader any replica responds, and it may be behind.
            Ok(Ok(info)) if !info.is_from_leader() => Err(String::from("it has no leader")),
            Ok(Ok(info)) => {
                let (last, reader) = (info.state.last_seq, Some(reader));
                staying = Some(StayingUpstream { info, reader });
                Ok(last)
            }
            Ok(Err(error)) if error.is_stream_not_found() => return None,
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err(String::from("no response in time")),
        },
    };
    Some(Upstream {
        label: name.label(),
        key: name.header_key(),
        last,
        staying,
    })
}
