//! Finds restored mirrors, and restored streams with sources, that are ahead of their upstream.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::StreamExt as _;
use tokio::time::{Instant, timeout_at};

use super::restore_plan::RestorePlan;
use super::stream_backup::StreamBackup;
use super::target_account::TargetAccount;
use crate::backup::blocking::run_blocking;
use crate::backup::error::Result;
use crate::copies::{SOURCE_HEADER, SourcePosition, StreamKey, UpstreamName, skipped_messages};
use crate::jetstream::Connection;
use lifeboat_archive::offline::is_mirror;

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

/// An upstream of a restored stream, with its last sequence or the reason why that is unknown.
struct Upstream {
    label: String,
    key: String,
    last: Result<u64, String>,
}

/// Adds a note for each upstream that a stream is ahead of. Returns the last sequence of the upstream of each mirror.
pub(super) async fn check_upstreams(
    target: &TargetAccount,
    streams: &mut [(&StreamBackup, &mut RestorePlan)],
) -> Result<BTreeMap<String, u64>> {
    let mut ends = BTreeMap::new();
    for (index, upstreams) in find_upstreams(target, streams).await {
        let (backup, plan) = &mut streams[index];
        let end = compare(backup, plan, upstreams).await?;
        ends.extend(end.map(|end| (plan.stream.clone(), end)));
    }
    Ok(ends)
}

/// Like [`check_upstreams`], for the upstreams in other accounts of a system. They will have these last sequences.
pub(crate) async fn check_linked_upstreams(
    connection: &Connection,
    backup: &StreamBackup,
    plan: &mut RestorePlan,
    ends: &BTreeMap<StreamKey, u64>,
) -> Result<()> {
    let upstreams = Vec::from_iter(UpstreamName::all_of(&plan.config).filter_map(|name| {
        let last = ends.get(&name.api.and(name.key(connection))?).copied();
        let last = last.ok_or_else(|| String::from("it is not restored, and no server has it"));
        Some(Upstream {
            label: name.label(),
            key: name.header_key(),
            last,
        })
    }));
    compare(backup, plan, upstreams).await.map(drop)
}

/// Returns the last sequence of the upstream if the stream is a mirror.
async fn compare(
    backup: &StreamBackup,
    plan: &mut RestorePlan,
    upstreams: Vec<Upstream>,
) -> Result<Option<u64>> {
    let mut end = None;
    let is_mirror = is_mirror(&plan.config);
    let positions = match is_mirror {
        true => vec![plan.last_sequence],
        false => source_positions(backup, &upstreams).await?,
    };
    for (Upstream { label, last, .. }, position) in upstreams.into_iter().zip(positions) {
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
    }
    Ok(end)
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
    let last = async {
        match restored_end {
            Some(end) => Ok(Some(end)),
            None => name.last_sequence(&target.connection).await,
        }
    };
    let last = match timeout_at(deadline, last).await {
        Ok(Ok(Some(last))) => Ok(last),
        Ok(Ok(None)) => Err(String::from("it has no leader")),
        Ok(Err(error)) if error.is_stream_not_found() => return None,
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err(String::from("no response in time")),
    };
    Some(Upstream {
        label: name.label(),
        key: name.header_key(),
        last,
    })
}

/// Returns for each upstream the sequence of the last message that the backup has from it, or 0.
async fn source_positions(backup: &StreamBackup, upstreams: &[Upstream]) -> Result<Vec<u64>> {
    let keys = upstreams.iter().map(|upstream| upstream.key.clone());
    let keys: Vec<String> = keys.collect();
    let mut positions = vec![0; keys.len()];
    if keys.is_empty() {
        return Ok(positions);
    }
    let (archive, live) = (backup.archive.clone(), backup.scan.live.clone());
    run_blocking(move || {
        archive.messages(Some(&live), &mut |message| {
            let header = message.header(SOURCE_HEADER).unwrap_or_default();
            for (key, position) in keys.iter().zip(&mut positions) {
                if let Some(found) = SourcePosition::parse(header, key) {
                    *position = found.sequence;
                }
            }
            Ok(())
        })?;
        Ok(positions)
    })
    .await?
}
