//! A drill on a server whose index has a later format checks what the blocks show, and is inconclusive.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use lifeboat_harness::ServerRequest;
use rstest::rstest;

use crate::backups::later_files::sealed_index;
use crate::support::Lifeboat;

/// Runs a real server. When that has stopped, it replaces the index of ORDERS.
/// The harness finds the ports of a server by its process ID.
const WRAPPER: &str = r#"#!/bin/sh
[ "$1" = --config ] || exec 'SERVER' "$@"
trap 'kill $server' TERM
setpriv --pdeathsig KILL 'SERVER' "$@" &
server=$!
ln -s "$(basename 'SERVER')_$server.ports" "${2%/*}/wrapper_$$.ports"
wait
wait
find "SCRATCH" -path '*/ORDERS/msgs/index.db' -exec cp 'INDEX' {} ';'
"#;

const SCENARIO: &str = r#"
name = "later"
about = "The server writes a later index."
cluster = { nodes = 1 }
workload = { rate = 0 }
stream = [{ name = "ORDERS", subjects = ["orders.>"], config = CONFIG }]
step = [{ publish = { stream = "ORDERS", messages = 100 } }]
expect = { lost = "nothing" }
"#;

#[rstest]
#[case::without_limits("{}", true)]
#[case::with_evicted_messages("{ max_msgs = 10 }", false)]
fn later_index_is_unsupported(#[case] config: &str, #[case] are_messages_checked: bool) {
    let lifeboat = Lifeboat::new();
    let index = lifeboat.home.path().join("index.db");
    fs::write(&index, sealed_index("ORDERS", b"\x0b\x06 news")).unwrap();
    let server = ServerRequest::from_env().unwrap().locate().unwrap().path;
    let wrapper = WRAPPER
        .replace("SERVER", server.to_str().unwrap())
        .replace("SCRATCH", lifeboat.scratch.path().to_str().unwrap())
        .replace("INDEX", index.to_str().unwrap());
    let wrapper = lifeboat.scenario("nats-server", &wrapper);
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o700)).unwrap();
    let scenario = lifeboat.scenario("later.toml", &SCENARIO.replace("CONFIG", config));

    let options = ["--server-binary", &wrapper, "--runtime", "process"];
    let run = super::run_with(&lifeboat, &scenario, &options, 11);
    let findings = run["findings"].to_string();
    assert!(findings.contains("unsupported: index.db"), "{findings}");
    assert!(!findings.contains("damaged"), "{findings}");
    let is_unchecked = findings.contains("its messages were not checked");
    assert_eq!(is_unchecked, !are_messages_checked, "{findings}");
    assert_eq!(run["lost"], 0);
}
