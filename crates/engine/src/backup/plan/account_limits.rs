//! Checks whether a restore would exceed the limits of the account.

use serde_json::Value;

use super::restore_plan::{Action, RestorePlan};
use crate::jetstream::{AccountLimits, AccountTotals, Usage};
use lifeboat_archive::model::config::Storage;

/// Describes the limits of the account that the streams would exceed together.
pub(crate) fn exceeded_limits(plans: &[&RestorePlan], totals: &AccountTotals) -> Vec<String> {
    if totals.tiers.is_empty() {
        return exceeded_by(plans, &totals.usage, "the account", true);
    }
    let mut exceeded = Vec::new();
    for (tier, usage) in &totals.tiers {
        let plans = plans.iter().copied();
        let plans = plans.filter(|plan| tier_name(plan.replicas()) == *tier);
        let plans: Vec<&RestorePlan> = plans.collect();
        let owner = format!("tier {tier} of the account");
        // Tiers count each message once, regardless of the number of replicas.
        exceeded.extend(exceeded_by(&plans, usage, &owner, false));
    }
    exceeded
}

/// Returns the name of the tier for streams with this number of replicas.
fn tier_name(replicas: u64) -> String {
    format!("R{replicas}")
}

/// Returns the usage and the limits that apply to streams with this number of replicas.
pub(super) fn tier_of(totals: &AccountTotals, replicas: u64) -> &Usage {
    let tier = totals.tiers.get(&tier_name(replicas));
    tier.unwrap_or(&totals.usage)
}

/// Corrects a reported reservation. 2.10 counts -1 for each stream without `max_bytes`, and reports the sum unsigned.
fn reserved(reported: u64) -> u64 {
    i64::try_from(reported).map_or(0, |_| reported)
}

/// Storage that streams need. Servers compare what is stored, and what streams reserve with `max_bytes`, each with the
/// limit (`checkBytesLimits`, `jetstream.go`).
#[derive(Default)]
struct AddedBytes {
    used: u64,
    reserved: u64,
}

/// Describes the limits of an account or tier that the streams would exceed.
fn exceeded_by(
    plans: &[&RestorePlan],
    usage: &Usage,
    owner: &str,
    counts_replicas: bool,
) -> Vec<String> {
    let size = |bytes: u64, replicas| {
        let copies = if counts_replicas { replicas } else { 1 };
        bytes.saturating_mul(copies)
    };
    let (mut streams, mut file, mut memory) = (0, AddedBytes::default(), AddedBytes::default());
    for plan in plans {
        // A replaced stream frees its storage, unless it belongs to another tier.
        let replaced = plan.existing.as_ref().filter(|existing| {
            plan.action == Action::Replace
                && (counts_replicas || existing.replicas == plan.replicas())
        });
        let same_storage = replaced.filter(|existing| !existing.changes_storage());
        let freed = same_storage.map_or(0, |existing| size(existing.bytes, existing.replicas));
        let required = match plan.settings().storage() {
            Storage::Memory => &mut memory,
            Storage::File => &mut file,
        };
        let added = size(plan.bytes, plan.replicas()).saturating_sub(freed);
        required.used = required.used.saturating_add(added);
        // The reservation of a replaced stream is unknown, and usually the same.
        let reserved = plan.config.get("max_bytes").and_then(Value::as_u64);
        let reserved = reserved.filter(|_| same_storage.is_none()).unwrap_or(0);
        required.reserved = required.reserved.saturating_add(reserved);
        let is_new =
            plan.action == Action::Create || (plan.action == Action::Replace && replaced.is_none());
        streams += u64::from(is_new);
    }
    let AccountLimits {
        max_streams,
        max_storage,
        max_memory,
        ..
    } = usage.limits;
    let mut exceeded = Vec::new();
    for (resource, added, used, limit) in [
        ("streams", streams, usage.streams, max_streams),
        (
            "bytes of file storage",
            file.used,
            usage.storage,
            max_storage,
        ),
        (
            "reserved bytes of file storage",
            file.reserved,
            reserved(usage.reserved_storage),
            max_storage,
        ),
        (
            "bytes of memory storage",
            memory.used,
            usage.memory,
            max_memory,
        ),
        (
            "reserved bytes of memory storage",
            memory.reserved,
            reserved(usage.reserved_memory),
            max_memory,
        ),
    ] {
        // A stream limit of 0 means no limit, but a storage limit of 0 forbids that storage type.
        if let Ok(limit) = u64::try_from(limit)
            && (limit > 0 || resource != "streams")
            && added > 0
            && used.saturating_add(added) > limit
        {
            exceeded.push(format!(
                "{owner} allows {limit} {resource} and uses {used}; the restore adds {added}"
            ));
        }
    }
    exceeded
}

/// The API level from which servers limit the consumers of a stream if neither it nor its account does (2.15).
const LIMITS_CONSUMERS_SINCE: u64 = 5;
/// That limit, unless `default_max_consumers` changes it. No account can read it.
const DEFAULT_MAX_CONSUMERS: usize = 1000;

impl RestorePlan {
    /// Lets the stream keep more consumers than the servers admit by default, as it does in an upgrade. A limit of its own
    /// overrides that default while it is restored.
    pub(super) fn plan_consumer_limit(&mut self, totals: &AccountTotals) {
        let usage = tier_of(totals, self.replicas());
        let own = self.config.get("max_consumers").and_then(Value::as_i64);
        if totals.api.level < LIMITS_CONSUMERS_SINCE
            || own > Some(0)
            || usage.limits.max_consumers > 0
        {
            return;
        }
        let count = self.consumers.len();
        self.lifts_consumer_limit = count > 1;
        if count >= DEFAULT_MAX_CONSUMERS {
            self.notes.push(format!(
                "its {count} consumers are restored, but servers reject new ones from {DEFAULT_MAX_CONSUMERS} on, unless \
                 default_max_consumers or the max_consumers of the stream is higher"
            ));
        }
    }

