//! The history of a large drill fits into memory only without its flawless messages.

use std::path::Path;

use lifeboat_check::checker::{LoadedHistory, check};
use lifeboat_check::history::read_history;
use lifeboat_drill::internal::drill::rules;
use lifeboat_drill::internal::scenario::load;

use super::run;
use crate::support::Lifeboat;

const SCENARIO: &str = r#"
name = "plain"
about = "Publishes and consumes messages."
cluster = { nodes = 3 }
workload = { rate = 0 }
stream = [{ name = "S", subjects = ["s"], replicas = 3, consumers = ["c"] }]
step = [{ publish = { stream = "S", messages = 3000 } }]
expect = { lost = "nothing" }
"#;

/// A new kind of event that each drill records would turn the thinning off.
#[test]
fn history_of_a_real_drill_is_thinned_and_has_the_same_result() {
    let lifeboat = Lifeboat::new();
    let result = run(&lifeboat, &lifeboat.scenario("plain.toml", SCENARIO), 0);
    let path = Path::new(result["artifacts"].as_str().unwrap()).join("history.jsonl");
    let rules = rules(&load("plain.toml".as_ref(), SCENARIO).unwrap());

    let thinned = LoadedHistory::read_thinned(&rules, &path).unwrap().unwrap();
    let whole = read_history(&path).unwrap();
    assert!(thinned.omitted_events > 0);
    assert_eq!(thinned.events.len() + thinned.omitted_events, whole.len());
    let metrics = thinned.check(&rules).report.metrics;
    assert_eq!(
        metrics.acknowledged,
        check(&rules, &whole).metrics.acknowledged
    );
}
