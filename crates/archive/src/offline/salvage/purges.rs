//! Decides whether a disk without a current index can bring purged messages back.
//!
//! A server writes its index every few minutes, so a crash leaves an outdated one. On 2.10.26 and 2.11.0, only the index records
//! some purges: after a purge that kept 10 of 100 messages and a crash, the blocks have all 100. On 2.11.11 and later, tombstones
//! in the blocks record them too.

use serde_json::{Map, Value};

use super::plan::Plan;
use lifeboat_model::internal::RemovalRules;

/// Servers from 2.11 on add this to the metadata of each stream. A disk has no other trace of its server's version.
const API_LEVEL: &str = "_nats.req.level";

/// Most crashed disks have lost no purge, so this needs a sign: a gap, or a server that leaves none.
pub(super) fn can_revive_purged_messages(plan: &Plan, config: &Map<String, Value>) -> bool {
    let rules = RemovalRules::of(config);
    if plan.live.is_empty() || rules.denies_purges {
        return false;
    }
    let metadata = config.get("metadata");
    let is_before_2_11 = metadata.is_none_or(|metadata| metadata.get(API_LEVEL).is_none());
    let has_gap = plan.live.len() < plan.last_sequence;
    let is_gap_of_client = has_gap && !rules.limits.removes_messages();
    is_before_2_11 || is_gap_of_client || plan.possibly_revived > 0
}