    /// Describes the limits of the account that apply to a single stream and that this stream exceeds.
    pub(super) fn exceeded_stream_limits(&self, totals: &AccountTotals) -> Vec<String> {
        let tier = tier_name(self.replicas());
        let usage = match totals.tiers.get(&tier) {
            Some(usage) => usage,
            None if totals.tiers.is_empty() => &totals.usage,
            None => {
                let tiers: Vec<&str> = totals.tiers.keys().map(String::as_str).collect();
                return vec![format!(
                    "the account has no limits for streams with {} replicas (tier {tier}), only for {}; use \
                     --replicas",
                    self.replicas(),
                    tiers.join(", ")
                )];
            }
        };
        let mut exceeded = Vec::new();
        let reserved = self.config.get("max_bytes").and_then(Value::as_u64);
        if usage.limits.max_bytes_required && reserved.is_none_or(|bytes| bytes == 0) {
            exceeded.push(String::from(
                "the account requires a size limit for every stream; use --set max_bytes=SIZE",
            ));
        }
        let count = self.consumers.len() as u64;
        let is_exceeded = |limit: &u64| (1..count).contains(limit);
        let account_limit = u64::try_from(usage.limits.max_consumers).ok();
        if let Some(limit) = account_limit.filter(is_exceeded) {
            exceeded.push(format!(
                "it has {count} consumers, but only {limit} are allowed"
            ));
        }
        let stream_limit = self.config.get("max_consumers").and_then(Value::as_u64);
        if let Some(limit) = stream_limit.filter(is_exceeded) {
            exceeded.push(format!(
                "it has {count} consumers, but its max_consumers is {limit}; use --set max_consumers={count}"
            ));
        }
        exceeded
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::restore_plan::ExistingStream;
    use super::*;

    fn plan(stream: &str, config: &Value, bytes: u64) -> RestorePlan {
        RestorePlan {
            bytes,
            ..RestorePlan::new(stream.to_owned(), config.as_object().unwrap().clone())
        }
    }

    fn totals(response: Value) -> AccountTotals {
        serde_json::from_value(response).unwrap()
    }

    #[test]
    fn adds_up_the_streams_and_bytes_of_all_plans() {
        let account = totals(json!({
            "streams": 1, "storage": 500,
            "limits": { "max_streams": 3, "max_storage": 1000, "max_memory": -1 },
        }));
        let single = plan("A", &json!({ "num_replicas": 1 }), 200);
        let replicated = plan("B", &json!({ "num_replicas": 3 }), 100);
        assert_eq!(exceeded_limits(&[&single, &replicated], &account), [""; 0]);
        let exceeded = exceeded_limits(&[&single, &replicated, &single], &account);
        assert!(exceeded[0].contains("allows 3 streams"), "{exceeded:?}");
        assert!(exceeded[1].contains("the restore adds 700"), "{exceeded:?}");
    }

    #[test]
    fn compares_reservations_only_with_reservations() {
        let account = totals(json!({
            "storage": 60, "reserved_storage": 20,
            "limits": { "max_storage": 100, "max_memory": -1 },
        }));
        let reserving = plan("A", &json!({ "max_bytes": 40 }), 1);
        assert_eq!(
            exceeded_limits(&[&reserving, &reserving], &account),
            [""; 0]
        );
        let exceeded = exceeded_limits(&[&reserving; 3], &account);
        assert!(exceeded[0].contains("100 reserved bytes"), "{exceeded:?}");
    }

    #[test]
    fn subtracts_the_storage_of_a_replaced_stream_with_its_own_replicas() {
        let mut replacement = plan("A", &json!({ "num_replicas": 3 }), 100);
        replacement.action = Action::Replace;
        replacement.existing = Some(ExistingStream {
            messages: 1,
            bytes: 100,
            replicas: 1,
            last_sequence: 1,
            changed_fields: Vec::new(),
        });
        let limits = json!({ "max_streams": 1, "max_storage": 250, "max_memory": -1 });
        let account = json!({ "streams": 1, "storage": 100, "limits": limits });
        let exceeded = exceeded_limits(&[&replacement], &totals(account.clone()));
        assert!(exceeded[0].contains("the restore adds 200"), "{exceeded:?}");
        // In accounts with tiers, the stream moves to another tier.
        let unused = json!({ "streams": 0, "storage": 0, "limits": limits });
        let tiers = json!({ "limits": limits, "tiers": { "R1": account, "R3": unused } });
        assert_eq!(exceeded_limits(&[&replacement], &totals(tiers)), [""; 0]);
    }

    /// Servers report account limits of zero for accounts with tiers.
    #[test]
    fn applies_the_limits_of_the_tier_with_the_same_replicas() {
        let unused =
            json!({ "max_streams": 0, "max_storage": 0, "max_memory": 0, "max_consumers": 0 });
        let tier = json!({
            "streams": 9, "storage": 0,
            "limits": { "max_streams": 10, "max_storage": 1000, "max_memory": 0, "max_consumers": -1 },
        });
        let account = totals(json!({ "streams": 9, "limits": unused, "tiers": { "R1": tier } }));
        let small = plan("A", &json!({}), 600);
        assert_eq!(exceeded_limits(&[&small], &account), [""; 0]);
        assert_eq!(small.exceeded_stream_limits(&account), [""; 0]);
        assert_eq!(exceeded_limits(&[&small, &small], &account).len(), 2);
        let replicated = plan("B", &json!({ "num_replicas": 3 }), 1);
        assert!(replicated.exceeded_stream_limits(&account)[0].contains("--replicas"));
    }
}
