//! Compares mirrors, and streams with sources, with the streams that they copy. The `lag` that servers report is 0 while a
//! copy is disconnected, so it says nothing about a lost region.

use std::collections::BTreeMap;

use super::facts::{Facts, StreamFacts};

use super::upstreams::{MirrorProgress, Upstream};
use lifeboat_client::internal::{Connection, RequestError, StreamState, UpstreamInfo};
use lifeboat_engine::internal::copies::UpstreamName;
use lifeboat_engine::internal::links::{UNCOUNTED, count_own_surplus, describe_surplus};

/// Requests the state of all upstreams. Those that were deleted are left out: their copies are archives. Returns
/// the upstream of each mirror, by the name of the mirror.
pub(super) async fn collect(
    connection: &Connection,
    facts: &mut Facts,
) -> BTreeMap<String, StreamState> {
    let streams = facts.streams.iter().enumerate();
    let copied = streams.flat_map(|(index, stream)| {
        let upstreams = stream.info.iter().flat_map(|info| info.upstreams());
        upstreams.map(move |upstream| (index, stream, upstream))
    });
    let requests = copied.map(|(index, stream, upstream)| async move {
        let progress = compare(connection, stream, upstream).await;
        (index, upstream.clone(), progress)
    });
    let responses = connection.queries(requests).collect().await;
    let mut mirrored = BTreeMap::new();
    for (index, info, progress) in responses {
        let progress = match progress {
            Ok(Some((state, progress))) => {
                mirrored.insert(facts.streams[index].name.clone(), state);
                progress
            }
            Ok(None) => None,
            Err(error) if error.is_stream_not_found() => continue,
            Err(error) => {
                let copy = &facts.streams[index].name;
                let check = format!("whether {copy} has all messages of {}: {error}", info.name);
                // Right after its election, the leader of the copy does not know either whether the upstream is lost.
                let is_denied = matches!(error, RequestError::PublishDenied(_));
                if info.last_seen().is_some() || is_denied {
                    facts.skip_check(check);
                } else {
                    facts.check_unanswered(check);
                }
                None
            }
        };
        let upstream = Upstream { info, progress };
        facts.streams[index].upstreams.push(upstream);
    }
    mirrored
}

/// Finds the mirrors that were set back. Nothing shows what they lack, so the audit is inconclusive.
pub(super) async fn count_surpluses(connection: &Connection, facts: &mut Facts) {
    let infos = facts.streams.iter().filter_map(|one| one.info.as_ref());
    let counts = infos.map(|info| async move {
        let counted = count_own_surplus(connection, info).await;
        (info.name().to_owned(), counted)
    });
    let counts = connection.queries(counts);
    let mut uncounted = Vec::new();
    for (name, counted) in counts.collect().await {
        let what = format!("whether {name} has all messages of its upstream");
        match counted {
            Ok(Some(0)) => {}
            Ok(Some(surplus)) => {
                facts.check_unanswered(format!("{what}: {}", describe_surplus(surplus)));
            }
            Err(error) if error.is_stream_not_found() => {}
            Err(error) if error.is_transient() => {
                facts.check_unanswered(format!("{what}: {error}"));
            }
            Ok(None) | Err(_) => uncounted.push(name),
        }
    }
    if !uncounted.is_empty() {
        facts.skip_check(format!("{UNCOUNTED}: {}", uncounted.join(", ")));
    }
}

/// Returns the state of a mirror's upstream, and the progress of a mirror without filters.
async fn compare(
    connection: &Connection,
    copy: &StreamFacts,
    upstream: &UpstreamInfo,
) -> Result<Option<(StreamState, Option<MirrorProgress>)>, RequestError> {
    let state = UpstreamName::of_report(upstream).state(connection).await?;
    let mirror = copy.info.as_ref().filter(|info| info.mirror.is_some());
    let (Some(before), Some(state)) = (mirror, state) else {
        return Ok(None);
    };
    if !before.is_full_mirror() {
        return Ok(Some((state, None)));
    }

    // New messages reach the mirror between the requests.
    let after = connection.stream_info(&copy.name).await?;
    let progress = MirrorProgress {
        upstream: state.last_seq,
        before: before.state.reached_sequence(),
        after: after.state.reached_sequence(),
    };
    Ok(Some((state, Some(progress))))
}
