//! A runbook has the same result in a drill as in production, and a failure begins with its cause.

use std::fs;

use rstest::rstest;

use crate::support::{Lifeboat, entries, run_python};

#[rstest]
#[case("contexts one-node options variables delete-first")]
#[case("replace-all replace-lost each-stream tar dry-run-first")]
#[case("skip backup-user service-user former-user no-ca hidden-error")]
#[case("forgotten-stream no-consumers one-replica replace-healthy")]
#[case("starter no-context no-export failed-backup")]
#[ignore = "slow"]
fn generated_drills_agree_with_a_real_loss(#[case] runbooks: &str) {
    run_python(&format!("runbooks.run {runbooks}"));
}

#[cfg(target_os = "linux")]
#[rstest]
#[case("confined")]
#[case("unconfined")]
#[case("unsupported")]
fn careless_scripts_do_harm_only_without_confinement(#[case] case: &str) {
    run_python(&format!("runbooks.careless {case}"));
}

mod needs_root {
    #[test]
    fn careless_scripts_of_an_ordinary_user_are_confined() {
        super::run_python("runbooks.careless unprivileged");
    }
}

const HIDDEN_ERROR: &str = r#"
name = "ours"
about = "The disk is lost."
cluster = { nodes = 1, server = "2.12.8" }
workload = { rate = 0 }
stream = [{ name = "ORDERS", subjects = ["orders"] }]
step = [
  { publish = { stream = "ORDERS", messages = 100 } },
  { exec = { command = 'lifeboat backup account "$LIFEBOAT_WORK/b"', backup = "nightly" } },
  { kill_all = { wipe = true } },
  { start_all = {} },
  { ensure_streams = {} },
  { exec = { command = "lifeboat restore account '<b>' 2>&1 | cat", restores = "nightly" } },
]
expect = { lost = "after-backup" }
"#;

#[test]
fn every_report_begins_with_the_cause() {
    let lifeboat = Lifeboat::new();
    let file = lifeboat.scenario("ours.toml", HIDDEN_ERROR);
    let called = lifeboat
        .call(&[
            "drill",
            "run",
            &file,
            "--artifacts",
            "runs",
            "--junit",
            "junit.xml",
            "--html",
        ])
        .expect_code(10);
    assert!(
        called.stderr.contains("repeat it: lifeboat drill run"),
        "{}",
        called.stderr
    );

    let home = lifeboat.home.path();
    let artifacts = home
        .join("runs")
        .join(entries(&home.join("runs")).pop().unwrap());
    let [junit, html] = [home.join("junit.xml"), artifacts.join("report.html")]
        .map(|path| fs::read_to_string(path).unwrap());
    assert!(html.contains("&lt;b&gt; does not exist"));
    for report in [called.stdout, junit, html] {
        let parts = [
            "exited with 0, but did not restore ORDERS, which had returned empty",
            "does not exist",
            "no replica stores 100",
        ];
        let places = parts.map(|part| report.find(part));
        assert!(
            places[0].is_some() && places.is_sorted(),
            "{places:?}: {report}"
        );
    }
}

#[test]
fn a_scenario_keeps_its_server_version() {
    let lifeboat = Lifeboat::new();
    let file = lifeboat.scenario("ours.toml", HIDDEN_ERROR);
    let mut command = lifeboat.command(&["drill", "run", &file]);
    let output = command
        .env_remove("LIFEBOAT_SERVER_VERSION")
        .env_remove("LIFEBOAT_SERVER")
        .output()
        .unwrap();
    assert!(
        String::from_utf8_lossy(&output.stdout).contains("ours on 2.12.8"),
        "{output:?}"
    );
}
