//! Drills with other clients than those that append and acknowledge.

use super::run;
use crate::support::Lifeboat;

pub(super) const HEAD: &str =
    "name = 'own'\nguarantee = 'own'\nabout = 'Own.'\ncluster = { nodes = 1 }\n";

#[test]
fn conditions_batches_and_workers_pass_on_a_stream_and_its_mirror() {
    let steps = r#"
        workload = { rate = 0, reject = 20, delay = 20, terminate = 10 }
        stream = [
            { name = "S", subjects = ["s.>"], keys = 5, consumers = ["c"], config = { allow_atomic = true, allow_direct = true } },
            { name = "M", mirror = "S" },
        ]
        step = [
            { publish = { stream = "S", messages = 50, compare_and_set = true } },
            { publish = { stream = "S", messages = 100, batch = 10 } },
            { backup = { stream = "S", as = "b" } },
        ]
        expect = { lost = "nothing" }
    "#;
    let lifeboat = Lifeboat::new();
    let run = run(
        &lifeboat,
        &lifeboat.scenario("own.toml", &[HEAD, steps].concat()),
        0,
    );
    assert!(run["rejected"].as_u64() > Some(0), "no client lost: {run}");
    let history = format!("{}/history.jsonl", run["artifacts"].as_str().unwrap());
    let history = std::fs::read_to_string(history).unwrap();
    for event in ["condition", "batch", "backup-read", "job-returned"] {
        assert!(
            history.contains(&format!(r#""what":{{"{event}""#)),
            "{event}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_point_of_a_continuous_backup_undoes_a_purge() {
    let steps = r#"
        stream = [{ name = "S", subjects = ["s"], consumers = ["c"] }]
        step = [
            { publish = { stream = "S", messages = 200 } },
            { start_backups = { every = "200ms" } },
            { run = "1s" },
            { purge = { stream = "S" } },
            { run = "500ms" },
            { export_point = { before = "purge", as = "b" } },
            { restore_account = { backup = "b", if_exists = "replace" } },
        ]
        expect = { lost = "after-backup" }
    "#;
    let lifeboat = Lifeboat::new();
    let run = run(
        &lifeboat,
        &lifeboat.scenario("own.toml", &[HEAD, steps].concat()),
        0,
    );
    assert!(
        run["acknowledged"].as_u64() >= run["lost"].as_u64().map(|lost| lost + 200),
        "{run}"
    );
}
