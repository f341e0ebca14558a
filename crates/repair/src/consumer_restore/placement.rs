//! Decides how a new consumer gets to a position.
//!
//! A server rejects the declaration of a service if the start of its consumer has changed. From 2.14 on, it can move a consumer
//! instead. It never moves one whose `deliver_policy` is `new`, `last` or `last_per_subject` (measured on 2.14.6 and 2.15.1).

use serde_json::{Map, Value, json};

use lifeboat_model::internal::config::{ConsumerConfig, config_to_create};
use lifeboat_model::internal::starts_at_end;

#[derive(Debug, Clone)]
pub struct Placement {
    pub config: Map<String, Value>,
    pub start: Start,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// Its own definition starts it at the position.
    Declared,
    /// Likewise, as long as the stream has no message at this sequence.
    AtEnd(u64),
    /// It is moved to this sequence after its creation.
    Moved(u64),
    /// Its definition gets this start sequence.
    Rewritten(u64),
}

/// The stream of a consumer.
#[derive(Debug, Clone, Copy)]
pub struct Site {
    pub(super) first_sequence: u64,
    pub last_sequence: u64,
    pub(super) can_move: bool,
}

impl Placement {
    /// Without a `next_sequence`, the consumer starts where its definition says.
    pub fn new(config: &Map<String, Value>, next_sequence: Option<u64>, site: Site) -> Self {
        let mut config = config_to_create(config);
        let start = next_sequence.map_or(Start::Declared, |next| choose_start(&config, next, site));
        if let Start::Rewritten(next) = start {
            config.remove("opt_start_time");
            config.insert(String::from("deliver_policy"), json!("by_start_sequence"));
            config.insert(String::from("opt_start_seq"), json!(next));
        }
        Self { config, start }
    }
}

fn choose_start(config: &Map<String, Value>, next: u64, site: Site) -> Start {
    let declared = ConsumerConfig::of(config).start_sequence();
    let effective = |sequence: u64| sequence.max(site.first_sequence);
    let takes_only_new = config
        .get("deliver_policy")
        .is_some_and(|policy| policy == "new");
    if site.can_move && !starts_at_end(config) && declared <= Some(next) {
        Start::Moved(next)
    } else if declared.map(effective) == Some(effective(next)) {
        Start::Declared
    } else if takes_only_new && effective(next) > site.last_sequence {
        Start::AtEnd(effective(next))
    } else {
        Start::Rewritten(next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The stream has the messages 10 to 100.
    fn start(config: &Value, next: u64, can_move: bool) -> Start {
        let site = Site {
            first_sequence: 10,
            last_sequence: 100,
            can_move,
        };
        Placement::new(config.as_object().unwrap(), Some(next), site).start
    }

    #[test]
    fn definition_changes_only_if_the_server_leaves_no_other_way() {
        let (all, new) = (json!({}), json!({ "deliver_policy": "new" }));
        let from_20 = json!({ "deliver_policy": "by_start_sequence", "opt_start_seq": 20 });
        assert_eq!(start(&all, 50, true), Start::Moved(50));
        assert_eq!(start(&from_20, 50, true), Start::Moved(50));
        assert_eq!(start(&all, 5, false), Start::Declared);
        assert_eq!(start(&new, 101, false), Start::AtEnd(101));

        assert_eq!(start(&all, 50, false), Start::Rewritten(50));
        assert_eq!(start(&from_20, 15, true), Start::Rewritten(15));
        assert_eq!(start(&new, 100, true), Start::Rewritten(100));
    }
}
