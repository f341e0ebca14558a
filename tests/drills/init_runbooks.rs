//! The drill `deleted-stream` of `drill init`, with the users and the scripts of a team.

use std::fs;

use rstest::rstest;

use crate::support::{Called, Lifeboat};

fn init(lifeboat: &Lifeboat, options: &[&str]) {
    let streams = lifeboat.scenario(
        "streams.json",
        r#"{"name": "ORDERS", "subjects": ["orders.>"]}"#,
    );
    let command = ["drill", "init", "d", "--definitions", &streams];
    let _written = lifeboat.call(&[&command, options].concat()).expect_code(0);
}

fn run_drill(lifeboat: &Lifeboat) -> Called {
    lifeboat.call(&["drill", "run", "d/deleted-stream.toml"])
}

#[rstest]
#[case::free_system_user("")]
#[case::restricted_system_user(r#", permissions: { publish: ["$SYS.>", "$JS.>"] }"#)]
#[ignore = "slow"]
fn the_drill_passes_with_the_users_of_production(#[case] system_permissions: &str) {
    let lifeboat = Lifeboat::new();
    let config = format!(
        r#"
system_account: OPS
accounts {{
  OPS {{ users: [{{ user: admin, password: x{system_permissions} }}] }}
  APP {{
    jetstream: enabled
    users: [{{ user: operator, password: x, permissions: {{ publish: {{ deny: "secret.>" }} }} }}]
  }}
}}"#
    );
    let config = lifeboat.scenario("nats.conf", &config);
    let users = ["--backup-user", "operator", "--restore-user", "operator"];
    init(
        &lifeboat,
        &[&["--server-config", &config], &users[..]].concat(),
    );
    let _passed = run_drill(&lifeboat).expect_code(0);
}

#[test]
#[ignore = "slow"]
fn the_drill_says_that_it_needs_an_unpacked_backup() {
    let lifeboat = Lifeboat::new();
    init(&lifeboat, &[]);
    let directory = lifeboat.home.path().join("d");
    let packing = r#"#!/bin/sh
lifeboat backup account "$TMPDIR/b" && tar -C "$TMPDIR/b" -czf "$1.tgz" ."#;
    fs::write(directory.join("backup.sh"), packing).unwrap();
    let report = run_drill(&lifeboat).expect_code(10).stdout;
    assert!(report.contains("unpack it in repair.sh"), "{report}");

    let repair = fs::read_to_string(directory.join("repair.sh")).unwrap();
    let unpacking = "set -eu\nmkdir \"$1\" && tar -C \"$1\" -xf \"$1.tgz\"";
    fs::write(
        directory.join("repair.sh"),
        repair.replace("set -eu", unpacking),
    )
    .unwrap();
    let _passed = run_drill(&lifeboat).expect_code(0);
}
