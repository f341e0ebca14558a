//! Drills whose faults depend on the runtime. `tests/run --all` repeats them in containers.

use std::process::Command;

use super::workloads::HEAD;
use super::{run, run_passing, run_with, run_without_loss};
use crate::support::Lifeboat;

#[test]
fn a_drill_that_the_runtime_does_not_support_is_inconclusive() {
    let options = ["--runtime", "process"];
    let run = run_with(&Lifeboat::new(), "r3-out-of-memory", &options, 11);
    let findings = run["findings"].to_string();
    assert!(findings.contains("not supported here"), "{findings}");
    assert_eq!(run["acknowledged"], 0, "the drill started: {run}");
}

#[test]
#[ignore = "slow"]
fn power_failure_of_all_nodes_loses_unsynced_messages() {
    let run = run_passing("r3-power-loss-all");
    assert!(run["lost"].as_u64().unwrap() >= 1000, "{run}");
}

mod needs_root {
    use super::*;

    #[test]
    #[ignore = "needs root or containers"]
    fn replica_on_a_full_disk_recovers_after_a_restart() {
        run_without_loss("r3-disk-full-restarted", "pass");
    }

    #[test]
    #[ignore = "needs root or containers"]
    fn server_does_not_start_with_a_read_only_store() {
        run_without_loss("r3-store-read-only", "pass");
    }

    #[test]
    #[ignore = "needs root"]
    fn power_failure_of_a_server_loses_exactly_what_was_not_synced() {
        let steps = r#"
        workload = { rate = 0 }
        stream = [{ name = "S", subjects = ["s"] }]
        step = [
            { publish = { stream = "S", messages = 200 } },
            { sync_disk = {} },
            { publish = { stream = "S", messages = 30 } },
            { power_off = {} },
            { start_all = {} },
            { publish = { stream = "S", messages = 10 } },
        ]
        expect = { lost = "unsynced" }
    "#;
        let lifeboat = Lifeboat::new();
        let run = run(
            &lifeboat,
            &lifeboat.scenario("own.toml", &[HEAD, steps].concat()),
            0,
        );
        assert_eq!(run["lost"], 30, "{run}");
        assert!(run["recovery_point_seconds"].as_f64() > Some(0.0), "{run}");
    }

    #[test]
    #[ignore = "needs root"]
    fn without_the_privileges_a_power_failure_is_refused_before_the_start() {
        let (lifeboat, mut command) = (Lifeboat::new(), Command::new("setpriv"));
        command.args(["--bounding-set=-sys_admin", env!("CARGO_BIN_EXE_lifeboat")]);
        command.args([
            "drill",
            "run",
            "r1-power-off",
            "--runtime",
            "process",
            "--json",
        ]);
        let output = lifeboat.settle(&mut command).output().unwrap();
        let result = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(11), "{output:?}");
        assert!(
            result.contains("permission to use loop devices"),
            "{result}"
        );
    }
}

mod needs_containers {
    use super::*;

    #[test]
    #[ignore = "needs containers"]
    fn server_recovers_after_it_ran_out_of_memory() {
        run_without_loss("r3-out-of-memory", "pass");
    }
}
