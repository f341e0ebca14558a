//! Expiry of a stream's messages, by the stream's `max_age` or by the time to live in a message header.

use std::time::Duration;

use serde_json::{Map, Value};

use super::message::Message;
use lifeboat_model::internal::RemovalRules;

/// The header with the time to live of one message (ADR-43).
pub const TTL_HEADER: &str = "Nats-TTL";
/// The value of the header for a message that does not expire.
const NEVER: &str = "never";

/// The expiry settings of a stream.
#[derive(Debug, Clone, Copy)]
pub struct Expiry {
    max_age_ns: Option<i64>,
    has_message_ttls: bool,
}

impl Expiry {
    /// Reads the settings from a stream configuration.
    pub fn from_config(config: &Map<String, Value>) -> Self {
        let rules = RemovalRules::of(config);
        Self {
            max_age_ns: rules.limits.age_ns.and_then(|age| i64::try_from(age).ok()),
            has_message_ttls: rules.allows_ttls,
        }
    }

    /// Returns the expiry of a stream that only obeys the time to live of each message.
    pub fn by_ttls() -> Self {
        Self {
            max_age_ns: None,
            has_message_ttls: true,
        }
    }

    /// Whether messages of the stream can expire.
    pub fn is_set(&self) -> bool {
        self.max_age_ns.is_some() || self.has_message_ttls
    }

    /// Whether a message has a time to live of its own. Some clients allow that in every bucket, and never use it.
    pub fn has_own_ttl(message: &Message<'_>) -> bool {
        ttl_of(message).is_some()
    }

    /// Returns what is left of a message's own time to live, rounded up. Returns `None` if it has none, or has expired.
    pub fn remaining_seconds(&self, message: &Message<'_>, now_ns: i64) -> Option<u64> {
        let lifetime_ns = ttl_of(message)
            .filter(|_| self.has_message_ttls)
            .and_then(ttl_ns)?;
        let remaining_ns = message
            .time_ns
            .saturating_add(lifetime_ns)
            .saturating_sub(now_ns)
            .min(lifetime_ns);
        let remaining_ns = u64::try_from(remaining_ns)
            .ok()
            .filter(|remaining_ns| *remaining_ns > 0)?;
        Some(remaining_ns.div_ceil(1_000_000_000))
    }

    /// Whether a message has expired at `now_ns`, in nanoseconds since 1970.
    pub fn is_expired(&self, message: &Message<'_>, now_ns: i64) -> bool {
        let ttl = ttl_of(message).filter(|_| self.has_message_ttls);
        // Such messages also survive the `max_age` of the stream.
        if ttl.is_some_and(|ttl| ttl.eq_ignore_ascii_case(NEVER)) {
            return false;
        }
        let lifetimes = [self.max_age_ns, ttl.and_then(ttl_ns)];
        let is_over = |lifetime: &i64| message.time_ns.saturating_add(*lifetime) <= now_ns;
        lifetimes.iter().flatten().any(is_over)
    }
}

fn ttl_of<'a>(message: &Message<'a>) -> Option<&'a str> {
    message.header(TTL_HEADER)
}

/// Parses the time to live of a message: seconds, or a duration such as `1h`. Zero means none.
fn ttl_ns(value: &str) -> Option<i64> {
    let ttl = match value.parse() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => humantime::parse_duration(value).ok()?,
    };
    let ttl = i64::try_from(ttl.as_nanos()).ok();
    ttl.filter(|ttl| *ttl > 0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn messages_expire_by_max_age_or_by_their_ttl_header() {
        let is_expired_with = |ttl: &str, config: &Value, seconds: i64| {
            let headers = format!("NATS/1.0\r\nNats-TTL: {ttl}\r\n\r\n");
            let message = Message {
                sequence: 1,
                subject: b"a",
                headers: headers.as_bytes(),
                payload: b"",
                time_ns: 1_000_000_000,
            };
            let expiry = Expiry::from_config(config.as_object().unwrap());
            expiry.is_expired(&message, seconds * 1_000_000_000)
        };
        let is_expired = |config: Value, seconds| is_expired_with("3s", &config, seconds);
        let by_age = json!({ "max_age": 5_000_000_000_u64 });
        assert!(!is_expired(by_age.clone(), 5) && is_expired(by_age, 6));
        let by_ttl = json!({ "allow_msg_ttl": true });
        assert!(!is_expired(by_ttl.clone(), 3) && is_expired(by_ttl, 4));
        assert!(!is_expired(json!({}), 1000));
        let both = json!({ "allow_msg_ttl": true, "max_age": 5_000_000_000_u64 });
        assert!(!is_expired_with("never", &both, 1000));
        assert!(!is_expired_with("0", &both, 5) && is_expired_with("0", &both, 6));
    }
}
