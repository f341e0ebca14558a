//! Finds the mirrors that were set back, by counting.
//!
//! When its upstream has gone back, a server up to 2.12 sets the last sequence of a mirror with one replica back too. It
//! goes on counting the later messages, and can't return new ones at the sequences that it had skipped. Reading a message
//! would show that too, but 2.12 then moves the mirror ahead again.

use semver::Version;

use crate::copies::{StreamKey, filters_of};
use crate::survey::{SeenStream, Survey};
use lifeboat_client::internal::{Connection, RequestError, StreamInfo};

const KEEPS_SEQUENCES_SINCE: Version = Version::new(2, 14, 0);

/// The check, to be followed by the names of the mirrors that it has left out.
pub const UNCOUNTED: &str = "whether these mirrors were set back by their upstreams; up to nats-server 2.12, that needs a login, and at most a million gaps";

fn can_be_set_back(info: &StreamInfo, version: Option<&Version>) -> bool {
    info.mirror.is_some() && version < Some(&KEEPS_SEQUENCES_SINCE) && info.followers().is_empty()
}

/// Returns how many more messages a mirror counts than it has sequences.
pub fn visible_surplus(info: &StreamInfo) -> u64 {
    (info.state.reached_sequence() - info.state.last_seq) * u64::from(info.mirror.is_some())
}

/// Whether the sequences of a stream can look right after it was set back.
fn can_hide_surplus(info: &StreamInfo) -> bool {
    info.state.messages > 1 && (info.state.has_gaps() || !info.is_full_mirror())
}

/// Whether the server of a stream sets it back with its upstream.
pub fn is_set_back_by_server(survey: &Survey, stream: &SeenStream) -> bool {
    let mut servers = (stream.replicas.keys()).filter_map(|node| survey.roll_call.server(node));
    servers.any(|server| can_be_set_back(&stream.info, server.version().as_ref()))
}

/// Returns the mirrors of a system that can hide a surplus.
pub fn find_countable(survey: &Survey) -> impl Iterator<Item = (&StreamKey, &StreamInfo)> {
    let countable = (survey.streams.iter())
        .filter(|(_, one)| can_hide_surplus(&one.info) && is_set_back_by_server(survey, one));
    countable.map(|(key, one)| (key, &one.info))
}

/// Returns how many more messages a mirror counts than it has, if that can be found out. `upstream` is a login for the
/// account of its upstream.
pub async fn count_surplus(
    login: &Connection,
    mirror: &StreamInfo,
    upstream: Option<&Connection>,
) -> Result<Option<u64>, RequestError> {
    let login = login.guarded(mirror).await;
    let Some((state, stored)) = login.count_stored(mirror.name()).await? else {
        return Ok(None);
    };
    if state.messages != stored || state.has_gaps() || mirror.is_full_mirror() {
        return Ok(Some(state.messages.saturating_sub(stored)));
    }
    // The server lists no gaps if the surplus is just their number. Then the upstream has fewer messages for the mirror.
    let Some((upstream, name)) = upstream.zip(mirror.mirror.as_ref().map(|one| &one.name)) else {
        return Ok(None);
    };
    let (mut matching, mut total) = (0_u64, 0);
    let mut has_all = true;
    for filter in mirror.settings().mirror().into_iter().flat_map(filters_of) {
        let (own, messages) = match upstream.count_messages(name, filter).await {
            Ok(Some(counted)) => counted,
            Err(error) if !error.is_stream_not_found() => return Err(error),
            Ok(None) | Err(_) => return Ok(None),
        };
        has_all &= own.first_seq <= state.first_seq && !own.has_gaps();
        (matching, total) = (matching.saturating_add(messages), own.messages);
    }
    Ok(match state.messages.checked_sub(matching) {
        Some(surplus) if has_all => Some(surplus),
        // A filter that takes everything leaves no gaps.
        Some(_) | None => (matching >= total).then_some(0),
    })
}

/// Like [`count_surplus`], for any stream. It counts only a mirror that can hide a surplus.
pub(super) async fn find_surplus(
    login: &Connection,
    info: &StreamInfo,
    upstream: Option<&Connection>,
) -> Result<Option<u64>, RequestError> {
    let is_due = can_hide_surplus(info)
        && can_be_set_back(info, None)
        && can_be_set_back(info, login.leader_version(info).await.as_ref());
    match is_due {
        true => count_surplus(login, info, upstream).await,
        false => Ok(Some(visible_surplus(info))),
    }
}

/// Like `find_surplus`, with only the login of the stream's own account.
pub async fn count_own_surplus(
    login: &Connection,
    info: &StreamInfo,
) -> Result<Option<u64>, RequestError> {
    let is_local = (info.mirror.as_ref()).is_some_and(|link| link.external.is_none());
    find_surplus(login, info, is_local.then_some(login)).await
}

/// Whether a stream is known to be such a mirror, so that no message of it may be read.
pub(crate) async fn is_set_back(login: &Connection, info: &StreamInfo) -> bool {
    let counted = Box::pin(count_own_surplus(login, info)).await;
    visible_surplus(info) > 0 || counted.is_ok_and(|surplus| surplus > Some(0))
}
