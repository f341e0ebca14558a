//! Finds the mirrors that were set back, by counting.
//!
//! When its upstream has gone back, a server up to 2.12 sets the last sequence of a mirror with one replica back too. It
//! goes on counting the later messages, and can't return new ones at the sequences that it had skipped. Reading a message
//! would show that too, but 2.12 then moves the mirror ahead again.

use lifeboat_archive::model::count;
use semver::Version;
use serde_json::Value;

use super::facts::Facts;
use super::text::names;
use crate::copies::StreamKey;
use crate::jetstream::{Connection, RequestError, StreamInfo};
use crate::survey::Survey;

const KEEPS_SEQUENCES_SINCE: Version = Version::new(2, 14, 0);

/// The check, to be followed by the names of the mirrors that it has left out.
pub(crate) const UNCOUNTED: &str = "whether these mirrors were set back by their upstreams; up to nats-server 2.12, that needs a login, and at most a million gaps";

/// Whether the sequences of a stream on a server of this version can look right after it was set back.
pub(super) fn can_hide_surplus(info: &StreamInfo, version: Option<&Version>) -> bool {
    info.mirror.is_some()
        && version < Some(&KEEPS_SEQUENCES_SINCE)
        && info.followers().is_empty()
        && info.state.messages > 1
        && (info.state.has_gaps() || !info.is_full_mirror())
}

/// Returns the mirrors of a system that [can hide a surplus](can_hide_surplus).
pub(crate) fn find_countable(survey: &Survey) -> impl Iterator<Item = (&StreamKey, &StreamInfo)> {
    let countable = survey.streams.iter().filter(|(_, one)| {
        let mut servers = (one.replicas.keys()).filter_map(|node| survey.roll_call.server(node));
        servers.any(|server| can_hide_surplus(&one.info, server.version().as_ref()))
    });
    countable.map(|(key, one)| (key, &one.info))
}

/// Names the mirrors of an account that the system account can't count.
pub(super) fn skip_counts(survey: &Survey, account: &str, facts: &mut Facts) {
    let is_selected = |name: &str| facts.streams.iter().any(|one| one.name == name);
    let own = find_countable(survey).filter(|(key, _)| key.account == account);
    let own = own.map(|(_, info)| info.name());
    let own = names(own.filter(|name| is_selected(name)), "");
    if !own.is_empty() {
        facts.skip_check(format!("{UNCOUNTED}: {own}"));
    }
}

/// Returns how many more messages a mirror counts than it has, if that can be found out. `upstream` is a login for the
/// account of its upstream.
pub(crate) async fn count_surplus(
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
    for filter in filters_of(&mirror.config["mirror"]) {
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

pub(crate) fn describe_surplus(surplus: u64) -> String {
    format!(
        "it counts {} more than it has, so its upstream has gone back, and it can lack later ones; keep a copy of its disk, delete it, and restore or create it again after its upstream",
        count(surplus, "message")
    )
}

/// Servers allow no overlap between the filters of a mirror.
fn filters_of(mirror: &Value) -> Vec<&str> {
    let sources = match mirror["subject_transforms"].as_array() {
        Some(all) => Vec::from_iter(all.iter().map(|one| &one["src"])),
        None => vec![&mirror["filter_subject"]],
    };
    let filters = sources
        .into_iter()
        .map(|one| one.as_str().filter(|own| !own.is_empty()));
    filters.map(|one| one.unwrap_or(">")).collect()
}
