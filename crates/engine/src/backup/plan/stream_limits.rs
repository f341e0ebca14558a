//! Checks the limits that an account sets for each single stream.

use serde_json::Value;

use super::restore_plan::RestorePlan;
use super::room::{tier_name, tier_of};
use lifeboat_client::internal::AccountTotals;
use lifeboat_model::internal::finding::topics;

/// The API level from which servers limit the consumers of a stream if neither it nor its account does (2.15).
const LIMITS_CONSUMERS_SINCE: u64 = 5;
/// That limit, unless `default_max_consumers` changes it. No account can read it.
pub(super) const DEFAULT_MAX_CONSUMERS: usize = 1000;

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
        self.has_default_consumer_limit = true;
        if count >= DEFAULT_MAX_CONSUMERS {
            self.findings.add(topics::TARGET_BEHAVIOUR, format!(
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
        if usage.limits.max_bytes_required && self.settings().max_bytes().is_none() {
            exceeded.push(String::from(
                "the account requires a size limit for every stream; use --set max_bytes=SIZE",
            ));
        }
        // Servers do not count the consumers that they create for mirrors and sources.
        let limited = self
            .consumers
            .iter()
            .filter(|consumer| !consumer.is_sourcing());
        let count = limited.count() as u64;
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

    use super::*;

    #[test]
    fn a_stream_needs_a_tier_for_its_replicas() {
        let totals = serde_json::from_value(json!({ "tiers": { "R1": {} } })).unwrap();
        let exceeded = |replicas: u64| {
            let config = json!({ "num_replicas": replicas })
                .as_object()
                .unwrap()
                .clone();
            RestorePlan::new(String::from("A"), config).exceeded_stream_limits(&totals)
        };
        assert_eq!(exceeded(1), [""; 0]);
        assert!(exceeded(3)[0].contains("--replicas"));
    }
}
