//! What the configuration of a consumer means for its client and for the checkers.

use std::time::Duration;

use serde_json::{Map, Value};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::routing::matches;
use lifeboat_model::internal::filter_subjects;

/// A drill does not wait for redeliveries that take longer.
const LONGEST_REDELIVERY: Duration = Duration::from_secs(40);

const DEFAULT_ACK_WAIT: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy)]
pub struct ConsumerRules<'a>(pub &'a Map<String, Value>);

impl<'a> ConsumerRules<'a> {
    pub fn text(self, field: &str) -> Option<&'a str> {
        self.0.get(field)?.as_str().filter(|text| !text.is_empty())
    }

    /// Returns a number, unless it is zero or negative, which mean the default or no limit.
    pub fn limit(self, field: &str) -> Option<u64> {
        self.0.get(field)?.as_u64().filter(|number| *number > 0)
    }

    fn time(self, field: &str) -> Option<OffsetDateTime> {
        OffsetDateTime::parse(self.text(field)?, &Rfc3339).ok()
    }

    pub fn filters(self) -> impl Iterator<Item = &'a str> {
        filter_subjects(self.0).filter(|filter| !filter.is_empty())
    }

    pub fn is_filtered(self) -> bool {
        self.filters().any(|filter| filter != ">")
    }

    pub fn matches(self, subject: &str) -> bool {
        !self.is_filtered() || self.filters().any(|filter| matches(filter, subject))
    }

    pub fn deliver_policy(self) -> &'a str {
        self.text("deliver_policy").unwrap_or("all")
    }

    /// Whether it delivers every message of its stream.
    pub fn delivers_all(self) -> bool {
        !self.is_filtered() && self.deliver_policy() == "all"
    }

    /// The last sequence that it skips, if its configuration names one.
    pub fn skipped_sequences(self) -> u64 {
        self.limit("opt_start_seq").map_or(0, |first| first - 1)
    }

    /// Whether a message of this time is too old for it.
    pub fn skips_time(self, time_ns: i64) -> bool {
        let start = self.time("opt_start_time");
        start.is_some_and(|start| i128::from(time_ns) < start.unix_timestamp_nanos())
    }

    pub fn ack_policy(self) -> &'a str {
        self.text("ack_policy").unwrap_or("none")
    }

    pub(crate) fn has_payloads(self) -> bool {
        self.0.get("headers_only") != Some(&Value::Bool(true))
    }

    /// After how many deliveries that did not arrive a message is not delivered again, and the setting that causes it.
    pub fn gives_up_after(self) -> Option<(u64, String)> {
        match self.ack_policy() {
            "explicit" => (self.limit("max_deliver")).map(|n| (n, format!("max_deliver is {n}"))),
            // With `all`, the acknowledgement of a later message includes it.
            policy => Some((1, format!("ack_policy is {policy}"))),
        }
    }

    /// The times after which it delivers an unacknowledged message again.
    pub fn redelivery_delays(self) -> impl Iterator<Item = Duration> {
        let backoff = self.0.get("backoff").and_then(Value::as_array);
        let backoff = backoff.into_iter().flatten().filter_map(Value::as_u64);
        (backoff.chain(self.limit("ack_wait"))).map(Duration::from_nanos)
    }

    pub fn first_backoff(self) -> Option<Duration> {
        let first = self.0.get("backoff")?.get(0)?;
        first.as_u64().map(Duration::from_nanos)
    }

    /// The time for the first delivery of a message. Servers replace `ack_wait` by the first value of `backoff`.
    pub fn ack_wait(self) -> Duration {
        self.redelivery_delays().next().unwrap_or(DEFAULT_ACK_WAIT)
    }

    pub fn redelivers_late(self) -> bool {
        (self.redelivery_delays()).any(|delay| delay > LONGEST_REDELIVERY)
    }

    /// Whether a job that a worker gives up comes again while a drill waits.
    pub fn can_return_jobs(self) -> bool {
        self.ack_policy() == "explicit" && !self.redelivers_late()
    }

    /// Why the workload cannot read it.
    pub fn obstacle(self) -> Option<&'static str> {
        let groups = self.0.get("priority_groups").and_then(Value::as_array);
        if (self.time("pause_until")).is_some_and(|end| end > OffsetDateTime::now_utc()) {
            Some("it is paused")
        } else if groups.is_some_and(|groups| !groups.is_empty()) {
            Some("it has priority groups")
        } else if self.limit("rate_limit_bps").is_some() {
            Some("it has a rate limit")
        } else if !["none", "all", "explicit"].contains(&self.ack_policy()) {
            Some("its ack_policy is not none, all or explicit")
        } else {
            None
        }
    }
}
