//! `drill explore`: random drills on real servers.

use serde_json::Value;

use crate::support::{Called, Lifeboat};

const VERSION: &str = "2.15.1";
/// Its first four drills neither scale a stream nor restore one that evicts messages, because the server has
/// defects there. If random drills are drawn in another way, choose such a seed again.
const SEED: &str = "15481";

/// Runs drills without faults. The reduction of a failure would take minutes.
fn explore(lifeboat: &Lifeboat, arguments: &[&str]) -> Called {
    let all = [
        "drill",
        "explore",
        "--server-version",
        VERSION,
        "--mode",
        "no-faults",
        "--jobs",
        "2",
    ];
    lifeboat.call(&[&all, arguments].concat())
}

/// The number of random drills that ended.
fn runs(lifeboat: &Lifeboat) -> u64 {
    let path = lifeboat
        .home
        .path()
        .join("lifeboat-exploration/exploration.json");
    let state: Value = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    state["tallies"][VERSION]["runs"].as_u64().unwrap()
}

#[test]
fn exploration_continues_where_it_ended() {
    let lifeboat = Lifeboat::new();
    let first = explore(&lifeboat, &["--drills", "2", "--seed", SEED]);
    assert!(
        first.stdout.contains("2.15.1: 2 runs, "),
        "{}{}",
        first.stdout,
        first.stderr
    );
    assert_eq!(runs(&lifeboat), 2);
    let _second = explore(&lifeboat, &["--drills", "4"]);
    assert_eq!(runs(&lifeboat), 4);
    let merge = [
        "--for",
        "0s",
        "--merge",
        "lifeboat-exploration",
        "--out",
        "all",
    ];
    let all = explore(&lifeboat, &merge);
    assert!(all.stdout.contains("2.15.1: 4 runs, "), "{}", all.stdout);
    let merged_again = explore(&lifeboat, &merge).expect_code(2).stderr;
    assert!(merged_again.contains("already part"), "{merged_again}");
    let report = lifeboat.call(&["report", "all", "--output", "-"]);
    assert!(report.stdout.contains("Random drills"), "{}", report.stdout);
    let other = lifeboat.call(&["drill", "explore"]).expect_code(2).stderr;
    assert!(other.contains("--mode no-faults"), "{other}");
    assert_eq!(lifeboat.leftovers(), [""; 0]);
}
