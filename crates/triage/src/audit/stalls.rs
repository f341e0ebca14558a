//! Reports the copies that take none of the messages that wait for them.

use std::collections::BTreeMap;

use super::facts::Facts;
use super::text::names;
use lifeboat_client::internal::StreamInfo;

/// The label of the upstream from which each copy has stalled, by the name of the copy.
pub(super) type Stalls = BTreeMap<String, String>;

/// Whether a stall of this copy is suspicious. A full queue stops its sources on purpose, until its workers make room.
pub(super) fn should_flow(copy: &StreamInfo) -> bool {
    !copy.settings().is_queue()
}

/// Nothing shows why a copy has stalled, so the audit is inconclusive. Other sources with a backlog are only named.
pub(super) fn note_stalls(facts: &mut Facts, stalls: &Stalls) {
    for (copy, upstream) in stalls {
        facts.check_unanswered(format!(
            "whether {copy} gets all messages of {upstream}: it takes none of those that wait; if that lasts, it is full or \
             rejects the next one, which the log of its leader shows"
        ));
    }

    let infos = facts
        .streams
        .iter()
        .filter_map(|stream| stream.info.as_ref());
    let lagging =
        infos.filter(|info| info.has_lagging_source() && !stalls.contains_key(info.name()));
    let lagging = names(lagging.map(StreamInfo::name), "");
    if !lagging.is_empty() {
        facts.skip_check(format!(
            "whether these streams catch up with their sources, which `lifeboat triage` watches: {lagging}"
        ));
    }
}
